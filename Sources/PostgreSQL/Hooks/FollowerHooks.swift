// `follow`: a copy leaves its leader for another one, if its data allows that.

internal import Glibc
internal import Kernel
internal import Primitives
internal import Services

extension DebianCluster {
  /// Replicates with `leader` only, once it has returned; what it then holds, the earlier leader cannot add to any more.
  func follow(_ leader: String) throws(HookEnd) {
    let (name, address) = try terms.address(of: leader)
    guard name != terms.node else { throw .nowhere("a node does not follow itself") }
    try prepare()
    if isTorn {
      try stop(inOrder: false)
      throw .rebuild("a rewind of the data here was cut short")
    }
    if postmaster == nil {
      try finishSwap()
      guard hasData else { throw .rebuild("there is no data in \(data)") }
      _ = try setSource(nil)
      try startFollowing()
    }
    let connection = try connect()
    let own = try ServerState(connection)
    guard !own.isLeader else { throw .tryAgain("PostgreSQL leads here: demote comes first") }
    do {
      try compare(own, withThatOf: name, at: address)
    } catch {
      // A leader without a free connection, or a long replay, is no reason to end a stream from that very leader.
      let streams = "exists(select from pg_stat_wal_receiver where status = 'streaming' and sender_host = '\(address)')"
      if error.isPassing, try connection.holds(streams) { return }
      // Otherwise it leaves the earlier leader. The settings may say so already, and the server not go by them yet.
      _ = try setSource(nil)
      try leave(connection)
      throw error
    }
    _ = try setSource(address)
    try leave(connection, for: address)
  }

  /// Throws unless everything here is there as well.
  private func compare(_ own: ServerState, withThatOf name: NodeName, at address: String) throws(HookEnd) {
    // Our own state is read first, since the leader goes on writing.
    let known = try check().history
    let remote = try connect(to: address)
    let other = try ServerState(remote)
    guard own.identity == other.identity else {
      if holdsUserData {
        throw .notHere(
          "the data here is of another origin than that of \(name), and somebody uses it: it is left alone")
      }
      throw .rebuild("the data here is of another origin than that of \(name)")
    }
    guard let here = known else { throw .tryAgain("still replays what it has") }
    let there = other.marks.history(other.identity, switches: [], end: other.end, applied: other.end)
    // A follower there is about to lead, and may have yet to receive or to replay what is here.
    let isBehind = !other.isLeader && there.isPrefix(of: here)
    guard here.isPrefix(of: there) || isBehind else { throw .rebuild("the data here has left that of \(name)") }
    if other.isLeader, try !keepsLog(remote, from: here.end) {
      throw .rebuild("\(name) has removed a part of the log that is missing here")
    }
  }

  /// Whether the server still has its write-ahead log from this position on. The name of a segment ends with its number.
  func keepsLog(_ server: Connection, from position: UInt64) throws(HookEnd) -> Bool {
    try server.holds(
      """
      min(substr(name, 9) collate "C") <= substr(pg_walfile_name('0/1'::pg_lsn + \(position)), 9)
      from pg_ls_waldir() where name ~ '^[0-9A-F]{24}$'
      """)
  }

  /// Returns when no receiver is connected to another node than `address`.
  func leave(_ connection: Connection, for address: String? = nil) throws(HookEnd) {
    try apply("primary_conninfo", source(at: address), connection)
    // A receiver that is still connecting does not say to whom, so its age has to tell.
    let now = try connection.ask("select extract(epoch from clock_timestamp())").first?[0] ?? "0"
    let earlier = """
      select pid from pg_stat_get_activity(null) process left join pg_stat_wal_receiver receiver using (pid)
      where backend_type = 'walreceiver' and coalesce(sender_host <> '\(address ?? "")', backend_start < to_timestamp(\(now)))
      """
    if try connection.wait(until: "not exists(\(earlier))", within: .milliseconds(100)) { return }
    // A receiver that waits at the end of a timeline outlives the new setting.
    for pid in try connection.ask(earlier).compactMap({ $0[0].flatMap { Int32($0) } }) where pid > 1 {
      kill(pid, SIGTERM)
    }
    guard try connection.wait(until: "not exists(\(earlier))", within: .seconds(2)) else {
      throw .tryAgain("the earlier leader is still connected")
    }
  }
}
