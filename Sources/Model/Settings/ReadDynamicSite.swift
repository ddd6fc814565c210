// `sites: {home: dynamic}` and `dns.dynamic` – a site whose address the other sites learn.

import Control
import Primitives

extension Reader {
  /// Needs the names.
  func dynamicSite(_ fields: Fields, sites: Field, _ dns: inout DNSConfiguration, _ configuration: Configuration) {
    var dynamic = fields["dynamic"].flatMap { dynamicKeys($0) } ?? .init()
    guard let site = dns.dynamicSite else {
      guard let field = fields["dynamic"] else { return }
      return add(
        field.keyPosition, "dns.dynamic has no effect without a dynamic site",
        "write `dynamic` instead of one site's address under `sites`, or remove dns.dynamic")
    }
    if dns.sites.count == 1 {
      loneDynamicSite(fields, sites: sites, &dns, dynamic)
    } else if fields["update"] == nil, dns.port == nil {
      add(
        sites.position, "site \(site) is dynamic, but nothing tells the DNS host its address",
        "add dns.update, or remove `port: none` and delegate the DNS zone to two sites with fixed addresses")
    } else if fields["update"] == nil, dns.fixedSites.count < 2 {
      let only = dns.fixedSites[0].name
      add(
        sites.position,
        "the dynamic site \(site) cannot be a name server, so the DNS zone would stop resolving when \(only) fails",
        "add dns.update to keep the names at a DNS host, or add a second site with a fixed address")
    }
    if dns.whenSplit == .majority, let field = fields["when_split"] {
      add(
        field.position, "\(field.path): majority needs fixed addresses, but site \(site) is dynamic",
        "use `when_split: serve`")
    }
    for domain in dns.names.flatMap(\.bare).prefix(1) where dns.fixedSites.count == 1 {
      remarks.append(
        "the bare domain \(domain) can point only to \(dns.fixedSites[0].name), and does not fail over to the dynamic site "
          + "\(site) (list it in dns.names instead, as \"@\")")
    }
    if let cluster = configuration.cluster, dns.site == site || cluster.spansSites {
      add(
        sites.position, "the dynamic site \(site) must be a standalone node",
        "remove `cluster`, or give the site a fixed address")
    }
    guard dns.site == site else { return }
    guard dns.sites.count > 1 else { return dns.dynamic = dynamic }
    if dynamic.lookup == nil, dns.update != nil {
      remarks.append(
        "the dynamic site \(site) takes no name over while no other site responds, because it cannot know its address then "
          + "(set dns.dynamic.lookup to a program that prints it)")
    }
    if dynamic.ports.isEmpty { dynamic.ports = listenerPorts(dns, configuration.listeners) }
    let limit = DNSConfiguration.Dynamic.maximumPortCount
    if !(1...limit).contains(dynamic.ports.count), problems.isEmpty {
      add(
        fields.position, "the dynamic site \(site) has \(dynamic.ports.count) listener ports to check",
        "list 1 to \(limit) forwarded TCP ports in dns.dynamic.ports, for instance [80, 443]")
    }
    dns.dynamic = dynamic
  }

  /// No other site finds its address or takes over, so a program does the one, and Route 53 the other.
  private func loneDynamicSite(
    _ fields: Fields, sites: Field, _ dns: inout DNSConfiguration, _ dynamic: DNSConfiguration.Dynamic
  ) {
    for place in dns.names.indices where dns.names[place].lastResort != nil { dns.names[place].updatesPrimary = true }
    guard problems.isEmpty else { return }
    let subject = "the only site, \(dns.site), is dynamic"
    if dns.update?.provider?.kind != .route53 || dns.port != nil {
      add(
        sites.position, "\(subject), which only Route 53 can fail over",
        "write `update: {route53: \(dns.zone)}` and no `port` under dns, or add a site with a fixed address")
    } else if dynamic.lookup == nil {
      add(
        sites.position, "\(subject), so no other site finds its address",
        "set dns.dynamic.lookup to a program that prints it")
    } else if !dynamic.ports.isEmpty {
      add(sites.position, "\(subject), so no other site checks its ports", "remove dns.dynamic.ports")
    } else if let name = dns.names.first(where: { $0.alias != $0.fullName }) {
      add(
        sites.position, "\(subject), so DNS name \(name.name) cannot have an `alias`",
        "list \(name.alias) itself in dns.names")
    }
  }

  private func dynamicKeys(_ field: Field) -> DNSConfiguration.Dynamic? {
    let shape = "{ports: [80, 443], lookup: /etc/afloat/public-address}"
    guard let fields = self.fields(field, Keys(["ports", "lookup"]), shape: shape) else { return nil }
    var dynamic = DNSConfiguration.Dynamic()
    dynamic.lookup = fields["lookup"].flatMap { absolutePath($0, example: "/etc/afloat/public-address") }
    guard let ports = fields["ports"], let items = list(ports, orOne: true, item: "80, 443") else { return dynamic }
    let limit = DNSConfiguration.Dynamic.maximumPortCount
    if !(1...limit).contains(items.count) {
      add(ports.position, "\(ports.path) has \(items.count) entries", "it must have from 1 to \(limit)")
    }
    dynamic.ports = Set(items.compactMap { integer($0, 1...65_535) }.map { UInt16($0) }).sorted()
    return dynamic
  }

  private func listenerPorts(_ dns: DNSConfiguration, _ listeners: [ListenerConfiguration]) -> [UInt16] {
    let serving = listeners.filter { listener in dns.names.contains { $0.isServed(by: listener) } }
    return Set(serving.flatMap { dns.door(of: $0)?.binds ?? [] }.map(\.port)).sorted()
  }
}
