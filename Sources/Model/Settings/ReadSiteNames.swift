// `dns.names` – the names that fail over, and the pools through which their clients reach another site.

import Control
import Primitives

extension Reader {
  static let nameKeys = Keys([
    "prefer", "requires", "ttl", "failover", "failback", "last_resort", "alias", "bare", "forward", "follows",
    "primary", "health_check",
  ])
  private static let nameShape = "www: {prefer: [berlin, helsinki], requires: [{pool: app}]}"
  private static let maximumBareDomains = 16

  func siteNames(
    _ fields: Fields, _ dns: inout DNSConfiguration, _ configuration: inout Configuration, _ references: References
  ) {
    guard let field = required(fields, "names", Self.nameShape, { $0 }) else { return }
    let entries = nameEntries(field)
    guard !entries.isEmpty else { return }
    var forwarded: [String: ServerTLS] = [:]
    // The aliases of the names with `forward.tls.name`.
    var named: Set<String> = []
    for (key, entry) in entries {
      guard var name = newName(key, entry, dns),
        let keys = self.fields(entry, Self.nameKeys, shape: Self.nameShape)
      else { continue }
      fill(&name, keys, dns, references)
      if dns.sites.count == 1 { refuseOtherDomain(name, entry, dns) }
      let way = forwarding(keys["forward"], alias: name.alias)
      name.pools = name.requires.compactMap { if case .pool(let pool, _) = $0.kind { pool } else { nil } }
      if keys["follows"] != nil {
        // A service's pool leads to the right member from every site, so it stays open at a standby.
        name.pools.removeAll { pool in configuration.pools.contains { $0.name == pool && $0.ofService != nil } }
      }
      follows(&name, keys, dns, configuration)
      if dns.isExclusive(name) { fence(&name, entry, dns, configuration) }
      let sharers = dns.names.filter { $0.pools.contains(where: name.pools.contains) }
      if let other = sharers.first(where: { $0.failover != name.failover }) {
        add(
          entry.keyPosition,
          "\(entry.path) shares a pool with \(other.name), but only one of them has `failover: manual`",
          "give both the same `failover`, or use a separate pool in each name's `requires`")
      }
      if let other = sharers.first(where: { (forwarded[$0.name] == nil) != (way == nil) }), problems.isEmpty {
        add(
          entry.keyPosition,
          "\(entry.path) shares a pool with \(other.name), but only one of them forwards clients to the active site",
          "give both the same `forward` setting")
      }
      dns.names.append(name)
      guard let way else { continue }
      if let other = sharers.first { noteSharedWay(name, way, with: other, forwarded[other.name], configuration) }
      forwarded[name.name] = way
      if keys["forward"]?.value.pairs.flatMap(\.value.pairs).contains(where: { $0.key == "name" }) == true {
        named.insert(name.alias)
      }
      for listener in configuration.listeners { addDetours(name, listener, way, &dns, &configuration) }
    }
    shareWays(dns, named: named, &configuration)
    refuseFencedAutomaticName(field, dns, configuration)
    checkUnfencedPools(field, dns, configuration)
    remarks += dns.doubts(in: configuration)
    if dns.names.contains(where: { !$0.bare.isEmpty }), !configuration.listeners.contains(where: { $0.mode == .http }) {
      add(
        field.keyPosition, "the domains under `bare` need an http listener to redirect them",
        "add a listener with `mode: http`, or remove `bare`")
    }
  }

  func nameEntries(_ field: Field) -> [(key: String, entry: Field)] {
    guard case .mapping(let pairs) = field.value.content, !pairs.isEmpty else {
      wrongType(field, "a map with at least one name", example: Self.nameShape)
      return []
    }
    let limit = DNSConfiguration.maximumNameCount
    if pairs.count > limit {
      add(pairs[limit].keyPosition, "\(field.path) has \(pairs.count) entries", "at most \(limit) are supported")
    }
    return pairs.prefix(limit).map {
      ($0.key, Field(path: "\(field.path).\($0.key)", keyPosition: $0.keyPosition, value: $0.value))
    }
  }

  func refuseOtherDomain(_ name: DNSConfiguration.Name, _ entry: Field, _ dns: DNSConfiguration) {
    guard name.isInOtherDomain else { return }
    add(
      entry.keyPosition, "\(entry.path) would expand to \(name.fullName)",
      "list only names in \(dns.zone), and write this one in full")
  }

  func ttl(_ field: Field?) -> TimeSpan? {
    guard let field, let ttl = duration(field, .seconds(1) ... .seconds(86_400), example: "30s") else { return nil }
    if ttl.milliseconds % 1_000 != 0 { wrongType(field, "whole seconds", example: "30s") }
    return ttl
  }

