// The addresses of servers' names outlive a restart of the balancer.

import Agent
import Control
import Primitives
import Testing

@Suite struct KnownAddressesTests {
  @Test func `a balancer that is started anew begins with the addresses that were known`() throws {
    let address = IPAddress("192.0.2.7")!
    func seen(_ name: String) -> ServerStatus {
      ServerStatus(
        name: name, endpoint: Endpoint(address: address, port: 80), state: .up, weight: 1, connections: 0, requests: 0,
        failures: 0, lastCheck: "")
    }
    func pool(_ name: String, _ servers: [ServerConfiguration]) -> PoolConfiguration {
      PoolConfiguration(
        name: name, balance: .roundRobin, affinity: .none, servers: servers,
        check: HealthCheckConfiguration(kind: .none))
    }
    var all = pool("all", [])
    all.discovery = PoolConfiguration.Discovery(name: "all.example", port: 81)
    let literal = ServerConfiguration(name: "literal", endpoint: Endpoint("192.0.2.1:80")!)
    func named(_ name: String) -> ServerConfiguration {
      ServerConfiguration(name: name, endpoint: Endpoint(address: .anyV4, port: 82), hostName: "h.example")
    }
    let file = BalancerConfiguration(
      node: "n", threads: 1, cookieKeys: [], listeners: [],
      pools: [pool("app", [literal, named("known"), named("unknown")]), all])
    #expect(file.knowing([]) == file)
    let next = file.knowing([
      PoolStatus(name: "app", servers: [seen("literal"), seen("known")]),
      PoolStatus(name: "all", servers: [seen("192.0.2.7")]), PoolStatus(name: "gone", servers: [seen("x")]),
    ])
    #expect(
      next.pools[0].servers.map(\.endpoint.description) == ["192.0.2.1:80", "192.0.2.7:82", "0.0.0.0:82"])
    #expect(next.pools[1].servers.map(\.name) == ["192.0.2.7"] && next.pools[1].servers[0].endpoint.port == 81)
  }
}
