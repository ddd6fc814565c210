// The agent's instructions to a hook, in its environment, and the ways in which a hook ends.

internal import Kernel
package import Primitives
package import Services

/// Ends a hook: its exit status, and what an operator should know and do.
package struct HookEnd: Error {
  package var status: Int32
  package var reason: String
  /// Of a statement that the server refused.
  var sqlState: String?

  var isPassing: Bool { status == 1 }
  var needsRebuild: Bool { status == 3 }
  var isLockTimeout: Bool { sqlState == "55P03" }

  /// It may work in a moment.
  package static func tryAgain(_ reason: String) -> HookEnd { HookEnd(status: 1, reason: reason) }
  /// The copy here cannot follow as it is.
  static func rebuild(_ reason: String) -> HookEnd { HookEnd(status: 3, reason: reason) }
  package static func notHere(_ reason: String) -> HookEnd { HookEnd(status: 5, reason: reason) }
  package static func nowhere(_ reason: String) -> HookEnd { HookEnd(status: 6, reason: reason) }
}

/// Runs a system call, whose error may pass.
@discardableResult
func retriable<Value: ~Copyable>(_ work: () throws -> Value) throws(HookEnd) -> Value {
  do { return try work() } catch { throw .tryAgain("\(error)") }
}

/// Asks again and again. False if the condition is not true in time.
@discardableResult
func retry<Failure>(_ limit: TimeSpan, every pause: Int64, until isDone: () throws(Failure) -> Bool) throws(Failure)
  -> Bool
{
  let deadline: Instant = Clock.monotonic + limit
  while try !isDone() {
    guard Clock.monotonic < deadline else { return false }
    Threads.sleep(.milliseconds(pause))
  }
  return true
}

package struct HookTerms: Sendable {
  package var node: NodeName
  /// Addresses of the members.
  package var members: [NodeName: String] = [:]
  /// Witnesses store the role's password, but never log in.
  package var witnesses: [IPAddress] = []
  package var hasVIP: Bool = false
  /// Debian's names of the cluster: `15/main`.
  package var version = 0
  package var cluster = ""
  package var term: Term?
  /// The password of the role that replicates, the same on every member.
  package var secret: String
  /// The leader goes in order, and its followers are connected.
  package var isPlanned: Bool
  /// An operator may be at work, so nothing is reconciled.
  package var isPaused: Bool
  /// See `HookContext`.
  package var isLeading: Bool
  /// The agent says so. A hook that an operator runs by hand only assumes it.
  package var hasLease: Bool
  /// The configuration lists this member first, as it does the one on which `afloat init` ran.
  package var isFounder: Bool
  package var lossAccepted: Term?
  package var firstTerm: Term?
  package var isReinit: Bool
  package var mayDiscard: Bool
  package var isFenced: Bool
  package var transfer: String
  /// The ports behind the gate.
  package var ports: [String]
  /// `postgresql.settings` and `postgresql.hba`; nil where an operator runs a hook by hand.
  package var settings: [(name: String, value: String)]?
  package var accessRules: [String]?
  package var lastAccessRules: [String]?
  /// The members whose agents report a server that cannot have TLS yet.
  package var withoutTLS: [NodeName] = []

  package init(_ environment: [String: String]) throws(HookEnd) {
    func value(_ name: String) throws(HookEnd) -> String {
      guard let text = environment[name], !text.isEmpty else {
        throw .nowhere("\(name) is not set: this program is meant to be run by the agent")
      }
      return text
    }
    guard let node = NodeName(try value("AFLOAT_NODE")) else { throw .nowhere("AFLOAT_NODE is not a node's name") }
    self.node = node
    for member in try value("AFLOAT_MEMBERS").split(separator: ",") {
      let parts = member.split(separator: "=", maxSplits: 1).map(String.init)
      guard parts.count == 2, let name = NodeName(parts[0]), IPAddress(parts[1]) != nil else {
        throw .nowhere("AFLOAT_MEMBERS: '\(member)' is not NAME=ADDRESS")
      }
      members[name] = parts[1]
    }
    (version, cluster) = try Self.cluster(named: value("AFLOAT_CLUSTER"))
    secret = try value("AFLOAT_SECRET")
    guard secret.utf8.count >= 16, secret.utf8.allSatisfy({ ($0 >= 48 && $0 < 58) || ($0 >= 97 && $0 < 123) }) else {
      throw .nowhere("AFLOAT_SECRET must have at least 16 characters from a–z and 0–9")
    }
    term = environment["AFLOAT_TERM"].flatMap { Term($0) }
    isPlanned = environment["AFLOAT_PLANNED"] == "yes"
    isPaused = environment["AFLOAT_PAUSED"] == "yes"
    isLeading = environment["AFLOAT_LEADING"] != "no"
    hasLease = environment["AFLOAT_LEADING"] == "yes"
    isFounder = environment["AFLOAT_FOUNDER"] == node.text
    lossAccepted = environment["AFLOAT_LOSS_ACCEPTED"].flatMap { Term($0) }
    firstTerm = environment["AFLOAT_FIRST_TERM"].flatMap { Term($0) }
    isReinit = environment["AFLOAT_REINIT"] == "yes"
    mayDiscard = environment["AFLOAT_DISCARD"] == "yes"
    isFenced = environment["AFLOAT_FENCED"] == "yes"
    transfer = environment["AFLOAT_TRANSFER"] ?? ""
    ports = (environment["AFLOAT_PORTS"] ?? "").split(separator: ",").map(String.init)
    witnesses = (environment["AFLOAT_WITNESSES"] ?? "").split(separator: ",").compactMap { IPAddress(String($0)) }
    hasVIP = environment["AFLOAT_VIP"] ?? "" != ""
    withoutTLS = (environment["AFLOAT_WITHOUT_TLS"] ?? "").split(separator: ",").compactMap { NodeName(String($0)) }
    accessRules = environment["AFLOAT_HBA"]?.split(separator: "\n").map(String.init)
    lastAccessRules = environment["AFLOAT_HBA_LAST"]?.split(separator: "\n").map(String.init)
    settings = environment["AFLOAT_SETTINGS"]?.split(separator: "\n").map { line in
      (String(line.prefix { $0 != "=" }), String(line.drop { $0 != "=" }.dropFirst()))
    }
  }

  package static func cluster(named text: String) throws(HookEnd) -> (version: Int, name: String) {
    let names = text.split(separator: "/").map(String.init)
    guard names.count == 2, let major = UInt8(names[0]), NodeName.isValid(names[1]) else {
      throw .nowhere(
        "'\(text)' is not a PostgreSQL cluster name (use VERSION/NAME, such as 15/main; see pg_lsclusters)")
    }
    return (Int(major), names[1])
  }
}
