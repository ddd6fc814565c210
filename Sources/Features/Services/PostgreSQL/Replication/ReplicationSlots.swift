// Replication slots: one physical slot for each member, and the logical slots of consumers, which do not replicate.

internal import Glibc
internal import Kernel
internal import Primitives

struct ReplicationSlots {
  let cluster: DebianCluster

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
    let wanted = cluster.terms.members.keys.filter { $0 != cluster.terms.node }.map { Self.slot(of: $0.text) }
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
  func drop(slot: String, _ connection: Connection) -> Bool {
    (try? connection.ask("select pg_drop_replication_slot('\(slot)')")) != nil
  }

  func logicalSlots(_ connection: Connection, where condition: String = "true") throws(HookEnd) -> [String] {
    try connection.values("select slot_name from pg_replication_slots where slot_type = 'logical' and \(condition)")
  }

  // MARK: Slots that a former leader leaves behind

  var leadersSlotsFile: String { "\(cluster.configuration)/afloat.slots" }

  /// The state file of each logical slot, by name.
  var logicalSlotFiles: [(name: String, state: SlotFile)] {
    Files.entries(of: "\(cluster.data)/pg_replslot").sorted().compactMap { name in
      guard SlotFile.isName(name), let bytes = try? Files.read("\(cluster.data)/pg_replslot/\(name)/state", limit: 4096)
      else {
        return nil
      }
      return SlotFile(logical: bytes).map { (name, $0) }
    }
  }

  /// A standby may have logical slots of its own, so the names tell which ones are from its time as the leader.
  func noteLeadersSlots() throws(HookEnd) {
    let names = logicalSlotFiles.map(\.name)
    if !names.isEmpty { try cluster.write(leadersSlotsFile, names.map { "\($0)\n" }.joined(), mode: 0o644) }
  }

  func forgetLeadersSlots() throws(HookEnd) {
    if Files.exists(leadersSlotsFile) { try cluster.remove([leadersSlotsFile]) }
  }

  /// Once another node has led, such a slot only holds WAL, and its catalog rows may be gone. PostgreSQL 15 has no others on a standby.
  func dropLeadersSlots(_ connection: Connection) throws(HookEnd) {
    let noted = cluster.lines(of: leadersSlotsFile)
    guard cluster.terms.version < 16 ? !logicalSlotFiles.isEmpty : !noted.isEmpty else {
      return try forgetLeadersSlots()
    }
    let stale = try logicalSlots(connection, where: cluster.terms.version >= 17 ? "not synced" : "true")
    for slot in stale where cluster.terms.version < 16 || noted.contains(slot) { drop(slot: slot, connection) }
    try forgetLeadersSlots()
  }

  private var ownSlotsFile: String { "\(cluster.store)/own-slots" }

  /// Of a leader, for the day when its data is restored.
  func rememberOwnSlots() throws(HookEnd) {
    let names = logicalSlotFiles.map(\.name)
    guard !names.isEmpty || Files.exists(ownSlotsFile) else { return }
    try cluster.makeDirectory(cluster.store)
    try cluster.write(ownSlotsFile, names.map { "\($0)\n" }.joined(), mode: 0o600)
  }

  /// After an accepted loss a consumer may be ahead of the data, and would skip changes unnoticed.
  func dropUnsoundSlots(_ connection: Connection) throws(HookEnd) {
    let names = try logicalSlots(connection)
    // A restored backup has no slots at all.
    try noteLost(Set(names + cluster.lines(of: ownSlotsFile)).sorted())
    for name in names {
      try connection.ask(
        "select pg_terminate_backend(active_pid, 1000) from pg_replication_slots where slot_name = '\(name)'")
      try connection.ask("select pg_drop_replication_slot('\(name)')")
    }
  }

  // MARK: Lost slots

  private var lostSlotsFile: String { "\(cluster.store)/lost-slots" }
  private static let lossWarningTime = TimeSpan.seconds(24 * 3600)

  /// The slots that this node's last promotion lost, for a day.
  var lostSlots: [String] {
    Files.age(of: lostSlotsFile) ?? .zero < Self.lossWarningTime ? cluster.lines(of: lostSlotsFile) : []
  }

  static func loss(of slot: String) -> String {
    "the logical slot \(slot) was lost in a change of leader: create it again, and resynchronise its consumer"
  }

  func noteLost(_ names: [String]) throws(HookEnd) {
    guard !names.isEmpty else { return }
    for name in names { cluster.session.notify(Self.loss(of: name)) }
    try cluster.makeDirectory(cluster.store)
    try cluster.write(lostSlotsFile, Set(names + lostSlots).sorted().map { "\($0)\n" }.joined(), mode: 0o600)
  }

  // MARK: What a replica knows of its leader

  private var leaderFile: String { "\(cluster.store)/leader" }

  /// On the disk, since all nodes may lose power before this one is promoted.
  func remember(_ leader: LeaderFacts) throws(HookEnd) {
    // The new leader knows only the slots that it saw as a replica.
    for name in cluster.lines(of: ownSlotsFile) where !leader.logicalSlots.contains(name) {
      cluster.session.notify(Self.loss(of: name))
    }
    cluster.discard(ownSlotsFile)
    let unarchived = cluster.archive.archiveCommand == nil ? nil : leader.unarchived
    guard unarchived != nil || !leader.logicalSlots.isEmpty || Files.exists(leaderFile) else { return }
    try cluster.makeDirectory(cluster.store)
    try cluster.write(
      leaderFile, ([unarchived?.name ?? ""] + leader.logicalSlots).map { "\($0)\n" }.joined(), mode: 0o600)
    if Files.exists(lostSlotsFile) { try cluster.remove([lostSlotsFile]) }
  }

  /// Before a promotion. The last leader may have failed before this node saw it, and its slots came from here.
  func expectOwnSlots() throws(HookEnd) {
    let (own, known) = (cluster.lines(of: ownSlotsFile), cluster.lines(of: leaderFile))
    guard !own.isEmpty else { return }
    let slots = Set(known.dropFirst() + own).sorted()
    try cluster.write(leaderFile, ([known.first ?? ""] + slots).map { "\($0)\n" }.joined(), mode: 0o600)
  }

  /// Once after a promotion: takes over the previous leader's archive backlog, and names the slots that are gone.
  func inherit(_ connection: Connection) throws(HookEnd) {
    let known = cluster.lines(of: leaderFile)
    guard let first = known.first else { return }
    if let unarchived = Segment(first) { try cluster.archive.oweSegments(from: unarchived) }
    let present = try logicalSlots(connection)
    try noteLost(known.dropFirst().filter { !present.contains($0) })
    try cluster.remove([leaderFile])
  }
}
