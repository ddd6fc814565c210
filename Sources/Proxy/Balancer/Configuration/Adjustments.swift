// What changed of the configuration while it runs: operators' weights of servers and pools of routes, and the addresses that
// names of servers have. Applied to every configuration of the agent's; what names something that is not there is ignored.

internal import Control
internal import Primitives

struct Adjustments: Equatable {
  /// Orders that carry a weight.
  var weights: [ServerOrder] = []
  var switches: [RouteSwitch] = []
  /// The orders about names of sites that are in force.
  var names: [NameOrder] = []
  /// By the name of the host: the one that stands for a server, and all of them (none until some are known).
  var addresses: [String: IPAddress] = [:]
  var allAddresses: [String: [IPAddress]] = [:]
  /// Addresses that are used in place of those, and besides them.
  var holds = AddressHolds()

  mutating func know(_ names: NameBook, _ holds: AddressHolds) {
    addresses = names.addresses
    allAddresses = names.allAddresses
    self.holds = holds
  }

  func applied(to configuration: BalancerConfiguration) -> BalancerConfiguration {
    if weights.isEmpty && switches.isEmpty && allAddresses.isEmpty && configuration.dns == nil { return configuration }
    var result = configuration
    let weightsByPool = Dictionary(grouping: weights, by: \.pool)
    for pool in result.pools.indices {
      if !allAddresses.isEmpty { fill(&result.pools[pool]) }
      guard let orders: [ServerOrder] = weightsByPool[result.pools[pool].name] else { continue }
      let places: [String: Int] = Dictionary(zip(result.pools[pool].servers.map(\.name), 0...)) { first, _ in first }
      for order in orders {
        guard let weight = order.weight, let server = places[order.server] else { continue }
        result.pools[pool].servers[server].weight = weight
      }
    }
    result.listeners = switches.applied(to: result.listeners, result.pools)
    let address = names.learned?.dynamicSite
    if let dns = configuration.dns?.withDynamicAddress(address) {
      for detour in dns.detours where detour.site == dns.dynamicSite {
        guard let address, let pool = result.pools.firstIndex(where: { $0.name == detour.via }) else { continue }
        let port = result.pools[pool].servers[0].endpoint.port
        result.pools[pool].servers[0].endpoint = Endpoint(address: address, port: port)
      }
      let leases = dns.leases(result.listeners, configured: configuration.listeners, result.pools)
      for pool in result.pools.indices { result.pools[pool].leasedTo = leases[result.pools[pool].name] }
      result.listeners = dns.routing(
        result.listeners, configured: configuration.listeners, orders: names, lists: configuration.addressLists)
    }
    return result
  }

  private func fill(_ pool: inout PoolConfiguration) {
    if let discovery = pool.discovery {
      pool.servers = discovery.servers((allAddresses[discovery.name] ?? []) + (holds.pools[pool.name] ?? []))
    }
    for server in pool.servers.indices {
      guard let name = pool.servers[server].hostName else { continue }
      let key = ServerKey(pool: pool.name, server: pool.servers[server].name)
      guard let address = holds.servers[key] ?? addresses[name] else { continue }
      pool.servers[server].endpoint = Endpoint(address: address, port: pool.servers[server].endpoint.port)
    }
  }
}

extension Housekeeper {
  /// The workers get an operator's change as a new configuration.
  @discardableResult
  mutating func adjust(_ now: Instant, _ change: (inout Adjustments) -> Void) -> Bool {
    do throws(BalancerFault) {
      note(try plane.adjust(registry: &registry, now: now, change), now)
      nextStatus = now
      return true
    } catch {
      report(.failed("cannot apply the operators' overrides: \(error)"))
      return false
    }
  }
}
