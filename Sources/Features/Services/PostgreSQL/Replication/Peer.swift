// Another member's server.

internal import Kernel
internal import Primitives
internal import Services

struct Peer: Equatable, Sendable {
  var name: NodeName
  var address: String
  var port: String
  var secret: String
  var version: Int
  var requiresTLS: Bool

  /// With channel binding, the server proves that it knows the password and ends this TLS session, so no authority is needed.
  /// The paths cannot exist, so libpq ignores an authority or a client certificate in the home of the user postgres.
  private static let secure: [(String, String)] = [
    ("sslmode", "require"), ("channel_binding", "require"), ("sslrootcert", "/dev/null/none"),
    ("sslcert", "/dev/null/none"),
  ]

  /// libpq's keywords. A server that has lost power is missed within seconds.
  var keywords: [(String, String)] {
    [
      ("host", address), ("port", port), ("user", DebianCluster.role), ("gssencmode", "disable"),
      ("keepalives_idle", "2"), ("keepalives_interval", "1"), ("keepalives_count", "3"), ("tcp_user_timeout", "5000"),
    ] + (requiresTLS ? Self.secure : [])
  }

  var ordinaryKeywords: [(String, String)] { keywords + [("password", secret)] + Connection.session(version: version) }

  /// WAL senders have slots of their own, so this works while applications hold every ordinary connection.
  func connect() throws(HookEnd) -> Connection {
    let (ordinary, began) = (ordinaryKeywords, Clock.monotonic)
    do throws(HookEnd) { return try Connection(ordinary + [("replication", "database")]) } catch {
      guard Clock.monotonic < began + .milliseconds(500), let other = try? Connection(ordinary) else { throw error }
      return other
    }
  }

  /// Nil unless `remote` is a WAL sender. A new session inherits the time of the postmaster's last reload.
  func loginConditions(_ remote: Connection, _ state: ServerState) throws(HookEnd) -> ReceiverLogins.Conditions? {
    guard remote.isReplication else { return nil }
    let row: [String] = try remote.row("select extract(epoch from pg_conf_load_time()), inet_client_addr()")
    return ReceiverLogins.Conditions(
      serverStart: state.start, configurationLoad: row[0], clientAddress: row[1], requiresTLS: requiresTLS)
  }

  /// Signs in as a WAL receiver would.
  func testReplication() throws(HookEnd) {
    let receiver = [("password", secret), ("replication", "true"), ("options", Connection.serverKeepalives)]
    try Connection(keywords + receiver).ask("IDENTIFY_SYSTEM")
  }
}

/// A server by its own account.
struct ServerState: Sendable {
  var isLeader: Bool
  var identity: String
  var marks: Marks
  /// A follower's: the greater of received and replayed.
  var end: UInt64
  /// Tells this server process from the next one.
  var start: String

  static let startQuestion = "extract(epoch from pg_postmaster_start_time())"
  private static let question = """
    select pg_is_in_recovery(), (select system_identifier from pg_control_system()),
      pg_wal_lsn_diff(case when pg_is_in_recovery()
        then greatest(pg_last_wal_receive_lsn(), pg_last_wal_replay_lsn()) else pg_current_wal_flush_lsn() end, '0/0'),
      \(Marks.question), \(startQuestion)
    """

  init(_ connection: Connection) throws(HookEnd) {
    let row = try connection.row(Self.question)
    isLeader = row[0] == "f"
    identity = row[1]
    end = UInt64(row[2]) ?? 0
    marks = Marks(comment: row[3], ofRole: row[4])
    start = row[5]
  }

  /// By its marks alone.
  var history: History { marks.history(identity, switches: [], end: end, applied: end) }
}
