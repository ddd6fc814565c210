// The things that one hook leaves for the next. A new connection takes ten times as long as the questions that are asked over it.

internal import Control
internal import Kernel
internal import Primitives
internal import Services

/// Measures how long a value has stayed the same.
struct Stopwatch<Value: Equatable> {
  private var last: (value: Value, since: Instant)?

  /// Nil stops the watch.
  mutating func time(of value: Value?) -> TimeSpan {
    if value != last?.value { last = value.map { ($0, Clock.monotonic) } }
    return last.map { Clock.monotonic - $0.since } ?? .zero
  }
}

final class Session {
  /// A kept connection says nothing about the postmaster, so a new one replaces it now and then.
  private static let lifetime = TimeSpan.seconds(5)
  /// A server that refuses a connection sooner is full, and does not hang.
  static let promptRefusal = TimeSpan.seconds(1)

  private var kept: (connection: Connection, postmaster: Int32, renewAt: Instant)?
  /// The password of the last hook.
  var secret: String?
  /// The data here has this password.
  var provenSecret: String?
  var access: RoleAccess.Memory = RoleAccess.Memory()
  /// Until then clients may be waiting for this node, and housekeeping waits.
  var hurriesUntil = Instant(nanoseconds: .min)
  /// The next check from then on reconciles, and renews `details`.
  var upkeepAt = Instant(nanoseconds: .min)
  var details: DatabaseDetails?
  /// The password that Afloat last gave the role, and the form in which the server stored it.
  var storedPassword: (secret: String, verifier: String)?
  /// The text of `postgresql.settings` that PostgreSQL has refused, with its error.
  var refusedSettings: (text: String, error: String)?
  /// The marks of the leader from which the replica last streamed.
  var streamedMarks: Marks?
  /// The position at which a query held the replay of a replica without a stream.
  var replayHeldAt: UInt64?
  /// A replica without a stream has received WAL behind this position, and does not replay it.
  var stuckReplay: (position: UInt64, since: Instant, hasRestarted: Bool)?
  /// The leader's stream does not get the replay past this position, even after a restart.
  var unreplayableAt: UInt64?
  var stranded: StrandedReplica = StrandedReplica()
  /// A session on the leader, whose lock keeps the other replicas from restarting until this one streams again.
  var restartTurn: Connection?
  /// A new process has accepted the settings, and is asked again then.
  var settingsCheckAt: Instant = Instant(nanoseconds: .min)
  /// Earlier probes say nothing about the replica as it is now.
  var comparedSince = Instant(nanoseconds: .min)
  /// The position of a replica's replay, while WAL waits.
  var stalledReplay: Stopwatch<UInt64> = Stopwatch()
  /// Since when the replay from the archive has stood at this position.
  var archiveReplay: (position: UInt64, since: Instant)?
  /// The `restore_command` has hung at this position.
  var archiveHungAt: UInt64?
  /// The role of a server with a full disk, while it leads or follows nobody.
  var fullDisk: Stopwatch<CopyReport.Role> = Stopwatch()
  /// Of the data directory and the tablespaces.
  var diskProbes: [DiskProbe] = []
  /// A replayed lock on a catalog kept the last check of this standby from reading its state.
  var lockedPostmaster: Int32?
  /// Since then each of these replicas has streamed from this leader, and has not admitted its probes.
  var unreachableSince: [NodeName: Instant] = [:]
  /// The newest timeline's history file, as it was while this postmaster ran.
  var historyFile: (postmaster: Int32, name: String, bytes: [UInt8])?
  /// This postmaster has switched to a new segment for these missing ones.
  var switchedFor: (postmaster: Int32?, missing: String)?
  /// The last report of a leader.
  var leaderReport: CopyReport?
  /// The oldest transaction whose commit waits for replicas.
  var waitingCommit: Stopwatch<String> = Stopwatch()
  /// Locales of databases that this machine has.
  var knownLocales: Set<String> = []
  /// The marks at the last reconciliation.
  var seenMarks: SavedMarks?
  /// A scan could not advance these saved marks, so the next one waits.
  var outdatedMarks: (marks: SavedMarks, until: Instant)?
  /// The list of synchronous replicas that Afloat has set last.
  var acknowledging: String?
  /// Since then the server has refused new sessions, while the kept one works.
  private(set) var refusal: (reason: String, since: Instant)?
  /// The term of the last hook.
  var term: Term?
  /// The replica ends at this position, and has writes from outside the service's terms that the leader lacks.
  var ownWritesAt: UInt64?
  /// The last search, for this process and this mark. `isTrusted`: all WAL since then has come from the mark's own leader.
  var forkSearch: (process: [String], mark: Stretch, search: ForkSearch, isTrusted: Bool)?
  /// The address from which the replica streamed at the last check.
  var sender: String?
  var startCount: Int = 0
  /// The next attempt waits until then.
  var failedRewind: (error: HookEnd, until: Instant)?
  /// Whether the last check was during a pause.
  var wasPaused: Bool = false
  var hasMigrated: Bool = false
  var hasEnforced: Bool = false
  private var stateFile: StateFile?
  /// The end of the WAL after a promotion, until the next hook that changes something.
  var promotedEnd: UInt64?
  var streams: CheckHook.StreamMemory = CheckHook.StreamMemory()
  let permit = StreamPermit()
  let probes = PeerProbes()
  let archiver = Archiver()
  /// The Unix time of a success of the server's archiver that has lain in the future.
  var misdatedArchiving: Int64?
  /// More notices between two checks are dropped.
  private static let maximumNoticeCount = 16
  private var notices: [String] = []

  /// The next check hands it to the agent, for its events.
  func notify(_ notice: String) {
    if notices.count < Self.maximumNoticeCount, !notices.contains(notice) { notices.append(notice) }
  }

  func takeNotices() -> [String] { exchange(&notices, with: []) }

  func stateFile(in directory: String) -> StateFile {
    if let stateFile, stateFile.directory == directory { return stateFile }
    let file: StateFile = StateFile(in: directory)
    stateFile = file
    return file
  }

  var isInHurry: Bool { Clock.monotonic < hurriesUntil }

  func disconnect() { kept = nil }

  func connection(to postmaster: Int32, open: () throws(HookEnd) -> Connection) throws(HookEnd) -> Connection {
    let now = Clock.monotonic
    if kept?.postmaster != postmaster || (try? kept?.connection.ask("select")) == nil { kept = nil }
    // A lock on a catalog holds up new sessions, whose caches are empty, and is no failure of the server.
    if let kept, now < kept.renewAt || isInHurry || Self.hasLockedCatalog(kept.connection) { return kept.connection }
    let connection: Connection
    do throws(HookEnd) {
      connection = try open()
      refusal = nil
    } catch {
      guard let old = kept.take(), Clock.monotonic < now + Self.promptRefusal || Self.hasLockedCatalog(old.connection)
      else { throw error }
      connection = old.connection
      if Clock.monotonic < now + Self.promptRefusal { refusal = (error.reason, refusal?.since ?? now) }
    }
    kept = (connection, postmaster, now + Self.lifetime)
    return connection
  }

  private static func hasLockedCatalog(_ connection: Connection) -> Bool {
    let locks = "not granted and database = 0 or relation < 16384 and mode = 'AccessExclusiveLock'"
    return (try? connection.holds("exists(select from pg_lock_status() where \(locks))")) == true
  }
}
