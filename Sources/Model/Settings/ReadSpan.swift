// `cluster.members.*.site` and `dns.names.*.follows` – one cluster across sites, and the DNS names that move with its services.

import Control
import Primitives

extension Reader {
  /// Whether any member has `site`. The defaults of `cluster` depend on it, and are read before the members.
  func namesSites(_ members: Field?) -> Bool {
    members?.value.pairs.contains { $0.value.pairs.contains { $0.key == "site" } } ?? false
  }

  func transport(_ field: Field?, spansSites: Bool) -> Transport {
    let chosen = choice(field, ["multicast": Transport.multicast, "unicast": .unicast])
    if spansSites, chosen == .multicast, let field {
      add(field.position, "\(field.path): multicast does not reach members at other sites", "remove `transport`")
    }
    return chosen ?? (spansSites ? .unicast : .multicast)
  }

  /// A leader has fewer replicas at its site than the largest site has databases. So that many acknowledgements include one
  /// from another site, and the other sites' replicas are enough to choose the next leader.
  func span(_ service: inout ServiceConfiguration, _ fields: Fields, over cluster: Configuration.Cluster) {
    if !service.isAutomatic, service.failback != .never, let field = fields["failback"] {
      add(
        field.position, "\(field.path): across sites, a service with `failover: manual` never fails back",
        "remove `failback`")
    }
    guard service.hasCopies else { return }
    let databases = cluster.members.filter { $0.role == .voter && !service.postgresql.neverPromoted.contains($0.name) }
    let largest = Dictionary(grouping: databases, by: \.site).values.map(\.count).max() ?? 0
    guard largest < databases.count else {
      return remarks.append("service \"\(service.name)\" can be led at only one site, so it fails with that site")
    }
    if service.synchronous == nil, largest > databases.count / 2 { service.synchronous = largest }
    guard let count = service.synchronous, count > 0, count < largest else { return }
    remarks.append(
      "service \"\(service.name)\" has `synchronous: \(count)`, so an acknowledged write may exist at only one site "
        + "(remove `synchronous`)")
  }

  func checkSpan(_ top: Fields, _ configuration: Configuration) {
    guard problems.isEmpty else { return }
    let members = configuration.cluster?.members ?? []
    let sites = Set(members.filter { $0.role != .witness }.compactMap(\.site)).sorted()
    for pool in configuration.pools where pool.servers.contains(where: { $0.site != nil }) {
      let position = top["pools"]?.value.pairs.first { $0.key == pool.name }?.keyPosition ?? top.position
      if let site = pool.servers.compactMap(\.site).first(where: { !sites.contains($0) }) {
        add(
          position, "pools.\(pool.name) has a server at site \"\(site)\", where the cluster has no member",
          sites.isEmpty ? "remove `site`, or give the cluster's members theirs" : "sites are \(sites.shortList)")
      } else if let site = sites.first(where: { site in !pool.servers.contains { ($0.site ?? site) == site } }) {
        add(position, "pools.\(pool.name) has no server for site \(site)", "add a server with `site: \(site)`")
      }
    }
    guard configuration.cluster?.spansSites == true else { return }
    if !configuration.vips.isEmpty, let field = top["vips"] {
      add(
        field.keyPosition, "a VIP cannot move between sites, and the members have `site`",
        "remove `vips`, and use a DNS name with `follows`, or a pool with `role: leader`")
    }
    let voters = members.filter { $0.role != .observer }
    for site in sites
    where !configuration.services.isEmpty && 2 * voters.count(where: { $0.site == site }) >= voters.count {
      remarks.append(
        "without site \(site) the voters have no majority, so no service fails over from there "
          + "(run a witness at another location)")
    }
  }

