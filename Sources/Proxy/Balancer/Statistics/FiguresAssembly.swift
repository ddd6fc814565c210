// All that has been counted, put together when the agent asks: sums over the workers' figures by slot, under the names of the
// configuration.

internal import Control
internal import Primitives
internal import Synchronization

/// A class needs no code for copying these large fields.
final class FiguresAssembly {
  let plane: DataPlane
  let registry: ServerRegistry

  init(plane: DataPlane, registry: ServerRegistry) { (self.plane, self.registry) = (plane, registry) }

  func figures(_ selection: FiguresSelection, now: Instant) -> BalancerFigures {
    var figures = BalancerFigures(taken: now.nanoseconds, accessLog: plane.accessLog.figures)
    figures.illegalEvents = plane.shared.illegalEvents.pointee.load(ordering: .relaxed)
    let (configuration, layout) = (plane.configuration, plane.layout)
    for place in selection.listeners {
      let listener: ListenerConfiguration = configuration.listeners[place]
      figures.listeners.append(self.listener(listener, layout.listeners[place]))
      guard selection.hasRoutes else { continue }
      for (route, slot) in zip(listener.routes, layout.routes[place]) {
        figures.routes.append(self.route(listener.name, route.name, slot))
      }
    }
    let retired: [Int: [Int]] = plane.retiredServersByPool
    for (place, servers) in selection.pools {
      let pool: PoolConfiguration = configuration.pools[place]
      figures.pools.append(
        self.pool(
          pool.name, layout.pools[place], servers.map { server(pool.servers[$0], layout.servers[place][$0]) },
          selection.hasTotals ? plane.traffic(ofPoolAt: place, retired: retired) : TrafficSum()))
    }
    return figures
  }

  private func sum(_ counter: (WorkerCounters) -> UInt64) -> UInt64 { plane.counters.reduce(0) { $0 + counter($1) } }

  private func listener(_ listener: ListenerConfiguration, _ slot: Int) -> ListenerFigures {
    let traffic = plane.traffic(ofListener: slot)
    var figures = ListenerFigures(
      name: listener.name,
      connections: max(0, plane.shared.listenerConnections[slot].load(ordering: .relaxed)),
      accepted: sum { $0.listeners[slot].accepted.current }, requests: sum { $0.listeners[slot].requests.current },
      refused: sum { $0.listeners[slot].refused.current },
      splicedBytes: sum { $0.listeners[slot].spliced.current }, traffic: traffic.figures, endings: traffic.endings)
    for counters in plane.counters { counters.listeners[slot].layers.add(to: &figures, of: listener) }
    if listener.tls != nil {
      figures.handshakes = [
        "full": sum { $0.listeners[slot].fullHandshakes.current },
        "resumed": sum { $0.listeners[slot].resumedHandshakes.current },
      ]
    }
    return figures
  }

  private func route(_ listener: String, _ name: String, _ slot: Int) -> RouteFigures {
    var responses = [UInt64](repeating: 0, count: 5)
    for counters in plane.counters {
      for (digit, count) in counters.routes[slot].responses.enumerated() { responses[digit] += count }
    }
    return RouteFigures(
      listener: listener, name: name, requests: sum { $0.routes[slot].requests.current }, responses: responses,
      denied: sum { $0.routes[slot].denied.current })
  }

  private func server(_ server: ServerConfiguration, _ slot: Int) -> ServerFigures {
    ServerFigures(
      name: server.name, state: registry.state(of: slot), weight: server.weight,
      connections: max(0, Int(plane.shared.serverLoads[slot].connections.load(ordering: .relaxed))),
      requests: sum { $0.servers[slot].requests.current }, failures: sum { $0.servers[slot].failures.current },
      traffic: plane.traffic(ofServer: slot).figures)
  }

  private func pool(_ name: String, _ slot: Int, _ servers: [ServerFigures], _ traffic: TrafficSum) -> PoolFigures {
    var figures = PoolFigures(
      name: name, waiting: max(0, Int(plane.shared.poolQueues[slot].all.load(ordering: .relaxed))),
      queued: sum { $0.pools[slot].queued.current }, queueFull: sum { $0.pools[slot].queueFull.current },
      queueLate: sum { $0.pools[slot].queueLate.current }, retries: sum { $0.pools[slot].retries.current },
      traffic: traffic.figures, servers: servers)
    figures.outlierEjections = sum { $0.pools[slot].outlierEjections.current }
    return figures
  }
}
