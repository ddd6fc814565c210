// `sites:` and `dns:` of the file, validated: the places, and the names that fail over between them.

package import Primitives

package struct DNSConfiguration: Codable, Equatable, Sendable {
  /// A configuration with more is refused.
  package static let maximumSiteCount = 4
  package static let maximumNameCount = 256
  /// The value of `dns.site` on the third voter. No site may have this name.
  package static let witnessName = "witness"
  /// HTTP listeners answer this path, and `/NAME` below it, for the health checks of DNS hosts.
  package static let healthPath = "/.well-known/afloat/health"

  package enum WhenSplit: String, Codable, Sendable { case serve, majority }

  package enum Failover: String, Codable, Sendable { case automatic, manual }

  package struct Site: Codable, Equatable, Sendable {
    package var name: String
    /// Clients get all of them. The link uses the first. The dynamic site has none until its address is learned.
    package var addresses: [IPAddress]

    package init(name: String, addresses: [IPAddress]) {
      self.name = name
      self.addresses = addresses
    }
  }

  /// The value of a name: addresses, or a CNAME.
  package enum Target: Codable, Equatable, Sendable, CustomStringConvertible {
    case addresses([IPAddress])
    case host(String)

    package var description: String { words.joined(separator: ", ") }
    package var host: String? { if case .host(let name) = self { name } else { nil } }
    package var words: [String] {
      switch self {
      case .addresses(let addresses): addresses.map(\.description)
      case .host(let name): [name]
      }
    }
  }

  /// A page that a DNS host's health check requests.
  package struct CheckURL: Codable, Equatable, Sendable {
    package static let maximumPathLength = 255

    package var isSecure: Bool
    /// A host name or an address.
    package var host: String
    package var port: UInt16?
    package var path: String

    package init(isSecure: Bool, host: String, port: UInt16?, path: String) {
      (self.isSecure, self.host, self.port, self.path) = (isSecure, host, port, path)
    }
  }

  package struct Name: Codable, Equatable, Sendable {
    /// As the file has it, in lower case: `www`, `api.eu`, or `@` for the zone itself.
    package var name: String
    /// With the zone, without a final dot.
    package var fullName: String
    /// The name that clients use. It is a CNAME of `fullName` unless the two are equal.
    package var alias: String
    /// All sites, the best first.
    package var prefer: [String] = []
    package var requires: [Requirement] = []
    /// The pools that serve its clients: the required ones, or for an exclusive name without any, all.
    package var pools: [String] = []
    /// For an exclusive name: the full name of an earlier name that has the same pools.
    package var leader: String?
    package var ttl = TimeSpan.seconds(30)
    package var failback = Failback.after(.seconds(600))
    package var failover = Failover.automatic
    package var lastResort: Target?
    /// These domains redirect to `alias`.
    package var bare: [String] = []
    /// The name points at the site of this service's last leader, whatever the sites elect.
    package var follows: String?
    /// Only without sites: the usual answer, and the page that shows its health.
    package var primary: Target?
    package var healthCheck: CheckURL?
    /// `update` changes only the address of the name's primary failover record, and of its health check.
    package var updatesPrimary: Bool = false

    package init(name: String, fullName: String, alias: String) {
      self.name = name
      self.fullName = fullName
      self.alias = alias
    }
  }

  /// A way to another site for the clients that one listener sends to one pool.
  package struct Detour: Codable, Equatable, Sendable {
    package var listener: String
    package var pool: String
    package var site: String
    /// A pool of the configuration whose one server is that site.
    package var via: String

    package init(listener: String, pool: String, site: String, via: String) {
      self.listener = listener
      self.pool = pool
      self.site = site
      self.via = via
    }
  }

  /// Another name server gets the answers: by RFC 2136 with `server` and `keyFile`, or else through `provider`.
  package struct Update: Codable, Equatable, Sendable {
    package var server: Endpoint?
    /// The first of `zones`.
    package var zone: String
    package var furtherZones: [String] = []
    package var keyFile: String?
    package var provider: DNSProvider?

    package init(server: Endpoint, zone: String, keyFile: String) {
      self.server = server
      self.zone = zone
      self.keyFile = keyFile
    }

    package init(_ provider: DNSProvider) { (self.provider, zone) = (provider, provider.zones[0]) }

    /// The DNS zones that hold the names.
    package var zones: [String] { provider?.zones ?? [zone] + furtherZones }
    package var zoneWords: String { zones.count == 1 ? zone : "\(zone) (and \(zones.count - 1) more)" }
    package var title: String { provider?.kind.title ?? server?.description ?? "" }

    /// The innermost DNS zone that contains the full name.
    package func zone(of name: String) -> String? {
      zones.filter { name.hasSuffix($0) && ".\(name)".hasSuffix(".\($0)") }.max { $0.count < $1.count }
    }
  }

  /// This site, or `witnessName`.
  package var site: String
  /// In lower case, without a final dot.
  package var zone: String
  package var sites: [Site]
  /// The site whose address changes.
  package var dynamicSite: String?
  /// Nil except at that site.
  package var dynamic: Dynamic?
  package var whenSplit = WhenSplit.serve
  package var witness: IPAddress?
  package var deadAfter = TimeSpan.seconds(1)
  /// This site's addresses as its machines have them. They differ from those in `sites` behind NAT.
  package var localAddresses: [IPAddress] = []
  /// In a cluster, the holder of this VIP speaks for the site.
  package var vip: String?
  /// True if the sites are the members of one cluster. Each member then acts on the link like a standalone node.
  package var isOneCluster: Bool = false
  /// Nil: Afloat answers no questions itself.
  package var port: UInt16? = 53
  package var linkPort: UInt16 = 7078
  /// Answers over UDP per second and network of sources; nil: no limit.
  package var rateLimit: Int? = 1_000
  package var names: [Name] = []
  package var detours: [Detour] = []
  package var update: Update?

  package init(site: String, zone: String, sites: [Site]) {
    self.site = site
    self.zone = zone
    self.sites = sites
  }

  package var isWitness: Bool { site == Self.witnessName }

  /// The DNS host switches between the two targets of each name. A dynamic site only tells it its address.
  package var failsOverAtHost: Bool { sites.count <= 1 && port == nil && (update == nil || dynamicSite != nil) }

  /// The usual answer if `failsOverAtHost`.
  package func primary(of name: Name) -> Target { name.primary ?? .addresses(sites.flatMap(\.addresses)) }

  /// The name's pools serve only at its active site.
  package func isExclusive(_ name: Name) -> Bool { whenSplit == .majority || name.failover == .manual }

  /// The name server's addresses on this machine.
  package var endpoints: [Endpoint] {
    guard let port, !isWitness, site != dynamicSite else { return [] }
    return localAddresses.map { Endpoint(address: $0, port: port) }
  }

  /// The host name of a site in the zone's NS records.
  package func nameServer(of site: String) -> String { "ns-\(site).\(zone)" }

  /// Nil while the answer is not decided.
  package func target(of answer: NameOrder.Answer, for name: Name) -> Target? {
    switch answer {
    case .site(let site): sites.first { $0.name == site && !$0.addresses.isEmpty }.map { .addresses($0.addresses) }
    case .lastResort: name.lastResort
    case .waiting, .unknown: nil
    }
  }
}
