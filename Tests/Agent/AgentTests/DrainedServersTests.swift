// When `timeouts.drain` resets the connections of a drained server, and when it leaves them alone.

import Agent
import Control
import Primitives
import Testing

@Suite struct `Drained servers` {
  /// The seconds at which the server is reset. It has one of `states` in each second.
  private func resets(_ states: [ServerState], limits: [TimeSpan?], connections: Int = 1) -> [Int] {
    let endpoint = Endpoint(address: IPAddress(v4: 0xc000_0215), port: 80)
    let pool = PoolConfiguration(name: "app", balance: .first, affinity: .none, servers: [], check: .init(kind: .none))
    let listeners = limits.enumerated().map { place, limit in
      var listener = ListenerConfiguration(name: "l\(place)", mode: .tcp, bind: [], pool: "app")
      listener.timeouts.drain = limit
      return listener
    }
    let balancer = BalancerConfiguration(node: "n1", threads: 1, cookieKeys: [], listeners: listeners, pools: [pool])
    var drained = DrainedServers()
    return states.indices.filter { second in
      let server = ServerStatus(
        name: "s", endpoint: endpoint, state: states[second], weight: 1, connections: connections, requests: 0,
        failures: 0,
        lastCheck: "")
      let now = Instant(nanoseconds: 0) + .seconds(Int64(second))
      return !drained.overdue(in: [PoolStatus(name: "app", servers: [server])], of: balancer, switches: [], now: now)
        .isEmpty
    }
  }

  @Test func `are reset after the longest limit of their listeners`() {
    #expect(resets([.up, .drain, .drain, .maint, .maint], limits: [.seconds(1), .seconds(2)]) == [3, 4])
  }

  @Test func `are left alone without a limit, without connections, or after an undrain`() {
    #expect(resets([.drain, .drain, .drain], limits: [.seconds(1), nil]) == [])
    #expect(resets([.drain, .drain, .drain], limits: [.seconds(1)], connections: 0) == [])
    #expect(resets([.drain, .drain, .up, .drain, .drain, .down, .down, .down], limits: [.seconds(2)]) == [])
  }
}
