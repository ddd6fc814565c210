// The changes of `sites:` and `dns:`, in words.

package import Control

extension Configuration {
  func siteChanges(to next: Configuration) -> [String] {
    guard var before = dns, var after = next.dns else {
      return dns == next.dns
        ? [] : [dns == nil ? "the sections sites and dns are new" : "the sections sites and dns are removed"]
    }
    // These follow from other keys.
    func plain(_ name: DNSConfiguration.Name) -> DNSConfiguration.Name {
      var name = name
      (name.fullName, name.pools, name.leader, name.updatesPrimary) = ("", [], nil, false)
      return name
    }
    (before.names, after.names) = (before.names.map(plain), after.names.map(plain))
    let lines =
      Changes.named("site", before.sites.map { ($0.name, $0) }, after.sites.map { ($0.name, $0) })
      + Changes.named("dns: name", before.names.map { ($0.name, $0) }, after.names.map { ($0.name, $0) })
    // Detours appear as pools.
    (before.sites, before.names, before.detours) = ([], [], [])
    (after.sites, after.names, after.detours) = ([], [], [])
    return lines + Changes.fields("dns", before, after)
  }
}

extension DNSConfiguration {
  /// Leases go by names. If a pool kept none of its names, a site with the old file and one with the new would both serve it.
  package func obstacle(to next: DNSConfiguration) -> String? {
    for pool in Set(names.flatMap(\.pools)).sorted() {
      let (before, after) = (names.filter { $0.pools.contains(pool) }, next.names.filter { $0.pools.contains(pool) })
      guard let new = after.first, Set(before.map(\.fullName)).isDisjoint(with: after.map(\.fullName)) else { continue }
      guard isExclusive(before[0]), next.isExclusive(new) else { continue }
      return
        "pool \(pool) would move from DNS name \(before[0].fullName) to \(new.fullName), and could be active at two sites at once: "
        + "first reload all sites with a configuration that contains both names; alternatively, stop the inactive sites and restart this one"
        + (new.failover == .manual ? ", then run `afloat dns move \(new.name) SITE` before you start the others" : "")
    }
    return nil
  }
}
