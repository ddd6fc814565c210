// The changes of `sites:` and `dns:`, in words.

internal import Control

extension Configuration {
  func siteChanges(to next: Configuration) -> [String] {
    guard var before = dns, var after = next.dns else {
      return dns == next.dns ? [] : [dns == nil ? "sites and dns are new" : "sites and dns are removed"]
    }
    // These two follow from other keys.
    for place in before.names.indices { (before.names[place].pools, before.names[place].leader) = ([], nil) }
    for place in after.names.indices { (after.names[place].pools, after.names[place].leader) = ([], nil) }
    let lines =
      Changes.named("site", before.sites.map { ($0.name, $0) }, after.sites.map { ($0.name, $0) })
      + Changes.named("dns: name", before.names.map { ($0.name, $0) }, after.names.map { ($0.name, $0) })
    // Detours appear as pools.
    (before.sites, before.names, before.detours) = ([], [], [])
    (after.sites, after.names, after.detours) = ([], [], [])
    return lines + Changes.fields("dns", before, after)
  }
}
