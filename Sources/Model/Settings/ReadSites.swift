// `sites:` and `dns:` – the places, and the link between them. The names are read in ReadSiteNames.swift.

import Control
import Primitives

extension Reader {
  private static let maximumSiteAddresses = 4
  static let dnsKeys = Keys([
    "site", "zone", "key", "when_split", "witness", "dead_after", "address", "port", "link_port", "rate_limit", "names",
    "update", "dynamic",
  ])
  private static let sitesShape = "sites: {berlin: 203.0.113.10, helsinki: 198.51.100.10}"

  /// Needs the cluster, the VIPs, the listeners and the pools.
  func sitesAndDNS(_ top: Fields, _ configuration: inout Configuration, _ references: References) {
    guard let field = top["dns"], let sitesField = top["sites"] else {
      if let field = top["dns"] {
        let names = field.value.pairs.filter { $0.key == "names" }.flatMap(\.value.pairs)
        if names.flatMap(\.value.pairs).contains(where: { $0.key == "primary" }) {
          return configuration.hostedNames = hostedNames(field)
        }
        add(
          field.keyPosition, "`dns` needs a `sites` section",
          "for instance \(Self.sitesShape); without any server, give each name a `primary`")
      }
      if let field = top["sites"] {
        add(field.keyPosition, "`sites` needs a `dns` section", "add one with `zone`, `key` and `names`")
      }
      return
    }
    let sites = self.sites(sitesField)
    guard let fields = self.fields(field, Self.dnsKeys, shape: "it needs `zone`, `key` and `names`") else { return }
    let zone = required(fields, "zone", "the delegated DNS zone, for instance ha.example.com") {
      domain($0, example: "ha.example.com")
    }
    let making = "make one with `afloat keygen > sites.key` and write `key: file:sites.key`"
    configuration.siteKeyFiles = required(fields, "key", making) { keyFiles($0, example: "file:sites.key") } ?? []
    guard let sites, let zone, let site = ownSite(fields, sites, configuration.cluster, references) else { return }
    var dns = DNSConfiguration(site: site, zone: zone, sites: sites)
    dns.dynamicSite = sites.first { $0.addresses.isEmpty }?.name
    if let long = sites.first(where: { !HostName.isValid(dns.nameServer(of: $0.name)) }) {
      add(
        field.position,
        "dns.zone is too long: the name server's host name \(dns.nameServer(of: long.name).abbreviated) "
          + "would exceed 253 characters")
    }
    voting(fields, &dns)
    dns.update = fields["update"].flatMap { update($0, zone: zone) }
    ports(fields, &dns, configuration.listeners)
    place(fields, &dns, configuration)
    if let warning = dns.delegationWarning { remarks.append(warning) }
    if configuration.cluster?.adopt != nil {
      add(
        field.keyPosition, "dns cannot be used while cluster.adopt is set",
        "finish the adoption from keepalived first; then remove cluster.adopt and add dns")
    }
    if !dns.isWitness {
      // Clients get the site's IPv6 addresses, so `*` has to mean them too.
      if dns.localAddresses.contains(where: { $0.family == .v6 }) { addIPv6(to: &configuration.listeners) }
      let binds = configuration.listeners.flatMap(\.bind)
      for address in dns.localAddresses where !binds.isEmpty && !binds.contains(where: { $0.takes(address) }) {
        remarks.append(
          address.isUnspecified
            ? "no listener binds `*` (set dns.address to the address that the router forwards to)"
            : "no listener binds \(address), but DNS sends the clients of site \(site) to that address "
              + "(add it to a listener's `bind`)")
      }
      siteNames(fields, &dns, &configuration, references)
    }
    dynamicSite(fields, sites: sitesField, &dns, configuration)
    checkSingleSite(sitesField, dns)
    configuration.dns = dns
  }