  /// Each name of a pool has its own certificate, unless `forward.tls.name` chooses one for all.
  private func shareWays(_ dns: DNSConfiguration, named: Set<String>, _ configuration: inout Configuration) {
    for detour in dns.detours {
      let aliases = dns.names.filter { $0.pools.contains(detour.pool) }.map(\.alias)
      guard aliases.count > 1, let place = configuration.pools.firstIndex(where: { $0.name == detour.via }),
        configuration.pools[place].servers[0].tls != nil, !named.contains(aliases[0])
      else { continue }
      configuration.pools[place].servers[0].tls?.sharedWay = .init(listener: detour.listener, aliases: aliases)
    }
  }

  /// Such a name would fail over to a site that refuses all its requests.
  private func refuseFencedAutomaticName(_ field: Field, _ dns: DNSConfiguration, _ configuration: Configuration) {
    let fenced = Set(dns.names.filter { $0.failover == .manual }.flatMap(\.pools))
    guard !fenced.isEmpty, fenced.isSuperset(of: configuration.listeners.flatMap(\.pools)),
      let name = dns.names.first(where: { $0.failover == .automatic && $0.follows == nil && $0.pools.isEmpty })
    else { return }
    add(
      field.keyPosition,
      "\(field.path).\(name.name) fails over automatically, but all pools belong to names with `failover: manual`",
      "give all names the same `failover`, or use a separate pool in each name's `requires`")
  }

  /// A standby serves the pools that belong to no name. That can be intended, unless a manual name is left without any clients.
  private func checkUnfencedPools(_ field: Field, _ dns: DNSConfiguration, _ configuration: Configuration) {
    let manual = dns.names.filter { $0.failover == .manual }
    guard !manual.isEmpty, dns.sites.count > 1, problems.isEmpty else { return }
    let listeners = configuration.listeners.filter { $0.bind.contains { !$0.address.isLoopback } }
    let used = Set(listeners.flatMap { $0.sharesByRoute.values.flatMap(\.pools) })
    let free = used.subtracting(dns.names.flatMap(\.pools))
    let open = configuration.pools.filter { free.contains($0.name) && $0.ofService == nil }.map(\.name)
    guard let first = open.first else { return }
    let pools = "pool \(first)" + (open.count > 1 ? " and \(open.count - 1) more" : "")
    if let name = manual.first(where: { used.isDisjoint(with: $0.pools) }) {
      add(
        field.keyPosition,
        "\(field.path).\(name.name) has `failover: manual`, but no listener sends clients to its pools, so the standby would serve them from \(pools)",
        "list the pools that serve this name in its `requires`")
    } else {
      remarks.append(
        "the standby serves \(pools) despite `failover: manual` (list each pool in the `requires` of its DNS name)")
    }
  }

  /// With a majority or manual failover, a pool serves only at the active site of its names.
  private func fence(
    _ name: inout DNSConfiguration.Name, _ entry: Field, _ dns: DNSConfiguration, _ configuration: Configuration
  ) {
    if name.pools.isEmpty { name.pools = Set(configuration.listeners.flatMap(\.pools)).sorted() }
    guard let leader = dns.names.first(where: { $0.pools.contains(where: name.pools.contains) }) else { return }
    guard leader.failover == name.failover else { return }
    name.leader = leader.fullName
    if (leader.prefer, Set(leader.requires), leader.failback) == (name.prefer, Set(name.requires), name.failback) {
      return
    }
    add(
      entry.keyPosition,
      "\(entry.path) shares a pool with \(leader.name), so the pool would be active at two sites if only one name failed over",
      "give both DNS names the same `prefer`, `requires` and `failback`, or use a separate pool in each name's `requires`"
    )
  }

  func newName(_ key: String, _ entry: Field, _ dns: DNSConfiguration) -> DNSConfiguration.Name? {
    let whole = wholeName(key.lowercased(), entry, dns)
    let label = whole ?? key.lowercased()
    let fullName = whole ?? (label == "@" ? dns.zone : "\(label).\(dns.zone)")
    let parent = dns.zone.split(separator: ".").dropFirst().joined(separator: ".")
    let isBelowParent = label != "@" && dns.update == nil && !dns.isWholeDomain && dns.sites.count > 1
    if whole == nil, [dns.zone, parent].contains(where: { $0.contains(".") && ".\(label).".contains(".\($0).") }) {
      add(
        entry.keyPosition, "\(entry.path) would expand to \(fullName)",
        "write only the part before the DNS zone, or \"@\" for the DNS zone itself")
    } else if !HostName.isValid(fullName) {
      add(
        entry.keyPosition, "\"\(key.abbreviated)\" cannot be a name in the DNS zone",
        key.hasPrefix("*")
          ? "make the wildcard a CNAME of a listed name at your DNS host" : "for instance www, api.eu or \"@\"")
    } else if dns.names.contains(where: { $0.fullName == fullName }) {
      add(entry.keyPosition, "\(entry.path) is listed twice", "keep one; names are case-insensitive")
    } else if dns.sites.contains(where: { dns.nameServer(of: $0.name) == fullName }) {
      add(entry.keyPosition, "\(fullName) is the name of a site's name server", "choose another name")
    } else {
      return .init(name: label, fullName: fullName, alias: isBelowParent ? "\(label).\(parent)" : fullName)
    }
    return nil
  }

