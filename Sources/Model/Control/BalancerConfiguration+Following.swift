// In a cluster that spans sites, a drain waits for the clients of the DNS names, as it does for those of VIPs.

package import Primitives

extension BalancerConfiguration {
  /// Where those clients connect to this member.
  package var followingEndpoints: [Endpoint] {
    guard let dns, dns.isOneCluster else { return [] }
    let served = Set(dns.names.flatMap(\.pools)).subtracting(pools.filter { $0.ofService != nil }.map(\.name))
    let ports = Set(listeners.filter { $0.pools.contains(where: served.contains) }.flatMap(\.bind).map(\.port))
    return dns.localAddresses.flatMap { address in ports.sorted().map { Endpoint(address: address, port: $0) } }
  }
}
