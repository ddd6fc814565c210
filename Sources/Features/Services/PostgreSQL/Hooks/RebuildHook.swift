// `rebuild`: a copy that cannot follow is rewound, or else made anew from the leader's data.

internal import Glibc
internal import Kernel
internal import Primitives
internal import Services

extension DataCopy {
  /// The copy arrives beside the data that is there; only when it is whole, that one goes. May be ended and begun again at any time.
  func rebuild(_ leader: String) throws(HookEnd) {
    let peer = try cluster.peer(leader)
    try cluster.settingsFiles.prepare()
    defer { (cluster.session.streamedMarks, cluster.session.comparedSince) = (nil, Clock.monotonic) }
    var marks: SavedMarks?
    var copiedStart: String?
    if !isSwapping {
      if try catchUp(with: peer) { return }
      // A rewind that has failed because its leader went away can work with the next one.
      let source = try ServerState(peer.connect())
      guard isMarkedLeader(source, peer) else { throw .tryAgain("\(peer.name) is no longer the leader") }
      copiedStart = source.start
      let places = try placesOfCopy(from: peer.connect())
      marks = try SavedMarks(peer.connect())
      // This copy must acknowledge nothing more: its replacement would lack those writes.
      if cluster.postmaster != nil { try cluster.roles.demote() }
      // The lasting password file admits no physical replication.
      let passwords: String = "\(cluster.runDirectory)/copy.pass"
      try cluster.write(passwords, PermitFile.login(secret: cluster.terms.secret))
      defer { unlink(passwords) }
      do throws(HookEnd) {
        try cluster.runTool(
          "pg_basebackup",
          [
            "--wal-method=stream", "--checkpoint=fast", "--no-password",
            "--dbname=\(cluster.access(to: peer, as: "afloat-copy", passwords: passwords))",
          ]
            + places.arguments + slotOption(at: peer))
      } catch {
        try? cluster.remove(places.staging)
        throw error
      }
      if marks != (try? SavedMarks(peer.connect())) { marks = nil }
      // No server runs on the old data once the mark is there.
      try cluster.process.stop(inOrder: false)
      try beginSwap(from: peer.name)
    }
    try cluster.process.stop(inOrder: false)
    try finishSwap()
    if let marks { try cluster.saveMarks(ofNewCopy: marks) }
    // Without a permit the copy waits for `follow`.
    if let copiedStart { try? cluster.permitStream(from: peer, comparedAt: copiedStart, within: Self.replayTimeout) }
    try putBackOwnFiles()
    // A large copy replays for long before it answers.
    do { try cluster.process.startFollowing(peer) } catch { if !cluster.runsAsFollower { throw error } }
  }

  /// True if the data here follows the leader without a new copy. False: it may be replaced, and its own WAL is kept.
  private func catchUp(with peer: Peer) throws(HookEnd) -> Bool {
    let remote = try peer.connect()
    // The record is chosen while the leader is being promoted, and data is compared with a finished leader only.
    guard
      try retry(.seconds(5), every: 20, until: { () throws(HookEnd) in try isMarkedLeader(ServerState(remote), peer) })
    else { throw .tryAgain("\(peer.name) is not the leader yet") }
    let replica = (try? cluster.checkHook.report()).flatMap(cluster.localReplica)
    let other = try ServerState(remote)
    guard let control = ControlFile(in: cluster.data) else {
      guard !cluster.checkHook.holdsUserData || isTorn || !Files.exists("\(cluster.data)/base") else {
        throw .notHere(
          "\(cluster.data)/global/pg_control cannot be read; the data directory holds user data, "
            + "so Afloat does not overwrite it with a rebuild"
        )
      }
      return false
    }
    guard control.identity == other.identity else {
      if cluster.checkHook.holdsUserData { throw cluster.roles.refusal(.foreign, of: peer) }
      return false
    }
    if isTorn {
      guard cluster.state.phase == .replaying, cluster.state.rewoundFrom == other.start, !cluster.terms.isReinit else {
        return false
      }
      return try attemptRewind { () throws(HookEnd) in try replay(from: peer, comparedAt: other.start) }
    }
    var relation: LocalReplica.Relation?
    if let replica { relation = cluster.remember(try replica.relation(to: peer, other, remote), of: replica, to: peer) }
    if !cluster.terms.isReinit { try requireNoLoss(of: replica, relation, peer, other, remote) }
    if relation == .canFollow, !cluster.terms.isReinit {
      try cluster.permitStream(from: peer, other)
      try cluster.roles.change(to: peer, cluster.connect())
      return true
    }
    // `pg_rewind` also takes back WAL that belongs to no term, so the marks alone decide here.
    let history: History? = try replica == nil ? nil : cluster.checkHook.serverReport().history
    var fork: UInt64? = history.flatMap(other.marks.fork)
    // A restored primary has left the history before the switch of timelines, and `pg_rewind` would not notice.
    if let place: UInt64 = fork, try WALSample(before: place, in: cluster.wal)?.matches(remote) == false { fork = nil }
    if relation != .canFollow, relation != .tooOld { try keepDivergedWAL(from: fork) }
    cluster.forgetBeingAhead()
    try cluster.archive.spoolOwedSegments()
    guard relation == .diverged, !cluster.terms.isReinit, let fork else { return false }
    return try attemptRewind { () throws(HookEnd) in try rewind(at: fork, to: peer, remote) }
  }

  /// Throws if replacing the data here would destroy writes that only an operator may give up.
  private func requireNoLoss(
    of replica: LocalReplica?, _ relation: LocalReplica.Relation?, _ peer: Peer, _ leader: ServerState,
    _ remote: Connection
  ) throws(HookEnd) {
    if relation == .ahead { throw .notHere(RoleHooks.message(for: .ahead, peer.name)) }
    guard relation != .canFollow, cluster.checkHook.holdsUserData else { return }
    guard let replica else {
      throw .tryAgain("the data here cannot be compared with the leader's until PostgreSQL runs")
    }
    // A server that has only received WAL has nothing but what its marks say.
    guard !cluster.terms.mayDiscard, relation == .diverged || cluster.state.keepsWALForRewind else { return }
    guard try OwnWrites(cluster: cluster, history: replica.history).exist(beside: leader, remote) else { return }
    cluster.session.ownWritesAt = replica.history.applied
    throw .notHere("this node has writes that were made outside Afloat's control, and \(peer.name) lacks them")
  }

  private func isMarkedLeader(_ state: ServerState, _ peer: Peer) -> Bool {
    state.isLeader && state.marks.stretches.last?.term?.node == peer.name
  }

  /// This node's slot keeps the log from the end of the copy until the server here streams.
  private func slotOption(at peer: Peer) throws(HookEnd) -> [String] {
    let slot = cluster.names.slot(of: cluster.terms.node)
    let isFree = """
      exists(select from pg_replication_slots where slot_name = '\(slot)' and not active and wal_status is distinct from 'lost')
      """
    return try peer.connect().wait(until: isFree, within: .milliseconds(200)) ? ["--slot=\(slot)"] : []
  }
}
