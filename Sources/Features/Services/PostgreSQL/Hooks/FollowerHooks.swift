// `follow`: a copy leaves its leader for another one, if its data allows that.

internal import Glibc
internal import Kernel
internal import Primitives
internal import Services

extension RoleHooks {
  /// Replicates with `leader` only, once it has returned; what it then holds, the earlier leader cannot add to any more.
  func follow(_ leader: String) throws(HookEnd) {
    let peer = try cluster.peer(leader)
    try cluster.settingsFiles.prepare()
    if cluster.dataCopy.isTorn {
      try cluster.process.stop(inOrder: false)
      throw .rebuild("pg_rewind was interrupted on this node")
    }
    if cluster.postmaster == nil {
      try cluster.dataCopy.finishSwap()
      guard cluster.hasData else { throw .rebuild("there is no data in \(cluster.data)") }
      try cluster.settingsFiles.setSource(nil)
      try UnitRequest.yield.send()
      try cluster.process.startFollowing(nil)
    }
    if isClosedStandby { return try followWhileClosed(peer) }
    let connection = try cluster.connect()
    let own = try ServerState(connection)
    guard !own.isLeader else { throw .tryAgain("PostgreSQL runs as a primary here, and must be demoted first") }
    do {
      try cluster.permitStream(from: peer, compare(own, with: peer))
    } catch {
      // A refused sign-in or a long replay is no reason to end a stream from that very leader.
      if error.isPassing, try ReplayState(connection).sender == peer.address { return }
      // Otherwise it leaves the earlier leader. The settings may say so already, and the server not go by them yet.
      try change(to: nil, connection)
      throw error
    }
    try change(to: peer, connection)
  }

  /// Returns the peer's state. Throws unless everything here is there as well.
  private func compare(_ own: ServerState, with peer: Peer) throws(HookEnd) -> ServerState {
    let report = try cluster.checkHook.report()
    let replica = cluster.localReplica(report)
    let remote = try peer.connect()
    let other = try ServerState(remote)
    guard own.identity == other.identity else { throw refusal(.foreign, of: peer) }
    guard let replica else {
      try endConflictingQueries(cluster.connect())
      try endHungArchiveReplay()
      throw .tryAgain(report.reason)
    }
    let relation = cluster.remember(try replica.relation(to: peer, other, remote), of: replica, to: peer)
    if relation == .tooOld { try catchUpFromArchive(at: replica.history.applied, behind: peer) }
    guard relation == .canFollow else { throw refusal(relation, of: peer) }
    // A restored leader that caught up here would look as if it had lost nothing, although an absent replica may have more.
    if !other.isLeader, other.marks.stretches.last?.term?.node == cluster.terms.node, other.end > replica.history.end {
      throw .tryAgain("\(peer.name) has more of this node's own WAL, so this node waits for a leader")
    }
    return other
  }

  /// The replay waits for a conflicting query as long as max_standby_streaming_delay allows. Meanwhile the server can neither be
  /// promoted nor start a stream.
  func endConflictingQueries(_ connection: Connection) throws(HookEnd) {
    let ended = try connection.ask(
      """
      select pg_terminate_backend(pid) from pg_stat_activity where backend_type = 'client backend' and pid <> pg_backend_pid()
        and state is distinct from 'idle' and usename is distinct from '\(DebianCluster.role)' and exists(select from pg_stat_activity where backend_type = 'startup'
          and (wait_event like 'RecoveryConflict%' or wait_event_type in ('Lock', 'BufferPin')))
      """)
    if !ended.isEmpty {
      cluster.session.notify("terminated \(ended.count) session\(ended.count == 1 ? "" : "s") that blocked WAL replay")
    }
  }

  /// A replica whose replay from the archive stands still for this long gets a new copy.
  private static let archiveStallTime = TimeSpan.seconds(15)

  /// Throws as long as the archive may still help.
  func catchUpFromArchive(at position: UInt64, behind peer: Peer) throws(HookEnd) {
    guard try catchesUpFromArchive(at: position) else { return }
    throw .tryAgain("\(Self.message(for: .tooOld, peer.name)), so the replica is catching up from the WAL archive")
  }

  private func catchesUpFromArchive(at position: UInt64) throws(HookEnd) -> Bool {
    guard cluster.settingsFiles.restoreCommand != nil, position != cluster.session.archiveHungAt else { return false }
    if cluster.settingsFiles.hidesRestoreCommand || cluster.session.archiveReplay?.position != position {
      cluster.session.archiveReplay = (position, Clock.monotonic)
    }
    try cluster.stateFile.update { $0.keepsWALForRewind = false }
    try cluster.settingsFiles.enforce(hidesArchive: false)
    return cluster.session.archiveReplay.map { Clock.monotonic < $0.since + Self.archiveStallTime } ?? false
  }

  /// Only a restart ends a `restore_command` that hangs, and the replica has no position until then.
  private func endHungArchiveReplay() throws(HookEnd) {
    guard cluster.session.archiveReplay != nil, !cluster.settingsFiles.hidesRestoreCommand else { return }
    let replay = try ReplayState(cluster.connect())
    guard !replay.isHeld, try !catchesUpFromArchive(at: replay.applied) else { return }
    cluster.session.archiveHungAt = replay.applied
    cluster.session.notify("restore_command hangs, so the replica restarts without it")
    try cluster.process.stop(inOrder: false)
    throw .tryAgain("restore_command hangs")
  }

  /// Data that somebody uses is replaced only by a later state of itself.
  func refusal(_ relation: LocalReplica.Relation, of leader: Peer) -> HookEnd {
    let reason: String = Self.message(for: relation, leader.name)
    guard relation == .foreign, cluster.checkHook.holdsUserData else { return .rebuild(reason) }
    return .notHere("\(reason); Afloat will not overwrite the local database, because it holds user data")
  }

  static func message(for relation: LocalReplica.Relation, _ leader: NodeName) -> String {
    switch relation {
    case .canFollow: "this node can replicate from \(leader)"
    case .foreign: "this node's data belongs to a different database cluster than the data on \(leader)"
    case .diverged: "this node's data has diverged from the data on \(leader)"
    case .ahead: "\(leader) has lost writes that this replica still has"
    case .tooOld: "\(leader) has removed WAL that this replica still needs"
    }
  }

  /// Returns when no receiver is connected to another node than `peer`.
  func change(to peer: Peer?, _ connection: Connection) throws(HookEnd) {
    try cluster.settingsFiles.setSource(peer)
    try cluster.settingsFiles.apply("primary_conninfo", cluster.settingsFiles.source(peer).connection, connection)
    // A receiver that is still connecting does not say to whom, so its age has to tell.
    let now = try connection.row("select extract(epoch from clock_timestamp())")[0]
    let earlier = """
      select pid from pg_stat_get_activity(null) process left join pg_stat_wal_receiver receiver using (pid)
      where backend_type = 'walreceiver'
        and coalesce(sender_host <> '\(peer?.address ?? "")', backend_start < to_timestamp(\(now)))
      """
    if try connection.wait(until: "not exists(\(earlier))", within: .milliseconds(100)) { return }
    // A receiver that waits at the end of a timeline outlives the new setting.
    for pid in try connection.values(earlier).compactMap({ Int32($0) }) where pid > 1 { kill(pid, SIGTERM) }
    guard try connection.wait(until: "not exists(\(earlier))", within: .seconds(2)) else {
      throw .tryAgain("the WAL receiver is still connected to the previous leader")
    }
  }
}
