// Replication slots: one physical slot for each member, and the logical slots of consumers, which do not replicate.

internal import Kernel
internal import Primitives

struct ReplicationSlots {
  let cluster: DebianCluster

  /// A leader keeps what its followers lack. A follower has the slots too, for the day when it leads.
  func makeSlots(_ connection: Connection, reserve: Bool) throws(HookEnd) {
    let there = try connection.ask(
      """
      select slot_name, active, restart_lsn is null, wal_status = 'lost' from pg_replication_slots where slot_type = 'physical'
      """)
    let wanted = cluster.peers.map { cluster.names.slot(of: $0.name) }
    for slot in there.compactMap({ $0[0] }) where slot.hasPrefix(ReplicaNames.prefix) && !wanted.contains(slot) {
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

  /// The state file of each logical slot, by name.
  var logicalSlotFiles: [(name: String, state: SlotFile)] {
    Files.entries(of: "\(cluster.data)/pg_replslot").sorted().compactMap { name in
      guard SlotFile.isName(name), let bytes = try? Files.read("\(cluster.data)/pg_replslot/\(name)/state", limit: 4096)
      else { return nil }
      return SlotFile(logical: bytes).map { (name, $0) }
    }
  }

  /// Once another node has led, such a slot only holds WAL, and its catalog rows may be gone. PostgreSQL 15 has no others on a standby.
  func dropLeadersSlots(_ connection: Connection) throws(HookEnd) {
    let noted = cluster.state.leadersSlots
    if cluster.terms.version < 16 ? !logicalSlotFiles.isEmpty : !noted.isEmpty {
      let stale = try logicalSlots(connection, where: cluster.terms.version >= 17 ? "not synced" : "true")
      for slot in stale where cluster.terms.version < 16 || noted.contains(slot) { drop(slot: slot, connection) }
    }
    try cluster.stateFile.update { $0.leadersSlots = [] }
  }

  /// After an accepted loss a consumer may be ahead of the data, and would skip changes unnoticed.
  func dropUnsoundSlots(_ connection: Connection) throws(HookEnd) {
    let names = try logicalSlots(connection)
    // A restored backup has no slots at all.
    try noteLost(Set(names + cluster.state.ownSlots).sorted())
    for name in names {
      try connection.ask(
        "select pg_terminate_backend(active_pid, 1000) from pg_replication_slots where slot_name = '\(name)'")
      try connection.ask("select pg_drop_replication_slot('\(name)')")
    }
  }

  // MARK: Lost slots

  private static let lossWarningSeconds: Int64 = 24 * 3600
  private var now: Int64 { Clock.unixNanoseconds / 1_000_000_000 }

  /// The slots that this node's last promotion lost, for a day.
  var lostSlots: [String] { now < cluster.state.lostAt + Self.lossWarningSeconds ? cluster.state.lostSlots : [] }

  static func loss(of slot: String) -> String {
    "the logical slot \(slot) was lost in a change of leader: create it again, and resynchronise its consumer"
  }

  func noteLost(_ names: [String]) throws(HookEnd) {
    guard !names.isEmpty else { return }
    for name in names { cluster.session.notify(Self.loss(of: name)) }
    let all: [String] = Set(names + lostSlots).sorted()
    try cluster.stateFile.update { ($0.lostSlots, $0.lostAt) = (all, now) }
  }

  // MARK: What a replica knows of its leader

  func remember(_ leader: LeaderFacts) throws(HookEnd) {
    // The new leader knows only the slots that it saw as a replica.
    for name in cluster.state.ownSlots where !leader.logicalSlots.contains(name) {
      cluster.session.notify(Self.loss(of: name))
    }
    let unarchived: String? = cluster.archive.archiveCommand == nil ? nil : leader.unarchived?.name
    try cluster.stateFile.update {
      ($0.ownSlots, $0.lostSlots, $0.expectedSlots, $0.unarchivedSegment) = ([], [], leader.logicalSlots, unarchived)
    }
  }

  /// Once after a promotion: takes over the previous leader's archive backlog, and names the slots that are gone.
  func inherit(_ connection: Connection) throws(HookEnd) {
    let known: StoredState = cluster.state
    guard known.unarchivedSegment != nil || !known.expectedSlots.isEmpty else { return }
    if let first = known.unarchivedSegment.flatMap({ Segment($0) }) { try cluster.archive.oweSegments(from: first) }
    let present = try logicalSlots(connection)
    try noteLost(known.expectedSlots.filter { !present.contains($0) })
    try cluster.stateFile.update { ($0.expectedSlots, $0.unarchivedSegment) = ([], nil) }
  }
}