  private func sites(_ field: Field) -> [DNSConfiguration.Site]? {
    let before = problems.count
    guard let entries = named(field, "site", maximum: DNSConfiguration.maximumSiteCount, shape: Self.sitesShape) else {
      return nil
    }
    var sites: [DNSConfiguration.Site] = []
    for (name, entry) in entries {
      let isLabel = name.utf8.count <= 60 && name.last != "-" && !name.contains { $0.isUppercase || "._".contains($0) }
      if !isLabel {
        add(
          entry.keyPosition, "\"\(name)\" is not a valid site name",
          "use up to 60 lower-case letters, digits and hyphens")
      } else if name == DNSConfiguration.witnessName {
        add(entry.keyPosition, "the witness is not a site", "remove it here, and write dns.witness: ADDRESS")
      }
      if entry.text == "dynamic" {
        if sites.contains(where: { $0.addresses.isEmpty }) {
          add(
            entry.position, "\(entry.path): only one site can be dynamic",
            "for instance sites: {vps: 203.0.113.10, home: dynamic}")
        }
        sites.append(.init(name: name, addresses: []))
        continue
      }
      guard let addresses = hostAddresses(entry) else { continue }
      if let other = sites.first(where: { $0.addresses.contains(where: addresses.contains) }) {
        add(
          entry.position, "\(entry.path) shares an address with site \(other.name)", "each site needs its own address")
      } else if let first = sites.first(where: { !$0.addresses.isEmpty }),
        first.addresses[0].family != addresses[0].family
      {
        add(
          entry.position,
          "\(entry.path) begins with an \(addresses[0].family.words) address, and \(first.name) does not",
          "each site's first address is used for the link between sites, so the first addresses must be all IPv4 or all IPv6"
        )
      }
      sites.append(.init(name: name, addresses: addresses))
    }
    for family in [IPAddress.Family.v4, .v6] {
      // A dynamic site has one address, of the link's family.
      let link = Array(sites.flatMap(\.addresses).prefix(1))
      let lacking = sites.filter { !($0.addresses + link).contains { $0.family == family } }
      guard let site = lacking.first, lacking.count < sites.count else { continue }
      remarks.append(
        "site \(site.name) has no \(family.words) address, so \(family.words)-only clients cannot reach it")
    }
    if sites.isEmpty, problems.count == before {
      add(field.position, "sites lists no site", "for instance \(Self.sitesShape)")
    }
    return problems.count == before ? sites : nil
  }

  /// One address, or a short list of them.
  func hostAddresses(_ field: Field) -> [IPAddress]? {
    guard let items = list(field, orOne: true, item: "203.0.113.10, 2001:db8::10") else { return nil }
    guard (1...Self.maximumSiteAddresses).contains(items.count) else {
      add(
        field.position, "\(field.path) has \(items.count) addresses",
        "it must have from 1 to \(Self.maximumSiteAddresses)")
      return nil
    }
    let addresses = items.compactMap { address($0, "an address without prefix or port", example: "203.0.113.10") }
    if Set(addresses).count < addresses.count { add(field.position, "\(field.path) has an address twice", "keep one") }
    return addresses.count == items.count ? addresses : nil
  }

  /// In lower case, without a final dot.
  func domain(_ field: Field, example: String) -> String? {
    guard let text = self.text(field, "a domain name", example: example) else { return nil }
    guard HostName.isValid(text) else {
      let remedy = text.utf8.contains { $0 > 127 } ? "write it in punycode, as xn--…" : "for instance \(example)"
      add(field.position, "\(field.path): \"\(text.abbreviated)\" is not a domain name", remedy)
      return nil
    }
    return (text.hasSuffix(".") ? String(text.dropLast()) : text).lowercased()
  }

  private func ownSite(
    _ fields: Fields, _ sites: [DNSConfiguration.Site], _ cluster: Configuration.Cluster?, _ references: References
  ) -> String? {
    if let site = references.site { return site }
    let known = sites.map(\.name) + (fields["witness"] == nil ? [] : [DNSConfiguration.witnessName])
    let choices = "write site: \(known.joined(separator: " or "))"
    guard let field = fields["site"] else {
      if known.count == 1 { return known[0] }
      if let cluster, known.contains(cluster.name) { return cluster.name }
      if references.hasCluster, cluster == nil { return nil }
      let why =
        cluster.map { ", since cluster.name \"\($0.name)\" is not one of the sites" }
        ?? ", the name of the site that this node belongs to"
      add(fields.position, "dns needs \"site\"\(why)", choices)
      return nil
    }
    guard let site = name(field, "site") else { return nil }
    if known.contains(site) { return site }
    let remedy =
      site == DNSConfiguration.witnessName
      ? "to run the witness here, set `dns.witness` to the same value as in the sites' configuration files" : choices
    add(field.position, "\(field.path): \"\(site)\" is not one of the sites", remedy)
    return nil
  }

