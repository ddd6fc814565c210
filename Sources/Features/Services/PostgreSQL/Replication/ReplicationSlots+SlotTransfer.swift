// Carries logical slots from a leader that has shut down in order to its successor. Their files are final only after the shutdown.

internal import Control
internal import Kernel
internal import Primitives

extension ReplicationSlots {
  /// The whole transfer, as text. Slots beyond it are lost, and the new leader says so.
  private static let maximumTransferLength = 24_000

  private var snapshotDirectory: String { "\(cluster.data)/pg_logical/snapshots" }

  /// `CHECKPOINT SLOT …`; nil without slots, and after a crash.
  var slotTransfer: String? {
    guard let control = ControlFile(in: cluster.data), control.isShutDownPrimary else { return nil }
    let snapshots = Files.entries(of: snapshotDirectory).compactMap { name in
      TransferredSlot.position(ofSnapshot: name).map { ($0, name) }
    }
    var words = ["\(control.checkpoint)"]
    for (name, state) in logicalSlotFiles.prefix(DatabaseDetails.maximumSlotCount) {
      var slot = TransferredSlot(name: name, state: state)
      if let (_, file) = snapshots.filter({ $0.0 >= state.restartPosition }).min(by: <) {
        guard let bytes = try? Files.read("\(snapshotDirectory)/\(file)") else { continue }
        slot.snapshot = (file, bytes)
      }
      if words.reduce(slot.word.utf8.count, { $0 + $1.utf8.count }) <= Self.maximumTransferLength {
        words.append(slot.word)
      }
    }
    return words.count > 1 ? words.joined(separator: " ") : nil
  }

  /// Installs the previous leader's slots, and restarts this standby, which reads slots only at its start.
  func adoptTransferredSlots() throws(HookEnd) {
    let words = cluster.terms.transfer.split(separator: " ")
    guard let checkpoint = words.first.flatMap({ UInt64($0) }) else { return }
    let connection = try cluster.connect()
    let present = try logicalSlots(connection, where: "not temporary")
    let offered = words.dropFirst().compactMap(TransferredSlot.init).filter { !present.contains($0.name) }
    guard !offered.isEmpty else { return }
    let used = Int(try connection.row("select count(*) from pg_replication_slots where not temporary")[0]) ?? 0
    let room = (cluster.settings["max_replication_slots"].flatMap { Int($0) } ?? 10) - used
    // The server would refuse to start with a wrong level, too many slots or an error in its files.
    guard try ServerState(connection).end > checkpoint, cluster.settings["wal_level"] == "logical", room > 0,
      try cluster.process.configurationErrors(connection).isEmpty, (try? UnitRequest.package.send()) != nil
    else { return try noteLost(offered.map(\.name)) }
    try cluster.settingsFiles.setSource(nil)
    try cluster.process.stop(inOrder: true)
    let oldest = cluster.wal.segments.first?.start(size: cluster.wal.segmentSize) ?? .max
    let kept = offered.filter { $0.state.restartPosition >= oldest }.prefix(room)
    try cluster.stateFile.update { $0.leadersSlots = kept.map(\.name) }
    for slot in kept { try install(slot) }
    try noteLost(offered.map(\.name).filter { name in !kept.contains { $0.name == name } })
    try cluster.process.startFollowing(nil)
  }

  private func install(_ slot: TransferredSlot) throws(HookEnd) {
    if let (name, bytes) = slot.snapshot {
      try Files.update("\(snapshotDirectory)/\(name)", with: bytes, mode: 0o600)
    }
    // PostgreSQL removes a directory with this suffix, so a crash leaves no half slot.
    let path = "\(cluster.data)/pg_replslot/\(slot.name)"
    try Files.makeOwnDirectory("\(path).tmp")
    try Files.update("\(path).tmp/state", with: slot.state.bytes, mode: 0o600)
    try Files.move("\(path).tmp", to: path)
  }
}

struct TransferredSlot {
  var name: String
  var state: SlotFile
  /// The decoder's snapshot at the slot's restart position. Without it the decoder would start later, and skip changes silently.
  var snapshot: (name: String, bytes: [UInt8])?

  /// `NAME:STATE` or `NAME:STATE:FILE:SNAPSHOT`.
  var word: String {
    ([name, Hexadecimal.text(state.bytes)] + (snapshot.map { [$0.name, Hexadecimal.text($0.bytes)] } ?? [])).joined(
      separator: ":")
  }

  /// Of `16-B374D848.snap`.
  static func position(ofSnapshot name: String) -> UInt64? {
    name.hasSuffix(".snap") ? UInt64(lsn: name.dropLast(5).replacing("-", with: "/")) : nil
  }
}

extension TransferredSlot {
  init?(word: Substring) {
    let parts = word.split(separator: ":").map(String.init)
    guard parts.count == 2 || parts.count == 4, SlotFile.isName(parts[0]),
      let state = Hexadecimal.bytes(parts[1].lowercased()).flatMap(SlotFile.init)
    else { return nil }
    self.init(name: parts[0], state: state)
    guard parts.count == 4 else { return }
    guard Self.position(ofSnapshot: parts[2]) != nil, let bytes = Hexadecimal.bytes(parts[3].lowercased()) else {
      return nil
    }
    snapshot = (parts[2], bytes)
  }
}

/// `pg_replslot/NAME/state`, whose first fields are the same in all supported versions.
struct SlotFile {
  let bytes: [UInt8]

  /// Nil for a physical or temporary slot.
  init?(logical bytes: [UInt8]) {
    guard bytes.count >= 104, bytes.number(at: 80, count: 4) != 0, bytes.number(at: 84, count: 4) == 0 else {
      return nil
    }
    self.bytes = bytes
  }

  var restartPosition: UInt64 { bytes.number(at: 96, count: 8) }

  static func isName(_ name: String) -> Bool {
    (1...63).contains(name.utf8.count)
      && name.utf8.allSatisfy { (97...122).contains($0) || (48...57).contains($0) || $0 == 95 }
  }
}
