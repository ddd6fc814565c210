// Another member's server, and the comparison of its data with the replica here.

internal import Kernel
internal import Primitives
internal import Services

struct Peer: Equatable, Sendable {
  var name: NodeName
  var address: String
  var port: String
  var secret: String
  var version: Int

  /// libpq's keywords. A server that has lost power is missed within seconds.
  var keywords: [(String, String)] {
    [
      ("host", address), ("port", port), ("user", DebianCluster.role), ("gssencmode", "disable"),
      ("keepalives_idle", "2"), ("keepalives_interval", "1"), ("keepalives_count", "3"), ("tcp_user_timeout", "5000"),
    ]
  }

  /// WAL senders have slots of their own, so this works while applications hold every ordinary connection.
  func connect() throws(HookEnd) -> Connection {
    let ordinary = keywords + [("password", secret)] + Connection.session(version: version)
    let began = Clock.monotonic
    do throws(HookEnd) { return try Connection(ordinary + [("replication", "database")]) } catch {
      guard Clock.monotonic < began + .milliseconds(500), let other = try? Connection(ordinary) else { throw error }
      return other
    }
  }

  /// Signs in as a WAL receiver would.
  func testReplication() throws(HookEnd) {
    try Connection(keywords + [("password", secret), ("replication", "true")]).ask("IDENTIFY_SYSTEM")
  }
}

/// A server by its own account.
struct ServerState: Sendable {
  var isLeader: Bool
  var identity: String
  var marks: Marks
  /// A follower's: the greater of received and replayed.
  var end: UInt64

  private static let question = """
    select pg_is_in_recovery(), (select system_identifier from pg_control_system()),
      pg_wal_lsn_diff(case when pg_is_in_recovery()
        then greatest(pg_last_wal_receive_lsn(), pg_last_wal_replay_lsn()) else pg_current_wal_flush_lsn() end, '0/0'),
      \(Marks.question)
    """

  init(_ connection: Connection) throws(HookEnd) {
    let row = try connection.row(Self.question)
    isLeader = row[0] == "f"
    identity = row[1]
    end = UInt64(row[2]) ?? 0
    marks = Marks(comment: row[3], released: row[4])
  }
}

/// The replica here, as far as a comparison needs it.
struct LocalReplica: Sendable {
  enum Relation: Sendable {
    case canFollow
    case foreign
    case diverged
    /// It has complete records that the leader once had, and has lost.
    case ahead
    /// The leader has removed WAL that the replica lacks.
    case tooOld
  }

  var history: History
  /// The WAL page with the last replayed record, up to its end. Marks cannot tell two histories apart that one term wrote.
  var lastPage: [UInt8]?
  var segmentSize: UInt64
  /// An operator has given up the writes of its last term that the leader lacks.
  var isLossAccepted: Bool
  /// It has complete records beyond the replayed ones.
  var isDelayed: Bool

  init(_ history: History, _ wal: WALDirectory, isDelayed: Bool, lossAccepted: Term?) {
    self.isDelayed = isDelayed
    self.history = history
    isLossAccepted =
      lossAccepted.map { accepted in history.stretches.allSatisfy { $0.term.map { $0 < accepted } ?? true } } ?? false
    let (size, start) = (wal.segmentSize, Self.pageStart(history))
    segmentSize = size
    let segment = wal.segments.last { $0.name.hasSuffix(Segment.number(of: start, size: size)) }
    lastPage = segment.flatMap { wal.page(at: start, in: $0, size: size) }.map {
      Array($0.prefix(Int(history.applied - start)))
    }
  }

  private static func pageStart(_ history: History) -> UInt64 {
    (max(history.applied, 1) - 1) / WALDirectory.pageSize * WALDirectory.pageSize
  }

  /// Read `other` after this replica, since a leader goes on writing.
  func relation(to peer: Peer, _ other: ServerState, _ remote: Connection) throws(HookEnd) -> Relation {
    guard history.identity == other.identity else { return .foreign }
    let there = other.marks.history(other.identity, switches: [], end: other.end, applied: other.end)
    guard other.isLeader else {
      // A follower there is about to lead, and may have yet to receive or to replay what is here.
      return history.isPrefix(of: there) || there.isPrefix(of: history) ? .canFollow : .diverged
    }
    if other.marks.fork(of: history) != nil { return .diverged }
    let isOwnTerm = history.stretches.last == there.stretches.last && there.stretches.last?.term?.node == peer.name
    let hasSamePage =
      (isDelayed && isOwnTerm ? history.end : history.applied) > other.end ? false : try hasSamePage(remote)
    if hasSamePage ?? history.isPrefix(of: there) {
      return try Self.keepsLog(remote, from: history.end) ? .canFollow : .tooOld
    }
    // Where the marks agree and the content differs, one term was written twice.
    let isRewritten = history.isPrefix(of: there) && there.stretches.last?.term?.node == peer.name
    return (isOwnTerm || isRewritten) && !isLossAccepted ? .ahead : .diverged
  }

  /// Nil if one side lacks the page.
  private func hasSamePage(_ remote: Connection) throws(HookEnd) -> Bool? {
    guard let lastPage, lastPage.count >= 16 else { return nil }
    let start = Self.pageStart(history)
    let found = try remote.values(
      """
      select encode(pg_read_binary_file('pg_wal/' || max(name collate "C"), \(start % segmentSize), \(lastPage.count), true), 'hex')
      from pg_ls_waldir() where name ~ '^[0-9A-F]{8}\(Segment.number(of: start, size: segmentSize))$'
      """)
    return found.first.flatMap { [UInt8](hexadecimal: $0) }.map { $0 == lastPage }
  }

  /// Whether the server still has its write-ahead log from this position on. The name of a segment ends with its number.
  static func keepsLog(_ server: Connection, from position: UInt64) throws(HookEnd) -> Bool {
    try server.holds(
      """
      min(substr(name, 9) collate "C") <= substr(pg_walfile_name('0/1'::pg_lsn + \(position)), 9)
      from pg_ls_waldir() where name ~ '^[0-9A-F]{24}$'
      """)
  }
}
