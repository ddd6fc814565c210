// `sites:` and `dns:` of the file, validated: the places, and the names that fail over between them.

package import Primitives

package struct DNSConfiguration: Codable, Equatable, Sendable {
  /// These two limits keep a site's report in one datagram.
  package static let maximumSiteCount = 4
  package static let maximumNameCount = 32
  /// The value of `dns.site` on the third voter. No site may have this name.
  package static let witnessName = "witness"
  /// HTTP listeners answer this path, and `/NAME` below it, for the health checks of DNS hosts.
  package static let healthPath = "/.well-known/afloat/health"

  package enum WhenSplit: String, Codable, Sendable { case serve, majority }

  package struct Site: Codable, Equatable, Sendable {
    package var name: String
    /// Clients get all of them. The link uses the first.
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
    package var words: [String] {
      switch self {
      case .addresses(let addresses): addresses.map(\.description)
      case .host(let name): [name]
      }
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
    /// The pools that serve its clients: the required ones, or with a majority and without any, all.
    package var pools: [String] = []
    /// With a majority: the full name of an earlier name that has the same pools.
    package var leader: String?
    package var ttl = TimeSpan.seconds(30)
    package var failback = Failback.after(.seconds(600))
    package var lastResort: Target?
    /// These domains redirect to `alias`.
    package var bare: [String] = []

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

  /// Another name server gets the answers by RFC 2136.
  package struct Update: Codable, Equatable, Sendable {
    package var server: Endpoint
    /// The zone of that server which holds the names.
    package var zone: String
    package var keyFile: String

    package init(server: Endpoint, zone: String, keyFile: String) {
      self.server = server
      self.zone = zone
      self.keyFile = keyFile
    }
  }

  /// This site, or `witnessName`.
  package var site: String
  /// In lower case, without a final dot.
  package var zone: String
  package var sites: [Site]
  package var whenSplit = WhenSplit.serve
  package var witness: IPAddress?
  package var deadAfter = TimeSpan.seconds(1)
  /// This site's addresses as its machines have them. They differ from those in `sites` behind NAT.
  package var localAddresses: [IPAddress] = []
  /// In a cluster, the holder of this VIP speaks for the site.
  package var vip: String?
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

  /// The name server's addresses on this machine.
  package var endpoints: [Endpoint] {
    guard let port, !isWitness else { return [] }
    return localAddresses.map { Endpoint(address: $0, port: port) }
  }

  /// The host name of a site in the zone's NS records.
  package func nameServer(of site: String) -> String { "ns-\(site).\(zone)" }

  /// Nil while the answer is not decided.
  package func target(of answer: NameOrder.Answer, for name: Name) -> Target? {
    switch answer {
    case .site(let site): sites.first { $0.name == site }.map { .addresses($0.addresses) }
    case .lastResort: name.lastResort
    case .waiting, .unknown: nil
    }
  }
}
