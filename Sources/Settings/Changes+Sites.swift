// The changes of `sites:` and `dns:`, in words.

internal import Control

extension Configuration {
  func siteChanges(to next: Configuration) -> [String] {
    guard var before = dns, var after = next.dns else {
      return dns == next.dns ? [] : [dns == nil ? "sites and dns are new" : "sites and dns are removed"]
    }
    // These follow from other keys.
    func plain(_ name: DNSConfiguration.Name) -> DNSConfiguration.Name {
      var name = name
      (name.fullName, name.pools, name.leader) = ("", [], nil)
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