  private func fill(
    _ name: inout DNSConfiguration.Name, _ keys: Fields, _ dns: DNSConfiguration, _ references: References
  ) {
    name.prefer = keys["prefer"].flatMap { preferredSites($0, dns) } ?? dns.sites.map(\.name)
    name.failover = choice(keys["failover"], ["automatic": .automatic, "manual": .manual]) ?? .automatic
    name.requires = requires(keys["requires"], references)
    if name.requires.isEmpty, keys["requires"] == nil, keys["follows"] == nil, name.failover == .automatic {
      remarks.append(
        "DNS name \(name.name) has no requirements, so it fails over only when a whole site is unreachable "
          + "(add `requires`)")
    }
    if let field = keys["requires"], name.requires.contains(where: \.strict) {
      add(field.position, "\(field.path): `strict` cannot be used for a DNS name", "remove it")
    }
    if let field = keys["requires"],
      name.requires.contains(where: { if case .portAtVIP = $0.kind { true } else { false } })
    {
      add(field.position, "\(field.path): `at_vip` cannot be used for a DNS name", "remove it")
    }
    name.ttl = ttl(keys["ttl"]) ?? name.ttl
    for field in Self.hostedNameKeys.compactMap({ keys[$0] }) {
      add(field.keyPosition, "\(field.path) cannot be used with `sites`", "remove it, since the sites serve the name")
    }
    if let field = keys["failback"] { name.failback = failback(field) }
    if name.failover == .manual {
      if let field = keys["failback"], name.failback != .never {
        add(field.position, "\(field.path): a name with `failover: manual` never fails back", "remove `failback`")
      }
      name.failback = .never
    }
    if let field = keys["alias"] { name.alias = domain(field, example: "www.example.com") ?? name.alias }
    name.lastResort = keys["last_resort"].flatMap { target($0, name, dns) }
    guard let field = keys["bare"], let items = list(field, orOne: true, item: "example.com") else { return }
    if items.count > Self.maximumBareDomains {
      add(
        field.position, "\(field.path) has \(items.count) entries", "at most \(Self.maximumBareDomains) are supported")
    }
    for item in items {
      guard let bare = domain(item, example: "example.com") else { continue }
      if bare == name.alias {
        add(
          item.position, "\(item.path): \(bare) would redirect to itself",
          "set `alias` to the name that it should redirect to")
      } else if name.lastResort == .host(bare) {
        add(
          item.position, "\(item.path): \(bare) is served by the sites, so it cannot also be last_resort",
          "set `last_resort` to a host outside the sites")
      } else if (dns.names.flatMap(\.bare) + name.bare).contains(bare) {
        add(item.position, "\(item.path): \(bare) is listed under `bare` more than once", "keep one")
      }
      name.bare.append(bare)
    }
  }

  private func preferredSites(_ field: Field, _ dns: DNSConfiguration) -> [String]? {
    let known = dns.sites.map(\.name)
    guard let items = list(field, orOne: true, item: known.joined(separator: ", ")) else { return nil }
    if items.isEmpty { add(field.position, "\(field.path) is empty", "list at least one site, or remove `prefer`") }
    var sites: [String] = []
    for item in items {
      guard let site = name(item, "site") else { continue }
      if !known.contains(site) {
        let nearest = Spelling.nearest(to: site, among: known).map { "did you mean \"\($0)\"?" }
        add(
          item.position, "\(field.path): \"\(site)\" is not a site",
          nearest ?? "sites are \(known.joined(separator: ", "))")
      } else if sites.contains(site) {
        add(item.position, "\(field.path): \(site) is listed twice", "keep one")
      }
      sites.append(site)
    }
    // As with VIPs, the sites that are left out come after the named ones.
    return sites + known.filter { !sites.contains($0) }
  }

