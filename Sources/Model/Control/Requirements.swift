// What a node needs before it may hold a VIP: named in the configuration, judged by the agent, honoured by the elector,
// which only hears whether all of it is there.

package import Primitives

/// A program that is run again and again; exit status 0 is good.
package struct ScriptCheck: Codable, Hashable, Sendable {
  package var path: String
  package var arguments: [String] = []
  /// Set if the program asks systemd about this unit.
  package private(set) var unit: String?
  /// From start to start; a run that takes longer delays the next.
  package var every = TimeSpan.seconds(2)
  /// A run that takes longer is ended, with all that it started, and counts as failed.
  package var timeout = TimeSpan.seconds(1)
  /// How many results in a row change the judgement; the very first result is believed at once.
  package var rise = 2
  package var fall = 3

  package init(path: String) { self.path = path }

  /// A quick restart moves nothing. systemd does not respond during `daemon-reload`, hence the long timeout.
  package init(unit: String) {
    path = "/usr/bin/systemctl"
    (arguments, self.unit) = (["is-active", unit], unit)
    (every, timeout, fall) = (.seconds(1), .seconds(10), 2)
  }

  package func runsSameCommand(as other: ScriptCheck) -> Bool { path == other.path && arguments == other.arguments }
}

/// A pool's check, applied to a program on this node.
package struct OwnCheck: Codable, Hashable, Sendable {
  /// Its `port` is set.
  package var settings: HealthCheckConfiguration
  /// `dns on port 53`.
  package let words: String
  /// Nil unless the file names one.
  package let address: IPAddress?
  /// Nil outside a cluster.
  package var memberAddress: IPAddress?

  package init(_ settings: HealthCheckConfiguration, words: String, address: IPAddress?) {
    (self.settings, self.words, self.address) = (settings, words, address)
  }

  package var endpoint: Endpoint {
    Endpoint(address: address ?? memberAddress ?? IPAddress(v4: 0x7f00_0001), port: settings.port ?? 0)
  }

  package func hash(into hasher: inout Hasher) { hasher.combine(words) }

  /// Only the agent runs the check, so no message has its settings, which may hold passwords.
  package func encode(to encoder: any Encoder) throws { try words.encode(to: encoder) }

  package init(from decoder: any Decoder) throws {
    self.init(HealthCheckConfiguration(kind: .none), words: try String(from: decoder), address: nil)
  }
}

package struct Requirement: Codable, Hashable, Sendable {
  package enum Kind: Codable, Hashable, Sendable {
    /// The balancer serves.
    case balancer
    /// So many servers of the pool take new clients, as this node sees them.
    case pool(String, atLeast: Int)
    /// The interface is up and has carrier.
    case interface(String)
    case script(ScriptCheck)
    indirect case check(OwnCheck)
    /// A process of that name runs.
    case process(String)
    /// There is a file of that path.
    case file(String)
    /// A program listens there, and not only on loopback.
    case port(TransportPort)
    /// A program receives there at the VIP. Until this node has the VIP, an address of the VIP's interface is enough.
    case portAtVIP(TransportPort, addresses: [IPAddress], interface: String)

    package var port: TransportPort? {
      switch self {
      case .port(let port), .portAtVIP(let port, _, _): port
      default: nil
      }
    }

    /// It has to be looked at outside of Afloat's own processes.
    package var isOutside: Bool {
      switch self {
      case .balancer, .pool: false
      case .interface, .script, .check, .process, .file, .port, .portAtVIP: true
      }
    }

    /// A failure counts within this time, unless a script hangs. The balancer's checks have their own evidence.
    package var detectionTime: TimeSpan {
      switch self {
      case .script(let check): check.every * Int64(check.fall + 1)
      case .check(let own): own.settings.every + (own.settings.fast + own.settings.timeout) * Int64(own.settings.fall)
      default: isOutside ? .seconds(2) : .zero
      }
    }

    /// `script /usr/local/bin/uplink`.
    package var words: String {
      switch self {
      case .balancer: "balancer"
      case .pool(let name, _): "pool \(name)"
      case .interface(let name): "interface \(name)"
      // Arguments may hold passwords.
      case .script(let check): check.unit.map { "unit \($0)" } ?? "script \(check.path)"
      case .check(let check): "check \(check.words)"
      case .port(let port): "port \(port)"
      case .portAtVIP(let port, _, _): "port \(port) at the VIP"
      case .process(let name): "process \(name)"
      case .file(let path): "file \(path)"
      }
    }
  }
  package var kind: Kind
  /// Without it the node gives the VIP up even if nobody else may hold it.
  package var strict: Bool

  package init(_ kind: Kind, strict: Bool = false) {
    self.kind = kind
    self.strict = strict
  }
}

extension VIPConfiguration {
  /// It requires the balancer or a pool.
  package var needsBalancer: Bool { requires.contains { !$0.kind.isOutside } }
  package var requiredPorts: [TransportPort] { requires.compactMap(\.kind.port) }
  /// The requirements that depend on no process of Afloat.
  package var outsideChecks: Checks {
    Checks(requires.indices.filter { requires[$0].kind.isOutside }.map(Checks.requirement))
  }
}

extension IPAddress {
  /// A listener that binds this address gets the clients of `address`.
  package func receives(at address: IPAddress) -> Bool {
    self == address || (isUnspecified && family == address.family)
  }
}

extension ListenerConfiguration {
  package func receives(at vip: VIPConfiguration) -> Bool {
    bind.contains { end in vip.addresses.contains { end.address.receives(at: $0.address) } }
  }
}

/// The agent's judgement of all of a VIP's requirements at this node.
package struct VIPStanding: Codable, Equatable, Sendable {
  package var vip: String
  package var eligible: Bool
  /// Something strict is missing.
  package var strict: Bool
  /// What is missing, in words; empty if nothing is.
  package var cause: String
  /// True if the node cannot announce the VIP by BGP.
  package var isUnrouted: Bool = false

  package init(vip: String, eligible: Bool, strict: Bool, cause: String) {
    self.vip = vip
    self.eligible = eligible
    self.strict = strict
    self.cause = cause
  }
}