  /// Reads `sites` and `dns`. A cluster that spans sites gets them once for each site.
  func sitesAndDNSOfMembers(_ top: Fields, _ configuration: inout Configuration, _ references: References) {
    guard let cluster = configuration.cluster, cluster.spansSites, let sites = top["sites"], let dns = top["dns"],
      !sites.value.pairs.isEmpty
    else { return sitesAndDNS(top, &configuration, references) }
    checkMembers(of: sites, cluster)
    for pair in dns.value.pairs where ["site", "address", "witness", "when_split"].contains(pair.key) {
      add(
        pair.keyPosition, "dns.\(pair.key) cannot be used in a cluster that spans sites",
        "remove it; cluster.members has the sites and the witness")
    }
    let common = configuration
    var variants: [String: Configuration.SiteVariant] = [:]
    var references = references
    for site in sites.value.pairs.map(\.key).reversed() where problems.isEmpty {
      // The listeners keep the IPv6 binds that any site needs.
      (configuration.pools, references.site) = (common.pools, site)
      sitesAndDNS(top, &configuration, references)
      configuration.dns?.isOneCluster = true
      let detours = Array(configuration.pools.dropFirst(common.pools.count))
      variants[site] = configuration.dns.map { .init(dns: $0, detours: detours) }
    }
    configuration.siteVariants = variants
    var seen: Set<String> = []
    remarks.removeAll { !seen.insert($0).inserted }
  }

  /// Without a VIP, a site's address belongs to one machine. A second member could lead while that machine is down.
  private func checkMembers(of sites: Field, _ cluster: Configuration.Cluster) {
    let members = cluster.members.filter { $0.role != .witness }
    let names = sites.value.pairs.map(\.key)
    for member in members {
      guard let site = member.site, !names.contains(site) else { continue }
      add(
        sites.keyPosition, "member \(member.name) is at site \"\(site)\", which `sites` does not list",
        "sites are \(names.shortList)")
    }
    for pair in sites.value.pairs where problems.isEmpty {
      let here = members.filter { $0.site == pair.key }
      let text = Field(path: "", keyPosition: pair.keyPosition, value: pair.value).text
      if text == "dynamic" {
        add(pair.value.position, "a cluster that spans sites cannot have a dynamic site", "write a fixed address")
      } else if here.count != 1 {
        add(
          pair.keyPosition, "site \(pair.key.abbreviated) has \(here.count) members",
          "each site needs exactly one member, which has the site's addresses")
      } else if let address = text.flatMap({ IPAddress($0) }),
        let owner = cluster.members.first(where: { $0.addresses.contains(address) }),
        owner != here[0]
      {
        add(
          pair.value.position, "sites.\(pair.key): \(address) is the address of member \(owner.name)",
          "write the public address of \(here[0].name)")
      }
    }
  }

  /// Needs the name's pools. `dns` has the earlier names.
  func follows(
    _ name: inout DNSConfiguration.Name, _ keys: Fields, _ dns: DNSConfiguration, _ configuration: Configuration
  ) {
    if let field = keys["follows"], let service = self.name(field, "service") {
      (name.follows, name.failback) = (service, .never)
      let known = configuration.services.map(\.name)
      if configuration.cluster?.spansSites != true {
        add(
          field.keyPosition, "\(field.path) needs one cluster that spans the sites",
          "give each entry of cluster.members its `site`")
      } else if !known.contains(service) {
        add(
          field.position, "\(field.path): there is no service \"\(service)\"",
          known.isEmpty ? "add it under `services`" : "services are \(known.shortList)")
      }
      for other in ["prefer", "failover", "failback"].compactMap({ keys[$0] }) {
        add(
          other.keyPosition, "\(other.path) cannot be used with `follows`: the leader of \(service) decides the site",
          "set `\(other.name)` on the service instead")
      }
      if name.pools.isEmpty, !configuration.listeners.isEmpty {
        remarks.append(
          "DNS name \(name.name) requires no pool, so its clients are not forwarded to the leader's site "
            + "(add `requires: [{pool: NAME}]`)")
      }
    }
    let (service, pools) = (name.follows, name.pools)
    guard problems.isEmpty,
      let other = dns.names.first(where: { $0.follows != service && $0.pools.contains(where: pools.contains) })
    else { return }
    add(
      keys.position, "\(keys.path) shares a pool with \(other.name), but they do not follow the same service",
      "give both DNS names the same `follows`, or use separate pools")
  }
}
