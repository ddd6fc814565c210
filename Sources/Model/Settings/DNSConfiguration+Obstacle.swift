// The changes of DNS names that a reload must refuse.

package import Control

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
