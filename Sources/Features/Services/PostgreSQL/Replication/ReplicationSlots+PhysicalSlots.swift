// Physical slots of other programs, such as Barman or a standby at another site. Each replica keeps a slot of the same name at the
// leader's position, so that the program finds its WAL after a change of leader.

internal import Control
internal import Kernel
internal import Primitives

struct PhysicalSlot: Sendable {
  var name: String
  /// Nil if it keeps no WAL.
  var position: UInt64?
  var isActive: Bool
  var isInvalid: Bool
  /// A standby's feedback keeps vacuum from removing rows.
  var holdsRows: Bool

  /// Afloat's own are left out.
  static func all(on server: Connection) throws(HookEnd) -> [PhysicalSlot] {
    try server.ask(
      """
      select slot_name, case when wal_status <> 'lost' then pg_wal_lsn_diff(restart_lsn, '0/0') end, active, wal_status = 'lost',
        coalesce(xmin, catalog_xmin) is not null
      from pg_replication_slots where slot_type = 'physical' and not temporary and slot_name !~ '^afloat_'
      order by 1 limit \(DatabaseDetails.maximumSlotCount)
      """
    ).compactMap { row in
      guard let name = row[0], SlotFile.isName(name) else { return nil }
      return PhysicalSlot(
        name: name, position: row[1].flatMap { UInt64($0) }, isActive: row[2] == "t", isInvalid: row[3] == "t",
        holdsRows: row[4] == "t")
    }
  }
}

extension ReplicationSlots {
  // MARK: The slot of an adopted standby

  /// Before Afloat's first change to a standby.
  func noteFormerSlot() throws(HookEnd) {
    guard Files.exists(cluster.standbySignal), let name = cluster.settings["primary_slot_name"], SlotFile.isName(name),
      !name.hasPrefix("afloat_")
    else { return }
    try cluster.stateFile.update { $0.formerSlot = name }
  }

  /// It would keep WAL and dead rows for ever. A cascading standby had it on another replica.
  func dropFormerSlot(_ connection: Connection) throws(HookEnd) {
    guard let name = cluster.state.formerSlot, SlotFile.isName(name),
      try connection.holds(
        "exists(select from pg_stat_wal_receiver where slot_name ~ '^afloat_' and status = 'streaming')")
    else { return }
    try cluster.stateFile.update { $0.formerSlot = nil }
    for peer in cluster.peers where (try? drop(slot: name, peer.connect())) == true {
      cluster.session.notify(
        "dropped the slot \(name) on \(peer.name): this replica now uses Afloat's own replication slot")
    }
  }

  // MARK: The leader's slots

  func mirror(physicalSlots leaders: [PhysicalSlot], _ connection: Connection) throws(HookEnd) {
    let known = cluster.state.physicalSlots
    var here = try PhysicalSlot.all(on: connection)
    // A former leader's slot keeps its last feedback. A new slot begins at this position, and cannot move back.
    let redo =
      here.contains(where: \.holdsRows)
      ? UInt64(lsn: try connection.row("select redo_lsn from pg_control_checkpoint()")[0]) : nil
    for slot in here where !slot.isActive {
      let original = leaders.first { $0.name == slot.name }
      let isStale =
        original.map {
          slot.isInvalid || (slot.holdsRows && $0.position ?? 0 >= redo ?? 0)
            || ($0.position == nil) != (slot.position == nil)
        }
        ?? known.contains(slot.name)
      if isStale, drop(slot: slot.name, connection) { here.removeAll { $0.name == slot.name } }
    }
    try cluster.stateFile.update { $0.physicalSlots = leaders.map(\.name) }
    for slot in leaders {
      guard let own = here.first(where: { $0.name == slot.name }) else {
        try connection.ask("select pg_create_physical_replication_slot('\(slot.name)', \(slot.position != nil))")
        continue
      }
      guard !own.isActive, let from = own.position, let to = slot.position, from < to else { continue }
      try connection.ask(
        "select pg_replication_slot_advance('\(slot.name)', '\(to.lsn)') where pg_last_wal_replay_lsn() > '\(from.lsn)'"
      )
    }
  }
}