  func target(
    _ field: Field, _ name: DNSConfiguration.Name, _ dns: DNSConfiguration
  ) -> DNSConfiguration.Target? {
    guard let text = field.text, IPAddress(text) == nil else { return hostAddresses(field).map { .addresses($0) } }
    guard let host = domain(field, example: "static.example.net or 192.0.2.80") else { return nil }
    if !dns.failsOverAtHost && name.fullName == dns.update?.zone(of: name.fullName)
      || name.fullName == dns.zone && dns.port != nil
    {
      add(
        field.position, "\(field.path): the apex of the DNS zone cannot be a CNAME",
        "list IP addresses instead of a host name")
    } else if host == name.alias || dns.update == nil && dns.port != nil && ".\(host)".hasSuffix(".\(dns.zone)")
      || host == name.fullName
    {
      add(
        field.position, "\(field.path): \(host) points back into this DNS zone",
        "use a host name outside this DNS zone, or IP addresses")
    }
    return .host(host)
  }

  /// Nil with `forward: no`. The value is for listeners that speak TLS.
  private func forwarding(_ field: Field?, alias: String) -> ServerTLS? {
    var tls = ServerTLS()
    tls.name = alias
    guard let field else { return tls }
    guard case .mapping = field.value.content else { return flag(field) == true ? tls : nil }
    guard let own = self.fields(field, Keys(["tls"]), shape: "yes, no or {tls: {ca: FILE}}")?["tls"] else { return tls }
    guard case .mapping = own.value.content else {
      wrongType(
        own, "a map of TLS settings (forwarding uses TLS whenever the listener does)",
        example: "{ca: /etc/afloat/ca.pem}")
      return nil
    }
    return serverTLS(own, inherited: tls)
  }

  /// Names that share a pool share its way to the other site, and that has the first name's `forward`.
  private func noteSharedWay(
    _ name: DNSConfiguration.Name, _ way: ServerTLS, with other: DNSConfiguration.Name, _ first: ServerTLS?,
    _ configuration: Configuration
  ) {
    let shared = name.pools.filter(other.pools.contains)
    let secure = configuration.listeners.count { $0.tls != nil && $0.pools.contains(where: shared.contains) }
    var expected = way
    if secure == 1 || first?.name == other.alias, way.name == name.alias { expected.name = first?.name }
    guard secure > 0, let first, expected != first else { return }
    remarks.append(
      "DNS name \(name.name) shares a pool with \(other.name), so its clients are forwarded with the TLS settings of "
        + "\(other.name) (give both names the same forward.tls, or use separate pools)")
  }

  /// The other site is expected to have the same listener on its public address.
  private func addDetours(
    _ name: DNSConfiguration.Name, _ listener: ListenerConfiguration, _ tls: ServerTLS, _ dns: inout DNSConfiguration,
    _ configuration: inout Configuration
  ) {
    guard let (local, open) = dns.door(of: listener) else { return }
    let ports = open.map(\.port).filter { listener.tls?.ports.contains($0) ?? true }
    // Without the client's certificate, the other site would serve a stranger.
    guard let port = ports.first, listener.tls?.clients == nil else { return }
    // The other site would choose its route by our name for it, and not by the client's.
    if listener.tls != nil,
      listener.routes.contains(where: \.matchesServerName)
    {
      return
    }
    for pool in configuration.pools where name.pools.contains(pool.name) && listener.pools.contains(pool.name) {
      let isShared = configuration.listeners.contains { $0.name != listener.name && $0.pools.contains(pool.name) }
      for site in dns.sites where site.name != dns.site {
        let via = "\(pool.name)@\(site.name)" + (isShared ? "@\(listener.name)" : "")
        guard !dns.detours.contains(where: { $0.via == via }), let address = dns.counterpart(of: local, at: site) else {
          continue
        }
        var server = ServerConfiguration(name: site.name, endpoint: Endpoint(address: address, port: port))
        server.tls = listener.tls == nil ? nil : tls
        var detour = PoolConfiguration(
          name: via, balance: .roundRobin, affinity: .none, servers: [server], check: .init(kind: .none))
        (detour.timeouts, detour.keepalive, detour.reuse) = (pool.timeouts, pool.keepalive, pool.reuse)
        let takesHTTP2 = listener.http2 == .yes || listener.tls != nil && listener.http2 == .tls
        if takesHTTP2 { detour.protocol = pool.protocol }
        let keepsPort = listener.tls.map { $0.redirects && listener.mode == .http || ports.count == open.count } ?? true
        if keepsPort, Set(ports).count > 1 { detour.portOffset = 0 }
        configuration.pools.append(detour)
        dns.detours.append(.init(listener: listener.name, pool: pool.name, site: site.name, via: via))
      }
    }
  }
}
