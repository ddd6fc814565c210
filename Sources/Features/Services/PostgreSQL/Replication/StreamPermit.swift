// A WAL receiver reconnects by itself, also to a server that has come back with older data, and then overwrites newer WAL.
// So the receiver has its password only after a comparison, and only while the compared server process runs.
//
// The password is in a file below /run, which libpq reads for each connection. An open stream does not need it any more.

internal import Glibc
internal import Kernel
internal import Primitives
internal import Synchronization

final class StreamPermit: Sendable {
  struct File: Sendable {
    let path: String
    private let passwords: String

    init(_ cluster: DebianCluster) { (path, passwords) = ("\(cluster.runDirectory)/stream.pass", cluster.passwordFile) }

    /// Admits a receiver to the server at this address. Slot synchronisation shares the file, and is always admitted.
    fileprivate func admit(_ address: String?) throws(SystemError) {
      // libpq looks up a receiver's password under the database "replication".
      let host = address?.split(separator: ":", omittingEmptySubsequences: false).joined(separator: "\\:")
      let scopes = ["*:*:postgres:"] + (host.map { ["\($0):*:replication:"] } ?? [])
      let known = Files.lines(of: passwords)
      let logins = known.map { $0.trimmingPrefix("*:*:*:") }
      let bytes = Array(scopes.flatMap { scope in logins.map { "\(scope)\($0)\n" } }.joined().utf8)
      guard (try? Files.read(path)) != bytes else { return }
      try Files.replace(path, with: bytes, mode: 0o600)
    }

    /// A full /run has no room for a new file.
    fileprivate func close() {
      if (try? admit(nil)) == nil { unlink(path) }
    }
  }

  /// A replica that has not connected by then is compared again.
  static let usualLimit = TimeSpan.seconds(5)
  /// A receiver tries every 100 ms, and no server restarts with other data within this time.
  private static let firstPoll = TimeSpan.milliseconds(200)
  private static let pollInterval = TimeSpan.milliseconds(50)

  /// The end of the present permit, which also tells it from earlier ones.
  private let expiry = Mutex<Instant?>(nil)

  /// Lets the replica of `node` connect until it has a stream from the leader.
  /// - Parameter start: `ServerState.start` of the compared process, which the caller has just seen running.
  func grant(_ file: File, of node: NodeName, at peer: Peer, start: String, within limit: TimeSpan) throws(HookEnd) {
    let end = Clock.monotonic + limit
    do {
      try expiry.withLock { expiry in
        expiry = end
        try file.admit(peer.address)
      }
      try Threads.start("permit") { [self] in
        try? watch(node, at: peer, start: start, until: end)
        revoke(file) { $0 == end }
      }
    } catch {
      revoke(file) { _ in true }
      throw .tryAgain("cannot give the WAL receiver its password: \(error)")
    }
  }

  /// Also ends a permit that an earlier process has left, and renews the password for slot synchronisation.
  func revokeIfExpired(_ file: File) { revoke(file) { $0.map { Clock.monotonic >= $0 } ?? true } }

  /// For a process that is about to exit.
  func waitForEnd() {
    let limit: TimeSpan = expiry.withLock { $0.map { $0 + Self.usualLimit - Clock.monotonic } } ?? .zero
    retry(limit, every: 50) { expiry.withLock { $0 == nil } }
  }

  private func revoke(_ file: File, if isMeant: (Instant?) -> Bool) {
    expiry.withLock { expiry in
      guard isMeant(expiry) else { return }
      expiry = nil
      file.close()
    }
  }

  /// Returns or throws when the permit must end. A promotion breaks the stream once, so the replica must have WAL from after it.
  private func watch(_ node: NodeName, at peer: Peer, start: String, until end: Instant) throws(HookEnd) {
    Threads.sleep(Self.firstPoll)
    let remote = try peer.connect()
    var goal: UInt64?
    while Clock.monotonic < end, expiry.withLock({ $0 == end }) {
      let row = try remote.row(
        """
        select \(ServerState.startQuestion), case when not pg_is_in_recovery() then pg_current_wal_flush_lsn() end,
          (select max(flush_lsn) from pg_stat_get_wal_senders() join pg_stat_get_activity(null) using (pid)
            where application_name in ('\(node)', '\(ReplicaNames.generated(node))'))
        """)
      goal = goal ?? UInt64(lsn: row[1])
      guard row[0] == start else { return }
      if let goal, let flushed = UInt64(lsn: row[2]), flushed >= goal { return }
      Threads.sleep(Self.pollInterval)
    }
  }
}

extension DebianCluster {
  /// Lets the receiver connect to the process whose history was compared. The caller has just seen that process running.
  func permitStream(from peer: Peer, _ state: ServerState, within limit: TimeSpan = StreamPermit.usualLimit)
    throws(HookEnd)
  {
    session.knowsNames[peer.name] = state.knowsNames
    session.forkSearch?.isTrusted = false
    try session.permit.grant(StreamPermit.File(self), of: terms.node, at: peer, start: state.start, within: limit)
  }

  /// As `permitStream`, after an earlier comparison. Throws if the server has restarted since.
  func permitStream(from peer: Peer, comparedAt start: String, within limit: TimeSpan = StreamPermit.usualLimit)
    throws(HookEnd)
  {
    let state: ServerState = try ServerState(peer.connect())
    guard state.start == start else { throw .tryAgain("PostgreSQL on \(peer.name) has restarted") }
    try permitStream(from: peer, state, within: limit)
  }
}
