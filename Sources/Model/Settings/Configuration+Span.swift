// A cluster that spans sites has one file, from which each member takes the part for its own site.

internal import Control
internal import Primitives

extension Configuration.Cluster {
  package var spansSites: Bool { members.contains { $0.site != nil } }
}

extension Configuration {
  /// The settings that differ between the sites.
  struct SiteVariant: Equatable, Sendable {
    var dns: DNSConfiguration
    /// The pools that lead to the other sites.
    var detours: [PoolConfiguration]
  }

  mutating func localizeSite(of node: NodeName) {
    guard let cluster, cluster.spansSites, let member = cluster.members.first(where: { $0.name == node }) else {
      return
    }
    defer { siteVariants = [:] }
    // The witness has no clients and no web servers, so it would find every pool down.
    guard member.role != .witness, let site = member.site else {
      votedPools = pools.filter { $0.balance == .one }
      (listeners, pools, checkScripts, dns) = ([], [], [], nil)
      return
    }
    for index in pools.indices { pools[index].servers.removeAll { ($0.site ?? site) != site } }
    // A drain moves the DNS names away. Until then, their site needs its servers.
    let named = Set((dns?.names ?? []).flatMap(\.pools))
    for index in pools.indices where named.contains(pools[index].name) {
      for slot in pools[index].servers.indices where pools[index].servers[slot].site != nil {
        if pools[index].servers[slot].member == node { pools[index].servers[slot].member = nil }
      }
    }
    guard let variant = siteVariants[site] else { return }
    let foreign = Set(dns?.detours.map(\.via) ?? [])
    pools = pools.filter { !foreign.contains($0.name) } + variant.detours
    dns = variant.dns
  }
}
