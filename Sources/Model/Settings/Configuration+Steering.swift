// The consequences of `serve: all` and direct listeners: pools in use, and limits that multiply.

package import Control
internal import Primitives

extension ListenerConfiguration {
  /// Wildcard binds count too.
  func endpoints(at address: IPAddress) -> [Endpoint] {
    bind.filter { $0.address == address || $0.address.isUnspecified && $0.address.family == address.family }
      .map { Endpoint(address: address, port: $0.port) }
  }
}

extension Configuration {
  package var hasListeners: Bool { !listeners.isEmpty || !directListeners.isEmpty }
  package var directPools: [String] { Set(directListeners.map(\.pool)).sorted() }

  /// A listener also uses its fallback pools.
  package func directListeners(using names: [String]) -> [DirectListener] {
    directListeners.filter { pools.standIns(behind: $0.pool).contains { names.contains($0.name) } }
  }

  /// The pools of http and tcp listeners, with their fallback pools.
  package var proxiedPools: Set<String> { poolNames(behind: listeners) }

  private func poolNames(behind listeners: [ListenerConfiguration]) -> Set<String> {
    Set(Set(listeners.flatMap(\.pools)).flatMap { pools.standIns(behind: $0).map(\.name) })
  }

  /// Each member counts for itself. A client's address always leads to one member, so limits by that address stay exact.
  package var multipliedLimits: [String] {
    guard let count = cluster?.leaders.count, count > 1 else { return [] }
    let addresses = vips.with(.all).flatMap(\.addresses).map(\.address)
    let shared = listeners.filter { listener in addresses.contains { !listener.endpoints(at: $0).isEmpty } }
    var lines: [String] = []
    func note(_ subject: String, _ limit: Int?) {
      if let limit, limit > 0 { lines.append("\(subject) \(limit) × \(count) = \(limit * count)") }
    }
    for listener in shared {
      let (subject, hasPROXY) = ("listener \(listener.name):", !listener.proxyBinds.isEmpty)
      note("\(subject) limits.connections", listener.limits.connections)
      if hasPROXY { note("\(subject) limits.connections_per_source", listener.limits.connectionsPerSource) }
      for route in listener.routes where route.rateLimit?.field != nil || hasPROXY || listener.forwardedClient != nil {
        note("\(subject) route \(route.name): rate_limit.requests", route.rateLimit?.requests)
      }
    }
    let used = poolNames(behind: shared)
    for pool in pools where used.contains(pool.name) {
      let limits = Set(pool.servers.compactMap(\.maximumConnections)).sorted()
      for limit in limits { note("pool \(pool.name): max_connections", limit) }
      if !limits.isEmpty { note("pool \(pool.name): queue.size", pool.queue.size) }
    }
    return lines
  }
}
