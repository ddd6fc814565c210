// A server signs in to every other member with fresh connections, because an old stream hides a changed password or pg_hba.conf.
// Each probe has a thread of its own: a dead peer must not hold up the hooks of a failover.

internal import Kernel
internal import Primitives
internal import Services
internal import Synchronization

/// The facts that a replica needs from its leader.
struct LeaderFacts: Sendable {
  var state: ServerState
  /// Nil if the replica was not compared.
  var relation: LocalReplica.Relation?
  /// The oldest segment that the leader has not archived.
  var unarchived: Segment?
  /// The last segment that it has archived.
  var archived: Segment?
  /// The oldest segment that the leader had at its promotion.
  var oldest: Segment?
  var logicalSlots: [String]
  var hasFailoverSlots: Bool
  var physicalSlots: [PhysicalSlot]

  init(_ state: ServerState, _ remote: Connection, _ peer: Peer, _ replica: LocalReplica?) throws(HookEnd) {
    self.state = state
    relation = try replica?.relation(to: peer, state, remote)
    let names = try remote.row(
      """
      select (select name from (select pg_walfile_name(pg_current_wal_flush_lsn()) union all
          select left(name, 24) from pg_ls_dir('pg_wal/archive_status', true, false) name
          where name ~ '^[0-9A-F]{24}\\.(ready|owed)$') waiting (name) order by substr(name, 9) collate "C" limit 1),
        (select max(name) from pg_ls_dir('pg_wal/archive_status', true, false) name where name ~ '\\.inherited$'),
        (select last_archived_wal from pg_stat_archiver)
      """)
    (unarchived, oldest, archived) = (Segment(names[0]), Segment(names[1]), Segment(names[2]))
    let slots = try remote.ask(
      """
      select slot_name, \(peer.version >= 17 ? "failover" : "false") from pg_replication_slots
      where slot_type = 'logical' and not temporary order by 1
      """)
    logicalSlots = slots.compactMap { $0[0] }
    hasFailoverSlots = slots.contains { $0[1] == "t" }
    physicalSlots = try PhysicalSlot.all(on: remote)
  }
}

final class PeerProbes: Sendable {
  struct Result: Sendable {
    var beganAt: Instant
    var error: String?
    /// Not even a TCP connection comes about, as behind a firewall.
    var isPortClosed = false
    /// Nil unless the peer leads.
    var leader: LeaderFacts?
    /// Nil unless the peer is a standby.
    var standby: ForeignStreams.Standby?
  }
  private struct State {
    var runsSince: Instant?
    var result: Result?
    var failures = 0
    var logins: ReceiverLogins = ReceiverLogins()
  }

  private static let interval = TimeSpan.seconds(4)
  /// After a failure, while the replica does not stream, and while a stream is unproved.
  private static let shortInterval = TimeSpan.milliseconds(500)
  /// A probe that runs longer counts as failed.
  private static let timeout = TimeSpan.seconds(8)

  private let states = Mutex<[NodeName: State]>([:])

  /// Starts a probe if one is due. With `replica` it also compares the data.
  func refresh(_ peer: Peer, comparing replica: LocalReplica?, isPaused: Bool, isUrgent: Bool = false) {
    let now = Clock.monotonic
    let isDue = states.withLock { states in
      var state = states[peer.name] ?? State()
      let interval = state.failures > 0 || replica != nil || isUrgent ? Self.shortInterval : Self.interval
      guard state.runsSince == nil, state.result.map({ now >= $0.beganAt + interval }) ?? true else { return false }
      state.runsSince = now
      states[peer.name] = state
      return true
    }
    guard isDue else { return }
    do {
      try Threads.start("probe") { [self] in
        var logins: ReceiverLogins = states.withLock { $0[peer.name]?.logins } ?? ReceiverLogins()
        let result: Result = Self.probe(peer, replica, &logins, isPaused: isPaused, now)
        finish(peer.name, result, logins)
      }
    } catch { finish(peer.name, Result(beganAt: now, error: "\(error)"), ReceiverLogins()) }
  }

  private func finish(_ node: NodeName, _ result: Result, _ logins: ReceiverLogins) {
    states.withLock {
      $0[node] = State(
        result: result, failures: result.error == nil ? 0 : ($0[node]?.failures ?? 0) + 1, logins: logins)
    }
  }

  private static func probe(
    _ peer: Peer, _ replica: LocalReplica?, _ logins: inout ReceiverLogins, isPaused: Bool, _ now: Instant
  ) -> Result {
    var result = Result(beganAt: now)
    do throws(HookEnd) {
      let remote = try peer.connect()
      let state = try ServerState(remote)
      if state.isLeader { result.leader = try LeaderFacts(state, remote, peer, replica) }
      if !state.isLeader {
        let hasReceiver: Bool = try remote.holds("exists(select from pg_stat_wal_receiver)")
        result.standby = ForeignStreams.Standby(
          probedAt: now, hasReceiver: hasReceiver, end: try ServerState(remote).end)
      }
      // A replica without a stream may be restarted on this evidence. During a pause, no agent restores the rules.
      let conditions: ReceiverLogins.Conditions? =
        replica != nil || isPaused ? nil : try peer.loginConditions(remote, state)
      if logins.isDue(under: conditions, now: now) {
        try peer.testReplication()
        logins.succeeded(under: conditions, now: now)
      }
    } catch {
      logins.probeFailed()
      result.error = error.reason
      if let address = IPAddress(peer.address), let port = UInt16(peer.port) {
        result.isPortClosed = PortProbe.run([Endpoint(address: address, port: port)], timeout: .seconds(1)).values
          .contains { $0 != .open }
      }
    }
    return result
  }

  /// The last result, if its probe began at `since` or later.
  func result(of node: NodeName, since: Instant) -> Result? {
    states.withLock { $0[node]?.result }.flatMap { $0.beganAt >= since ? $0 : nil }
  }

  var standbys: [NodeName: ForeignStreams.Standby] { states.withLock { $0.compactMapValues { $0.result?.standby } } }

  func isPortClosed(at node: NodeName) -> Bool {
    states.withLock { $0[node] }.map { $0.failures >= 2 && $0.result?.isPortClosed == true } ?? false
  }

  /// One failure may be a restart of the peer, so only the second counts.
  func lastingError(of node: NodeName) -> String? {
    guard let state = states.withLock({ $0[node] }) else { return nil }
    if let since = state.runsSince, Clock.monotonic > since + Self.timeout { return "PostgreSQL does not respond" }
    return state.failures >= 2 ? state.result?.error : nil
  }
}
