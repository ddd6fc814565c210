// A WAL receiver reconnects by itself, also to a server that has come back with older data, and then overwrites newer WAL.
// So the receiver has its password only after a comparison, and only while the compared server process runs.
//
// The password is in a `PermitFile`, which libpq reads for each connection. An open stream does not need it any more.

internal import Kernel
internal import Primitives
internal import Synchronization

final class StreamPermit: Sendable {
  /// A replica that has not connected by then is compared again.
  static let usualLimit = TimeSpan.seconds(5)
  /// A receiver tries every 100 ms, and no server restarts with other data within this time.
  private static let firstPoll = TimeSpan.milliseconds(200)
  private static let pollInterval = TimeSpan.milliseconds(50)

  /// The present permit. Its end tells it from earlier ones.
  private let present = Mutex<(end: Instant, fileName: String)?>(nil)

  /// Lets the replica of `node` connect until it has a stream from the leader.
  /// - Parameter start: `ServerState.start` of the compared process, which the caller has just seen running.
  func grant(_ file: PermitFile, of node: NodeName, at peer: Peer, start: String, within limit: TimeSpan)
    throws(HookEnd)
  {
    let end = Clock.monotonic + limit
    do {
      try present.withLock { present in
        // A permit that replaces another keeps its file, which a receiver may be about to read.
        let name: String = present?.fileName ?? PermitFile.newName()
        present = (end, name)
        try file.open(as: name, to: peer.address)
      }
      try Threads.start("permit") { [self] in
        try? watch(file, of: node, at: peer, start: start, until: end)
        revoke(file) { $0 == end }
      }
    } catch {
      revoke(file) { _ in true }
      throw .tryAgain("cannot give the WAL receiver its password: \(error)")
    }
  }

  var isOpen: Bool { present.withLock { $0.map { Clock.monotonic < $0.end } ?? false } }

  /// Also ends a permit that an earlier process has left, and renews the password for slot synchronisation.
  func revokeIfExpired(_ file: PermitFile) { revoke(file) { $0.map { Clock.monotonic >= $0 } ?? true } }

  /// For a process that is about to exit.
  func waitForEnd() {
    let limit: TimeSpan = present.withLock { $0.map { $0.end + Self.usualLimit - Clock.monotonic } } ?? .zero
    retry(limit, every: 50) { present.withLock { $0 == nil } }
  }

  private func revoke(_ file: PermitFile, if isMeant: (Instant?) -> Bool) {
    present.withLock { present in
      guard isMeant(present?.end) else { return }
      present = nil
      file.close()
    }
  }

  /// False if the permit that lasts until `end` is over. A server that has started meanwhile gets the link to the file again.
  private func keep(_ file: PermitFile, until end: Instant) -> Bool {
    present.withLock { present in
      guard let present, present.end == end, Clock.monotonic < end else { return false }
      try? file.point(to: present.fileName)
      return true
    }
  }

  /// Returns or throws when the permit must end. A promotion breaks the stream once, so the replica must have WAL from after it.
  private func watch(_ file: PermitFile, of node: NodeName, at peer: Peer, start: String, until end: Instant)
    throws(HookEnd)
  {
    Threads.sleep(Self.firstPoll)
    let remote = try peer.connect()
    var goal: UInt64?
    while keep(file, until: end) {
      let row = try remote.row(
        """
        select \(ServerState.startQuestion), case when not pg_is_in_recovery() then pg_current_wal_flush_lsn() end,
          (select max(flush_lsn) from pg_stat_get_wal_senders() join pg_stat_get_activity(null) using (pid)
            where application_name = '\(ReplicaNames.generated(node))')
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
    session.forkSearch?.isTrusted = false
    try session.permit.grant(PermitFile(self), of: terms.node, at: peer, start: state.start, within: limit)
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
