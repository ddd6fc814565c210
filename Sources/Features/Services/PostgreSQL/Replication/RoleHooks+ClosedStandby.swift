// A standby admits no session while its WAL ends inside a transaction with more than 64 subtransactions, or with a lock on a
// catalog. Only further WAL or a promotion opens it, so its position has to come from the disk: the end from `pg_waldump`, and the
// marks from a saved copy.

internal import Glibc
internal import Kernel
internal import Primitives
internal import Services

extension RoleHooks {
  /// It runs, and admits no session.
  var isClosedStandby: Bool { cluster.runsAsFollower && cluster.serverStatus == "starting" || isLockedStandby }

  private var isLockedStandby: Bool {
    cluster.runsAsFollower && cluster.session.lockedPostmaster == cluster.postmaster || keepsSessionsWaiting
  }

  /// The titles of sessions that wait for a lock before their first statement.
  private static let waits = ["startup waiting", "authentication waiting"]

  /// A session whose client has given up still waits for the lock. Afloat's first one stays as the sign of it.
  var keepsSessionsWaiting: Bool {
    guard cluster.runsAsFollower, let postmaster = cluster.postmaster else { return false }
    return cluster.process.children(of: postmaster).contains { child in
      Self.waits.contains { child.title.contains(": postgres postgres [local] \($0)") }
    }
  }

  /// The peers' probes would use up the connections while a catalog is locked.
  func endWaitingProbes() {
    for child in cluster.postmaster.map(cluster.process.children) ?? []
    where child.title.contains(" \(DebianCluster.role) ")
      && Self.waits.contains(where: { child.title.contains(") \($0)") })
    {
      kill(child.pid, SIGTERM)
    }
  }

  private func child(titled title: String) -> Int32? {
    cluster.postmaster.flatMap { cluster.process.children(of: $0).first { $0.title.contains(title) }?.pid }
  }

  private var receiver: Int32? { child(titled: ": walreceiver") }
  private var isReceiving: Bool { child(titled: ": walreceiver streaming") != nil }

  /// It follows nobody, and its replay sleeps at the end of the WAL.
  var staysClosed: Bool {
    guard isClosedStandby, receiver == nil, let replay = child(titled: ": startup"),
      let fresh = try? cluster.reread, fresh.settings["primary_conninfo"] ?? "" == ""
    else { return false }
    func activity() -> [String] {
      Files.lines(of: "/proc/\(replay)/status").filter { $0.hasPrefix("State:") || $0.contains("ctxt_switches") }
    }
    let before = activity()
    guard before.first?.hasPrefix("State:\tS") ?? false else { return false }
    // A server that still goes by an earlier source wakes more often.
    Threads.sleep(.milliseconds(150))
    return activity() == before && isClosedStandby && child(titled: ": startup") == replay
  }

  func closedReport(reason: String) -> CopyReport {
    var report = CopyReport(
      role: .follower, holdsUserData: cluster.checkHook.holdsUserData, isFit: false, reason: reason)
    if isClosedStandby, !isLockedStandby, isReceiving {
      report.reason =
        "the replica is streaming, but accepts no connections while a transaction with over 64 subtransactions runs on the leader"
    }
    guard let position = closedPosition, position.hasMarks, isConsistent(at: position.history.end) else {
      return report
    }
    // An open replica with the same data is the better leader.
    (report.history, report.isDetached, report.isDelayed) = (position.history, true, true)
    (report.isFit, report.reason) = (true, "")
    cluster.process.judgeDisk(&report)
    return report
  }

  /// A restored backup cannot be promoted before it has the WAL up to its end.
  private func isConsistent(at end: UInt64) -> Bool {
    let control = cluster.settingsFiles.controlData
    return control["Backup start location"] == "0/0"
      && control["Minimum recovery ending location"].flatMap { UInt64(lsn: $0) }.map { $0 <= end } ?? false
  }

  /// Without marks, only the content can be compared.
  private var closedPosition: (history: History, hasMarks: Bool)? {
    let records: WALRecords = WALRecords(cluster)
    guard staysClosed, let identity = ControlFile(in: cluster.data)?.identity, let recent = records.recent else {
      return nil
    }
    if let saved = cluster.savedMarks, let end = records.end(of: saved, before: recent.upperBound) {
      let marks: Marks = Marks(comment: saved.comment)
      return (marks.history(identity, switches: cluster.wal.history.switches, end: end, applied: end), true)
    }
    return records.end(in: recent).map { (Marks().history(identity, switches: [], end: $0, applied: $0), false) }
  }

  // MARK: Hooks

  func followWhileClosed(_ peer: Peer) throws(HookEnd) {
    if cluster.settings["primary_conninfo"] == cluster.settingsFiles.source(peer).connection, isReceiving { return }
    try cluster.settingsFiles.setSource(nil)
    if let receiver { kill(receiver, SIGTERM) }
    guard let position = closedPosition else { throw .tryAgain("PostgreSQL is still replaying its WAL") }
    let remote = try peer.connect()
    let other = try ServerState(remote)
    // With a source it would have no position, and a candidate needs that.
    guard other.isLeader else { throw .tryAgain("\(peer.name) is not the leader yet") }
    guard let history: History = try cluster.checkHook.corrected(position.history) else {
      throw .tryAgain(CheckHook.searchReason)
    }
    let replica = LocalReplica(history, cluster.wal, isDelayed: false, lossAccepted: cluster.terms.lossAccepted)
    let relation = cluster.remember(try replica.relation(to: peer, other, remote), of: replica, to: peer)
    if relation == .foreign, cluster.checkHook.holdsUserData { throw refusal(.foreign, of: peer) }
    if relation == .tooOld { try catchUpFromArchive(at: position.history.end, behind: peer) }
    guard relation == .canFollow else {
      if position.hasMarks { throw .rebuild(Self.message(for: relation, peer.name)) }
      throw .tryAgain(
        "the replica accepts no connections, and cannot follow \(peer.name): to rebuild the replica, "
          + "run afloat service NAME reinit \(cluster.terms.node)"
      )
    }
    try cluster.permitStream(from: peer, other)
    try cluster.settingsFiles.setSource(peer)
  }

  /// Returns when the server admits sessions. It ends its recovery with that.
  func promoteWhileClosed() throws(HookEnd) {
    guard let postmaster = cluster.postmaster, staysClosed else {
      throw .tryAgain("PostgreSQL is still replaying its WAL")
    }
    try cluster.settingsFiles.enforce(limits: [:], hidesArchive: !cluster.settingsFiles.archiveHasNextTimeline)
    try cluster.write("\(cluster.data)/promote", "")
    kill(postmaster, SIGUSR1)
    // A kept session would answer before the locks are gone.
    retry(.seconds(20), every: 20) { !cluster.runsAsFollower }
    try cluster.process.waitForAnswer(orClosed: false)
  }
}
