// Replication slots: one physical slot for each member, and the logical slots of consumers, which do not replicate.

internal import Control
internal import Glibc
internal import Kernel
internal import Primitives

extension DebianCluster {
  /// Slots have fewer letters than nodes: two names that fall together share one, and then only one of them can stream.
  static func slot(of node: String) -> String {
    "afloat_"
      + String(
        decoding: node.lowercased().utf8.map { byte in
          (byte >= 97 && byte < 123) || (byte >= 48 && byte < 58) ? byte : 95
        }.prefix(56), as: UTF8.self)
  }

  /// A leader keeps what its followers lack. A follower has the slots too, for the day when it leads.
  func makeSlots(_ connection: Connection, reserve: Bool) throws(HookEnd) {
    let there = try connection.ask(
      """
      select slot_name, active, restart_lsn is null, wal_status = 'lost' from pg_replication_slots where slot_type = 'physical'
      """)
    let wanted = terms.members.keys.filter { $0 != terms.node }.map { Self.slot(of: $0.text) }
    for slot in there.compactMap({ $0[0] }) where slot.hasPrefix(Self.slot(of: "")) && !wanted.contains(slot) {
      drop(slot: slot, connection)
    }
    for slot in Set(wanted).sorted() {
      if let row = there.first(where: { $0[0] == slot }) {
        // Inactive slots of a follower would keep everything; those of a new leader keep nothing yet.
        guard row[1] == "f", (row[2] == "t") == reserve || row[3] == "t", drop(slot: slot, connection) else { continue }
      }
      try connection.ask("select pg_create_physical_replication_slot('\(slot)', \(reserve))")
    }
  }

  /// False if the slot is in use.
  @discardableResult
  private func drop(slot: String, _ connection: Connection) -> Bool {
    (try? connection.ask("select pg_drop_replication_slot('\(slot)')")) != nil
  }

  private func logicalSlots(_ connection: Connection, where condition: String = "true") throws(HookEnd) -> [String] {
    try connection.values("select slot_name from pg_replication_slots where slot_type = 'logical' and \(condition)")
  }

  // MARK: Slots that a former leader leaves behind

  private var leadersSlotsFile: String { "\(configuration)/afloat.slots" }

  /// The state file of each logical slot, by name.
  var logicalSlotFiles: [(name: String, state: SlotFile)] {
    Files.entries(of: "\(data)/pg_replslot").sorted().compactMap { name in
      guard SlotFile.isName(name), let bytes = try? Files.read("\(data)/pg_replslot/\(name)/state", limit: 4096) else {
        return nil
      }
      return SlotFile(logical: bytes).map { (name, $0) }
    }
  }

  /// A standby may have logical slots of its own, so the names tell which ones are from its time as the leader.
  func noteLeadersSlots() throws(HookEnd) {
    let names = logicalSlotFiles.map(\.name)
    if !names.isEmpty { try write(leadersSlotsFile, names.map { "\($0)\n" }.joined(), mode: 0o644) }
  }

  func forgetLeadersSlots() throws(HookEnd) {
    if Files.exists(leadersSlotsFile) { try remove([leadersSlotsFile]) }
  }

  /// Once another node has led, such a slot only holds WAL, and its catalog rows may be gone. PostgreSQL 15 has no others on a standby.
  func dropLeadersSlots(_ connection: Connection) throws(HookEnd) {
    let noted = lines(of: leadersSlotsFile)
    guard terms.version < 16 ? !logicalSlotFiles.isEmpty : !noted.isEmpty else { return try forgetLeadersSlots() }
    let stale = try logicalSlots(connection, where: terms.version >= 17 ? "not synced" : "true")
    for slot in stale where terms.version < 16 || noted.contains(slot) { drop(slot: slot, connection) }
    try forgetLeadersSlots()
  }

  /// After an accepted loss a consumer may be ahead of the data, and would skip changes unnoticed.
  func dropUnsoundSlots(_ connection: Connection) throws(HookEnd) {
    let names = try logicalSlots(connection)
    try noteLost(names)
    for name in names {
      try connection.ask(
        "select pg_terminate_backend(active_pid, 1000) from pg_replication_slots where slot_name = '\(name)'")
      try connection.ask("select pg_drop_replication_slot('\(name)')")
    }
  }

  // MARK: Lost slots

  private var lostSlotsFile: String { "\(store)/lost-slots" }
  private static let lossWarningTime = TimeSpan.seconds(24 * 3600)

