// The state of one PostgreSQL server beyond its role and position. The hooks report it, agents exchange it, and the API shows it.

package struct DatabaseDetails: Codable, Equatable, Sendable {
  package struct Slot: Codable, Equatable, Sendable {
    package var name: String
    /// physical or logical.
    package var kind: String
    package var active: Bool
    /// The oldest WAL position that the slot needs; absent if it needs none, or was invalidated.
    package var restartPosition: UInt64?

    package init(name: String, kind: String, active: Bool, restartPosition: UInt64?) {
      self.name = name
      self.kind = kind
      self.active = active
      self.restartPosition = restartPosition
    }

    package var isLogical: Bool { kind == "logical" }

    enum CodingKeys: String, CodingKey {
      case name, kind, active
      case restartPosition = "restart_position"
    }
  }

  /// The state of the role that replicates.
  package struct Access: Codable, Equatable, Sendable {
    /// The data has the password that this member uses.
    package var hasPassword: Bool
    /// The ID of the cluster's key under which that password was drawn; absent if an older release drew it.
    package var passwordKey: UInt32?
    /// The number of databases that pg_hba.conf admits; absent while a former member has a rule, a session or a slot.
    package var admittedMembers: Int?
    /// The server has been paused since release 0.3.0, and has no TLS yet.
    package var awaitsTLS: Bool?
    /// The data may have an earlier password, so pg_hba.conf rejects the role from everywhere.
    package var rejectsRole: Bool?
    /// The number of addresses whose machines have been members under this password.
    package var holderCount: Int?
    /// The serial number of the password, if one of those machines is no member any more.
    package var exposedSerial: UInt32?

    package init(hasPassword: Bool, passwordKey: UInt32?) {
      (self.hasPassword, self.passwordKey) = (hasPassword, passwordKey)
    }

    enum CodingKeys: String, CodingKey {
      case hasPassword = "has_password"
      case passwordKey = "password_key"
      case admittedMembers = "admitted_members"
      case awaitsTLS = "awaits_tls"
      case rejectsRole = "rejects_role"
      case holderCount = "holder_count"
      case exposedSerial = "exposed_serial"
    }
  }

  /// A report lists at most this many slots, logical ones first. A move keeps at most this many.
  package static let maximumSlotCount = 32
  /// Further libraries and settings are left out.
  package static let maximumNameCount = 32
  /// A machine with more extensions lists none.
  package static let maximumExtensionCount: Int = 256

  package var timeline: UInt32?
  /// Of a replica: how far it has replayed.
  package var replayedPosition: UInt64?
  /// The start of the oldest WAL segment on its disk.
  package var oldestPosition: UInt64?
  /// Settings that wait for a restart, and `program` if the program on disk is newer than the running one.
  package var pendingRestart: [String] = []
  /// Of a leader: a pending setting is lowered, and replicas can follow that only after the leader.
  package var restartsFirst = false
  package var slots: [Slot] = []
  /// Files that wait for the archive; absent without archiving.
  package var archiveBacklog: Int?
  /// Of a leader: the percentage that each new copy has reached, by member.
  package var copyProgress: [String: Int] = [:]
  /// PostgreSQL's error for each member that refuses a fresh connection.
  package var signInErrors: [String: String] = [:]
  /// The members among these whose port admits no TCP connection.
  package var closedPorts: [String]?
  /// Equal on two servers if pg_hba.conf admits the same clients from other machines.
  package var accessRulesDigest: String?
  package var access = Access(hasPassword: false, passwordKey: nil)
  /// logical or replica, by its files.
  package var walLevel: String?
  /// It offers TLS with a certificate of the operator.
  package var hasTLS: Bool?
  /// Its files set archive_command or archive_library.
  package var hasArchiveCommand: Bool?
  /// It has recovery_min_apply_delay, so it would not stream from a new leader at once.
  package var delaysReplay: Bool?
  /// shared_preload_libraries, by its files.
  package var preloadedLibraries: [String]?
  /// The extensions whose files this machine has.
  package var extensions: [String]?
  /// The names of the settings that an operator has made by ALTER SYSTEM.
  package var alteredSettings: [String]?
  /// The first reason why it would not start again.
  package var startError: String?
  /// These make the status DEGRADED.
  package var problems: [String] = []
  /// These are warnings.
  package var notes: [String] = []

  package init() {}

  enum CodingKeys: String, CodingKey {
    case timeline, slots, problems, notes, access
    case replayedPosition = "replayed_position"
    case oldestPosition = "oldest_position"
    case pendingRestart = "pending_restart"
    case restartsFirst = "restarts_first"
    case archiveBacklog = "archive_backlog"
    case copyProgress = "copy_progress"
    case signInErrors = "sign_in_errors"
    case closedPorts = "closed_ports"
    case walLevel = "wal_level"
    case hasTLS = "tls"
    case hasArchiveCommand = "archive_command"
    case delaysReplay = "delays_replay"
    case preloadedLibraries = "preloaded_libraries"
    case extensions
    case alteredSettings = "altered_settings"
    case startError = "start_error"
    case accessRulesDigest = "access_rules_digest"
  }
}

/// The keys that `afloat-postgresql check` prints besides the report of every service.
package struct DatabaseFindings: Codable, Equatable, Sendable {
  package var database: DatabaseDetails?
  /// Each becomes one event.
  package var notices: [String]?

  package init(database: DatabaseDetails?, notices: [String]) {
    self.database = database
    self.notices = notices.isEmpty ? nil : notices
  }
}
