// The figures that go to the agent: sums over the workers' counters beside what the registry knows.

internal import Control
internal import Health
internal import Primitives
internal import Synchronization

final class StatusAssembly {
  private let configuration: BalancerConfiguration
  private let layout: Layout
  private let shared: SharedState
  private let counters: [WorkerCounters]
  private let budget: ConnectionBudget

  init(_ plane: DataPlane) {
    configuration = plane.configuration
    layout = plane.layout
    shared = plane.shared
    counters = plane.counters
    budget = plane.budget
  }

  func status(
    _ registry: ServerRegistry, unknownPools: Set<String>, now: Instant, warnings: [String], rates: inout RateBook
  ) -> BalancerStatus {
    var pools: [PoolStatus] = []
    for (pool, slots) in zip(configuration.pools, layout.servers) {
      var servers: [ServerStatus] = []
      let lastResorts = registry.lastResorts(among: slots)
      for (server, index) in zip(pool.servers, slots) {
        guard let known = registry.servers[index] else { continue }
        let requests = counters.reduce(0) { $0 + $1.servers[index].requests.current }
        servers.append(
          ServerStatus(
            name: server.name, endpoint: server.endpoint, state: registry.state(of: index), weight: server.weight,
            connections: max(0, Int(shared.serverLoads[index].connections.load(ordering: .relaxed))),
            requests: requests, failures: counters.reduce(0) { $0 + $1.servers[index].failures.current },
            lastCheck: known.condition(now: now, isLastResort: lastResorts.contains(index)),
            requestsPerSecond: rates.rate(index, count: requests, now: now)))
        servers[servers.count - 1].exclusion = known.exclusion
        servers[servers.count - 1].abandoned = counters.reduce(0) { $0 + $1.servers[index].abandoned.current }
        servers[servers.count - 1].failsChecks = known.health.verdict == .down
        if known.health.verdict == .up, !known.isSilent {
          servers[servers.count - 1].passedAt = known.reportedPass(now: now)
        }
      }
      pools.append(
        PoolStatus(name: pool.name, servers: servers, isBeingLookedUp: unknownPools.contains(pool.name)))
    }
    var listeners: [ListenerStatus] = []
    for (listener, place) in zip(configuration.listeners, layout.listeners) {
      listeners.append(
        ListenerStatus(
          name: listener.name, connections: max(0, shared.listenerConnections[place].load(ordering: .relaxed)),
          accepted: counters.reduce(0) { $0 + $1.listeners[place].accepted.current },
          requests: counters.reduce(0) { $0 + $1.listeners[place].requests.current },
          refused: counters.reduce(0) { $0 + $1.listeners[place].refused.current }))
    }
    var status = BalancerStatus(pools: pools, listeners: listeners, warnings: warnings)
    if let warning: String = budget.warning { status.warnings.append(warning) }
    for (listener, place) in zip(configuration.listeners, layout.listeners) {
      let count: UInt64 = counters.reduce(0) { $0 + $1.listeners[place].blocked.current }
      if count > 0 { status.blocked[listener.name] = count }
    }
    status.shortages = shortages(now: now)
    return status
  }

  /// Without those of removed listeners and pools.
  private func shortages(now: Instant) -> [Shortage] {
    shared.shortages.current(now: now).compactMap { key, limit -> Shortage? in
      let name: String? =
        switch key.kind {
        case .listenerConnections: layout.listeners.firstIndex(of: key.slot).map { configuration.listeners[$0].name }
        case .serverConnections, .ports: layout.pools.firstIndex(of: key.slot).map { configuration.pools[$0].name }
        case .threadConnections, .threadStreams, .descriptors, .memory: ""
        }
      return name.map { Shortage(key.kind, name: $0, limit: limit) }
    }.sorted { ($0.kind.rawValue, $0.name) < ($1.kind.rawValue, $1.name) }
  }
}
