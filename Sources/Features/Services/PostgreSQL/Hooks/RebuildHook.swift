// `rebuild`: a copy that cannot follow is rewound, or else made anew from the leader's data.

internal import Glibc
internal import Kernel
internal import Primitives
internal import Services

extension DebianCluster {
  /// The copy arrives beside the data that is there; only when it is whole, that one goes. May be ended and begun again at any time.
  func rebuild(_ leader: String) throws(HookEnd) {
    let peer = try peer(leader)
    try prepare()
    defer { (session.streamedMarks, session.comparedSince) = (nil, Clock.monotonic) }
    var marks: SavedMarks?
    if !isSwapping {
      if try catchUp(with: peer) { return }
      // A rewind that has failed because its leader went away can work with the next one.
      guard try isMarkedLeader(ServerState(connect(to: peer)), peer) else {
        throw .tryAgain("\(peer.name) no longer leads")
      }
      let places = try placesOfCopy(from: connect(to: peer))
      marks = try SavedMarks(connect(to: peer))
      // This copy must acknowledge nothing more: its replacement would lack those writes.
      if postmaster != nil { try demote() }
      do throws(HookEnd) {
        try runTool(
          "pg_basebackup",
          [
            "--wal-method=stream", "--checkpoint=fast", "--no-password",
            "--dbname=\(access(to: peer, as: "afloat-copy"))",
          ]
            + places.arguments + slotOption(at: peer))
      } catch {
        try? remove(places.staging)
        throw error
      }
      if marks != (try? SavedMarks(connect(to: peer))) { marks = nil }
      // No server runs on the old data once the mark is there.
      try stop(inOrder: false)
      try beginSwap(from: peer.name)
    }
    try stop(inOrder: false)
    try finishSwap()
    if let marks { try saveMarks(ofNewCopy: marks) }
    try setSource(peer)
    // A large copy replays for long before it answers.
    do { try startFollowing() } catch { if !runsAsFollower { throw error } }
  }

  /// True if the data here follows the leader without a new copy. False: it may be replaced, and its own WAL is kept.
  private func catchUp(with peer: Peer) throws(HookEnd) -> Bool {
    let remote = try connect(to: peer)
    // The record is chosen while the leader is being promoted, and data is compared with a finished leader only.
    let deadline = Clock.monotonic + .seconds(5)
    while try !isMarkedLeader(ServerState(remote), peer) {
      guard Clock.monotonic < deadline else { throw .tryAgain("\(peer.name) does not lead yet") }
      Threads.sleep(.milliseconds(20))
    }
    let replica = (try? report()).flatMap(localReplica)
    let other = try ServerState(remote)
    guard let control = ControlFile(in: data) else {
      guard !holdsUserData || isTorn || !Files.exists("\(data)/base") else {
        throw .notHere("\(data)/global/pg_control cannot be read, and there is data: it is left alone")
      }
      return false
    }
    guard control.identity == other.identity else {
      // Data that somebody uses is replaced by a later state of itself only.
      if holdsUserData { throw Self.foreignData(peer.name) }
      return false
    }
    if isTorn { return false }
    var relation: LocalReplica.Relation?
    if let replica { relation = remember(try replica.relation(to: peer, other, remote), of: replica, to: peer) }
    if relation.map({ $0 == .ahead }) ?? isAhead(of: peer) { throw .notHere(Self.message(for: .ahead, peer.name)) }
    if relation == .canFollow, !terms.isReinit {
      try change(to: peer, connect())
      return true
    }
    let fork = replica.flatMap { other.marks.fork(of: $0.history) }
    if relation != .canFollow, relation != .tooOld { try keepDivergedWAL(from: fork) }
    forgetBeingAhead()
    try spoolOwedSegments()
    guard relation == .diverged, !terms.isReinit, let fork, let replica else { return false }
    return rewind(replica.history, at: fork, to: peer, remote)
  }

  private func isMarkedLeader(_ state: ServerState, _ peer: Peer) -> Bool {
    state.isLeader && state.marks.stretches.last?.term?.node == peer.name
  }

  /// This node's slot keeps the log from the end of the copy until the server here streams.
  private func slotOption(at peer: Peer) throws(HookEnd) -> [String] {
    let slot = Self.slot(of: terms.node.text)
    let isFree = """
      exists(select from pg_replication_slots where slot_name = '\(slot)' and not active and wal_status is distinct from 'lost')
      """
    return try connect(to: peer).wait(until: isFree, within: .milliseconds(200)) ? ["--slot=\(slot)"] : []
  }
}