  /// The slots that this node's last promotion lost, for a day.
  var lostSlots: [String] {
    Files.age(of: lostSlotsFile) ?? .zero < Self.lossWarningTime ? lines(of: lostSlotsFile) : []
  }

  static func loss(of slot: String) -> String {
    "the logical slot \(slot) was lost in a change of leader: create it again, and resynchronise its consumer"
  }

  private func noteLost(_ names: [String]) throws(HookEnd) {
    guard !names.isEmpty else { return }
    for name in names { session.notify(Self.loss(of: name)) }
    try makeDirectory(store)
    try write(lostSlotsFile, Set(names + lostSlots).sorted().map { "\($0)\n" }.joined(), mode: 0o600)
  }

  // MARK: What a replica knows of its leader

  private var leaderFile: String { "\(store)/leader" }

  /// On the disk, since all nodes may lose power before this one is promoted.
  func remember(_ leader: LeaderFacts) throws(HookEnd) {
    let unarchived = archiveCommand == nil ? nil : leader.unarchived
    guard unarchived != nil || !leader.logicalSlots.isEmpty || Files.exists(leaderFile) else { return }
    try makeDirectory(store)
    try write(leaderFile, ([unarchived?.name ?? ""] + leader.logicalSlots).map { "\($0)\n" }.joined(), mode: 0o600)
    if Files.exists(lostSlotsFile) { try remove([lostSlotsFile]) }
  }

  /// Once after a promotion: takes over the previous leader's archive backlog, and names the slots that are gone.
  func inherit(_ connection: Connection) throws(HookEnd) {
    let known = lines(of: leaderFile)
    guard let first = known.first else { return }
    if let unarchived = Segment(first) { try oweSegments(from: unarchived) }
    let present = try logicalSlots(connection)
    try noteLost(known.dropFirst().filter { !present.contains($0) })
    try remove([leaderFile])
  }

  // MARK: Moves

  /// `CHECKPOINT NAME:STATE …` of a leader that has shut down in order. The files are final only then.
  var slotTransfer: String? {
    guard let control = ControlFile(in: data), control.isShutDownPrimary else { return nil }
    let slots = logicalSlotFiles.prefix(DatabaseDetails.maximumSlotCount).map {
      "\($0.name):\($0.state.bytes.hexadecimal)"
    }
    return slots.isEmpty ? nil : (["\(control.checkpoint)"] + slots).joined(separator: " ")
  }

  /// Installs the previous leader's slots, and restarts this standby, which reads slots only at its start.
  func adoptTransferredSlots() throws(HookEnd) {
    let words = terms.transfer.split(separator: " ")
    guard let checkpoint = words.first.flatMap({ UInt64($0) }) else { return }
    let connection = try connect()
    let present = try logicalSlots(connection, where: "not temporary")
    let offered: [(name: String, state: SlotFile)] = words.dropFirst().compactMap { word in
      let parts = word.split(separator: ":").map(String.init)
      guard parts.count == 2, SlotFile.isName(parts[0]), !present.contains(parts[0]) else { return nil }
      return [UInt8](hexadecimal: parts[1]).flatMap(SlotFile.init).map { (parts[0], $0) }
    }
    guard !offered.isEmpty else { return }
    let used = Int(try connection.row("select count(*) from pg_replication_slots where not temporary")[0]) ?? 0
    let room = (settings["max_replication_slots"].flatMap { Int($0) } ?? 10) - used
    // The server would refuse to start with a wrong level or too many slots. A restart is no use with an error in its files.
    guard try ServerState(connection).end > checkpoint, settings["wal_level"] == "logical", room > 0,
      try configurationErrors(connection).isEmpty, (try? waitForPackage()) != nil
    else { return try noteLost(offered.map(\.name)) }
    try setSource(nil)
    try stop(inOrder: true)
    let oldest = wal.segments.first?.start(size: wal.segmentSize) ?? .max
    let kept = offered.filter { $0.state.restartPosition >= oldest }.prefix(room)
    try write(leadersSlotsFile, kept.map { "\($0.name)\n" }.joined(), mode: 0o644)
    for (name, state) in kept {
      // PostgreSQL removes a directory with this suffix, so a crash leaves no half slot.
      let path = "\(data)/pg_replslot/\(name)"
      try makeDirectory("\(path).tmp")
      try write("\(path).tmp/state", state.bytes, mode: 0o600, isTheirs: true)
      try move("\(path).tmp", to: path)
    }
    try noteLost(offered.map(\.name).filter { name in !kept.contains { $0.name == name } })
    try startFollowing()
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
