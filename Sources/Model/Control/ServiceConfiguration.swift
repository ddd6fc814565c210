// Stateful services with exactly one leader, as the configuration has them, and the part of them that the elector needs.

package import Primitives

/// The agent stores it for a service that outlives its entry in the file, so a new field must be optional.
package struct ServiceConfiguration: Codable, Hashable, Sendable {
  package enum Kind: String, Codable, Sendable {
    case postgresql
    /// Units of systemd that run on one node only.
    case unit
    /// The operator's own programs.
    case run
  }

  /// `run:`, absolute paths.
  package struct Programs: Codable, Hashable, Sendable {
    package var check: String
    package var promote: String
    package var demote: String
    package var follow: String?
    package var sync: String?
    package var rebuild: String?

    package init(
      check: String, promote: String, demote: String, follow: String? = nil, sync: String? = nil, rebuild: String? = nil
    ) {
      self.check = check
      self.promote = promote
      self.demote = demote
      self.follow = follow
      self.sync = sync
      self.rebuild = rebuild
    }

    /// Those that there are, by their keys.
    package var all: [(name: String, path: String)] {
      [
        ("check", check), ("promote", promote), ("demote", demote), ("follow", follow), ("sync", sync),
        ("rebuild", rebuild),
      ]
      .compactMap { name, path in path.map { (name, $0) } }
    }
  }

  package static let limit = 32
  /// A planned stop kills the units after this time, whatever their own timeouts.
  package static let longestStop = TimeSpan.seconds(3600)

  package var name: String
  package var kind: Kind
  /// Of `kind: run`.
  package var programs: Programs?
  /// Of `kind: unit`: in the order in which they are started.
  package var units: [String]
  /// The VIP that follows the leader.
  package var vip: String?
  /// Open to clients on the leader only, and to members on replicas too.
  package var ports: [UInt16]
  package var lease: TimeSpan
  /// False: only the node that led last leads by itself.
  package var isAutomatic: Bool
  package var prefer: [NodeName]?
  package var failback = Failback.never
  /// Of `kind: postgresql`: `15/main`.
  package var cluster: String
  /// How many copies besides the leader's have each write before it is acknowledged; nil: half of the databases.
  package var synchronous: Int?
  package var postgresql = DatabaseOptions()
  /// Every member responds to Patroni's health checks at this port.
  package var healthPort: UInt16?
  /// A replica's ports are open to clients too.
  package var openReplicas: Bool = false
  /// Between two looks at the service.
  package var every: TimeSpan
  /// Of a hook, but for `demote` and `rebuild`.
  package var timeout: TimeSpan
  package var demoteTimeout: TimeSpan

  package init(
    name: String, kind: Kind, programs: Programs? = nil, units: [String] = [], vip: String? = nil,
    ports: [UInt16] = [], lease: TimeSpan = .milliseconds(120), isAutomatic: Bool = true, prefer: [NodeName]? = nil,
    cluster: String = "15/main", synchronous: Int? = nil, every: TimeSpan = .seconds(1),
    timeout: TimeSpan = .seconds(10), demoteTimeout: TimeSpan = .seconds(5)
  ) {
    self.name = name
    self.kind = kind
    self.programs = programs
    self.units = units
    self.vip = vip
    self.ports = ports
    self.lease = lease
    self.isAutomatic = isAutomatic
    self.prefer = prefer
    self.cluster = cluster
    self.synchronous = synchronous
    self.every = every
    self.timeout = timeout
    self.demoteTimeout = demoteTimeout
  }
}

/// A service as the elector knows it: it has a lease, and maybe a VIP and ports that follow the leader.
package struct LeasedService: Codable, Hashable, Sendable {
  package var name: String
  package var lease: TimeSpan
  package var prefer: [NodeName]?
  package var vip: String?
  package var ports: [UInt16]

  package init(_ service: ServiceConfiguration) {
    name = service.name
    lease = service.lease
    prefer = service.prefer
    vip = service.vip
    ports = service.ports
  }

  /// Its slot in the kernel gate is called so, beside those of VIPs: their names have no space.
  package var slotName: String { Self.slotName(of: name) }
  package static func slotName(of service: String) -> String { "service \(service)" }
}