  private func voting(_ fields: Fields, _ dns: inout DNSConfiguration) {
    dns.whenSplit = choice(fields["when_split"], ["serve": .serve, "majority": .majority]) ?? .serve
    dns.witness = address(fields["witness"], "an address without a port", example: "192.0.2.30")
    let longest = TimeSpan.seconds(dns.whenSplit == .majority ? 4 : 60)
    dns.deadAfter = duration(fields["dead_after"], .milliseconds(500)...longest, example: "1s") ?? dns.deadAfter
    let voters = dns.sites.count + (fields["witness"] == nil ? 0 : 1)
    if dns.whenSplit == .majority, voters != 3, let field = fields["when_split"] {
      add(
        field.position, "\(field.path): majority needs three voters, and there are \(voters)",
        "use three sites, or two sites and a witness at a third location, set in `dns.witness`")
    }
    guard let field = fields["witness"], let witness = dns.witness else { return }
    if dns.whenSplit == .serve {
      add(
        field.keyPosition, "dns.witness has no effect with `when_split: serve`",
        "set `when_split: majority`, or remove `witness`")
    } else if let site = dns.sites.first(where: { $0.addresses.contains(witness) }) {
      add(field.position, "\(field.path) is an address of site \(site.name)", "run the witness at a third location")
    } else if witness.family != dns.linkFamily {
      add(
        field.position, "\(field.path) is \(witness.family.words), but the first address of each site is not",
        "use the same IP version for the witness and the sites")
    }
  }

  private func ports(_ fields: Fields, _ dns: inout DNSConfiguration, _ listeners: [ListenerConfiguration]) {
    if fields["port"].map({ $0.word == "none" }) ?? (fields["update"] != nil || dns.sites.count == 1) {
      dns.port = nil
    } else if let port = integer(fields["port"], 1...65_535) {
      dns.port = UInt16(port)
    }
    if let port = integer(fields["link_port"], 1...65_535) { dns.linkPort = UInt16(port) }
    if dns.linkPort == dns.port, let field = fields["link_port"] ?? fields["port"] {
      add(field.position, "dns.port and dns.link_port are both \(dns.linkPort)", "change one of them")
    }
    if let field = fields["rate_limit"] { dns.rateLimit = field.word == "none" ? nil : integer(field, 1...1_000_000) }
  }

  /// Finds this site's addresses on its machines, and the VIP whose holder speaks for it.
  private func place(_ fields: Fields, _ dns: inout DNSConfiguration, _ configuration: Configuration) {
    var outside = dns.sites.first { $0.name == dns.site }?.addresses ?? dns.witness.map { [$0] } ?? []
    // The machine's own address may change too, so it listens on all.
    if dns.site == dns.dynamicSite { outside = [dns.linkFamily == .v4 ? .anyV4 : .anyV6] }
    dns.localAddresses = fields["address"].map { hostAddresses($0) ?? [] } ?? outside
    guard let first = dns.localAddresses.first else { return }
    let position = fields["address"]?.position ?? fields.position
    if let family = outside.first?.family, family != first.family {
      add(position, "dns.address must begin with an \(family.words) address, because the entries under `sites` do")
    }
    for endpoint in dns.endpoints {
      let rival = configuration.listeners.first {
        $0.bind.contains { $0.port == endpoint.port && $0.takes(endpoint.address) }
      }
      guard let rival else { continue }
      add(position, "dns and listener \(rival.name) both listen on \(endpoint)", "bind the listener to another address")
    }
    guard let cluster = configuration.cluster, !cluster.spansSites, dns.site != dns.dynamicSite else { return }
    let vip = configuration.vips.first { $0.addresses.contains { $0.address == first } }
    dns.vip = vip?.name
    if vip == nil, problems.isEmpty {
      add(
        position, "\(first), the address of \(dns.site), is not a VIP of this cluster",
        "add it under vips; behind NAT, set dns.address to the VIP's address")
    }
    let takeover = max(cluster.heartbeat * Int64(cluster.deadAfter), (vip?.lease ?? .zero) * 5 / 4)
    if cluster.members.count > 1, takeover * 2 > dns.deadAfter {
      remarks.append(
        "a VIP takes up to \(Quantities.text(takeover)) to move, so a failure of its holder may move DNS names to another site "
          + "(raise dns.dead_after to at least \(Quantities.text(takeover * 2)))")
    }
    if let vip, vip.servers != .leaseHolder, dns.whenSplit == .majority, cluster.members.count > 1 {
      remarks.append(
        "dns.when_split is majority, but a partition can give VIP \(vip.name) two holders, and this site would then vote twice "
          + "(add `quorum: majority` to the VIP)")
    }
  }
}

extension DNSConfiguration {
  /// A dynamic site that is the only one has IPv4.
  fileprivate var linkFamily: IPAddress.Family { fixedSites.first?.addresses[0].family ?? .v4 }
}

extension Endpoint {
  /// A listener that binds this gets the clients of `other`.
  func takes(_ other: IPAddress) -> Bool { address == other || address.isUnspecified && address.family == other.family }
}
