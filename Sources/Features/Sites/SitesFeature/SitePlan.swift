// The configuration of sites for one node, with its keys, and translated for the pure rules.

internal import Control
internal import Cryptography
internal import DNSClient
internal import Primitives
internal import Settings
internal import Sites

struct SitePlan: Sendable {
  let node: NodeName
  /// `DynamicLink` enters the address of a dynamic site here and in `peers`.
  var dns: DNSConfiguration
  let terms: SiteTerms
  /// Empty for a lone server.
  let members: [NodeName: IPAddress]
  /// The members that may hold the site's address.
  let voters: [NodeName]
  /// The link addresses of the other sites and of the witness.
  var peers: [SiteID: Endpoint]
  let listeners: [ListenerConfiguration]
  let pools: [PoolConfiguration]
  /// The full names that have an HTTP listener.
  let webNames: Set<String>
  /// These two spare each name a search through all pools and routes.
  let poolPlaces: [String: Int]
  let poolsOfRoutes: [String: [String]]
  /// The lack of one of these moves the site's VIP to another member.
  let movesVIP: Set<Requirement.Kind>
  private let names: [SiteID: String]
  /// The first signs, and all are accepted.
  private let keys: [AuthenticationKey]

  /// Nil without `dns`.
  init?(_ loaded: LoadedConfiguration, node: NodeName) {
    let configuration = loaded.configuration
    guard let dns = configuration.dns else { return nil }
    self.node = node
    self.dns = dns
    (listeners, pools) = (configuration.listeners, configuration.pools)
    webNames = dns.webNames(among: configuration.listeners)
    poolPlaces = Dictionary(configuration.pools.enumerated().map { ($1.name, $0) }) { first, _ in first }
    poolsOfRoutes = Dictionary(
      configuration.listeners.flatMap(\.sharesByRoute).map { ($0.key, $0.value.pools) }, uniquingKeysWith: +)
    let cluster = dns.isOneCluster ? nil : configuration.cluster
    members = Dictionary(uniqueKeysWithValues: (cluster?.members ?? []).map { ($0.name, $0.address) })
    voters = cluster?.leaders ?? []
    movesVIP = Set(configuration.vips.filter { $0.name == dns.vip }.flatMap(\.requires).map(\.kind))
    keys = loaded.siteKeys.map { AuthenticationKey(bytes: KeyDerivation.derive(.sites, from: $0, byteCount: 32)) }
    let places: [(String, IPAddress?)] =
      dns.sites.map { ($0.name, $0.addresses.first) } + (dns.witness.map { [(DNSConfiguration.witnessName, $0)] } ?? [])
    let others = places.filter { $0.0 != dns.site }
    names = Dictionary(places.map { (SiteID($0.0), $0.0) }) { first, _ in first }
    peers = Dictionary(
      others.compactMap { name, address in address.map { (SiteID(name), Endpoint(address: $0, port: dns.linkPort)) } }
    ) { first, _ in first }
    var terms = SiteTerms(
      own: SiteID(dns.site), others: others.map { SiteID($0.0) }, needsMajority: dns.whenSplit == .majority,
      deadAfter: dns.deadAfter,
      names: dns.names.map {
        .init(id: NameID($0.fullName), prefer: $0.prefer.map(SiteID.init), failback: $0.failbackTime)
      })
    for (place, name) in dns.names.enumerated() {
      terms.names[place].leader = name.leader.map(NameID.init)
      terms.names[place].pools = PoolHashes(name.pools)
      terms.names[place].isManual = name.failover == .manual
    }
    terms.digest = Self.digest(dns)
    self.terms = terms
  }

  /// Covers the settings that shape answers. Requirements may differ between sites, and the witness has no names.
  private static func digest(_ dns: DNSConfiguration) -> UInt64 {
    func hash(_ lines: [String]) -> UInt64 { StableHash.hash(lines.sorted().joined(separator: "\n")) }
    let link = ["\(dns.zone) \(dns.whenSplit.rawValue) \(dns.deadAfter.milliseconds) \(dns.witness?.description ?? "")"]
    let sites = dns.sites.map { "\($0.name) \($0.addresses.map(\.description).joined(separator: " "))" }
    let names = dns.names.map { name in
      ([name.name, "\(name.ttl.milliseconds)", "\(name.failbackTime?.milliseconds ?? -1)"] + name.prefer
        + (name.lastResort?.words ?? []) + (name.failover == .manual ? ["manual"] : [])).joined(separator: " ")
    }
    return hash(link + sites) << 32 | (dns.isWitness ? 0 : UInt64(StableHash.fold(hash(names))))
  }

  /// These stay at their site whatever its health.
  var pinnedNames: Set<NameID> {
    Set(zip(dns.names, terms.names).filter { $0.follows != nil || $1.isManual }.map(\.1.id))
  }

  func name(of site: SiteID) -> String { names[site] ?? "an unknown site" }

  func sealed(_ bytes: [UInt8]) -> [UInt8] {
    bytes + bytes.withUnsafeBytes { keys[0].digest(of: $0).bytes.prefix(AuthenticationKey.tagByteCount) }
  }

  /// Nil unless one of the keys has signed the datagram. Nothing of it is parsed before.
  func opened(_ datagram: UnsafeBufferPointer<UInt8>) -> ArraySlice<UInt8>? {
    let length = datagram.count - AuthenticationKey.tagByteCount
    let whole = UnsafeRawBufferPointer(datagram)
    guard length > 0,
      keys.contains(where: { $0.verify(.init(rebasing: whole[length...]), of: .init(rebasing: whole[..<length])) })
    else { return nil }
    return Array(datagram).prefix(length)
  }
}

extension DNSConfiguration.Name {
  /// Nil: never.
  var failbackTime: TimeSpan? {
    switch failback {
    case .never: nil
    case .atOnce: .zero
    case .after(let span): span
    }
  }
}
