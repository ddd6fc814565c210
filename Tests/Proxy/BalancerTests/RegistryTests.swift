// What follows for traffic from health and orders, and which contradictions are refused.

import Balancing
import Control
import Health
import Primitives
import Synchronization
import Testing

@testable import Balancer
@testable import Probes

struct RegistryTests {
  private func configuration(
    check: HealthCheckConfiguration.Kind = .none, affinity: Affinity = .none, pool: String = "app",
    keys: [[UInt8]] = [Array(0..<16)]
  ) -> BalancerConfiguration {
    let servers = ["a", "b"].map {
      ServerConfiguration(name: $0, endpoint: Endpoint(address: IPAddress("192.0.2.1")!, port: 80))
    }
    return BalancerConfiguration(
      node: "n1", threads: 1, cookieKeys: keys,
      listeners: [ListenerConfiguration(name: "web", mode: .http, bind: [], pool: pool)],
      pools: [
        PoolConfiguration(
          name: "app", balance: .roundRobin, affinity: affinity, servers: servers, check: .init(kind: check))
      ])
  }

  private func registry(_ configuration: BalancerConfiguration, at now: Instant) -> ServerRegistry {
    var registry = ServerRegistry(now: Instant(nanoseconds: 0), seed: 1)
    #expect(registry.configure(configuration, Layout(servers: [[0, 1]]), failures: { _ in 0 }, now: now).isEmpty)
    return registry
  }

  @Test func `a server without checks is up, one whose checks have not ended is not`() {
    let now = Instant(nanoseconds: 0)
    #expect(registry(configuration(), at: now).availabilities == [.up, .up])
    let checked = registry(configuration(check: .tcp(send: [], expect: [])), at: now)
    #expect(checked.availabilities == [.unchecked, .unchecked])
    #expect(checked.servers.map(\.?.state) == [.starting, .starting])
  }

  /// Both servers are up, and the first runs on n2, which has just become unreachable.
  private func doubting(_ change: (inout PoolConfiguration) -> Void = { _ in }) throws -> ServerRegistry {
    let now = Instant(nanoseconds: 0)
    var file = configuration(check: .tcp(send: [], expect: []))
    file.pools[0].servers[0].member = NodeName("n2")
    file.pools[0].servers[1].member = NodeName("n3")
    change(&file.pools[0])
    var registry = registry(file, at: now)
    for slot in 0..<2 { _ = registry.servers[slot]?.health.handle(.success("connected"), now: now) }
    let changes = registry.doubtServers(of: try #require(NodeName("n2")), now: now)
    #expect(!changes.contains { $0.isTold } && registry.availabilities == [.up, .up])
    return registry
  }

  @Test(
    arguments: [
      ([], .suspected), ([.success("")], .none), ([.silence("")], .confirmed), ([.failure(""), .success("")], .none),
      ([.notMade(nil)], .suspected), ([.notMade("no descriptor")], .none), ([.success(""), .failure("")], .none),
    ] as [([CheckOutcome], ServerDoubt)])
  func `an immediate check settles the doubt about a lost member's server`(
    _ outcomes: [CheckOutcome], _ doubt: ServerDoubt
  ) throws {
    var registry = try doubting()
    let dueAtOnce: [Bool] = registry.servers.map { $0?.health.nextCheck == Instant(nanoseconds: 0) }
    for outcome in outcomes { _ = registry.servers[0]?.settleDoubt(by: outcome) }
    let doubts: [ServerDoubt] = registry.servers.compactMap { $0?.doubt }
    #expect(dueAtOnce == [true, false] && doubts == [doubt, .none])
  }

  @Test func `there is no doubt without a check, or about a writer`() throws {
    #expect(try doubting { $0.check = .init(kind: .none) }.servers[0]?.doubt == ServerDoubt.none)
    #expect(try doubting { $0.balance = .one }.servers[0]?.doubt == ServerDoubt.none)
    var registry = try doubting()
    let changes = registry.configure(
      configuration(), Layout(servers: [[0, 1]]), failures: { _ in 0 }, now: Instant(nanoseconds: 0))
    #expect(changes.map(\.index) == [0] && registry.servers[0]?.doubt == ServerDoubt.none)
  }

  @Test func `the list of orders replaces the one before`() {
    var registry = registry(configuration(), at: Instant(nanoseconds: 0))
    let first = registry.apply(
      [ServerOrder(pool: "app", server: "a", administration: .drain)], now: Instant(nanoseconds: 0))
    #expect(first.map(\.index) == [0])
    #expect(registry.availabilities == [.draining, .up])
    let second = registry.apply(
      [ServerOrder(pool: "app", server: "b", administration: .maint)], now: Instant(nanoseconds: 0))
    #expect(second.map(\.index) == [0, 1])
    #expect(registry.availabilities == [.up, .maintenance])
    #expect(
      registry.apply([ServerOrder(pool: "app", server: "b", administration: .maint)], now: Instant(nanoseconds: 0))
        .isEmpty)
  }

  @Test(
    arguments: [
      ([.maint, .ready], .starting, .maintenance), ([.drain, .ready], .starting, .draining),
      ([.maint, .drain], .drain, .maintenance), ([.maint, .drain, .ready], .starting, .maintenance),
      ([.drain, .ready, .maint], .maint, .maintenance), ([.drain, .ready, .drain], .drain, .draining),
    ] as [([ServerAdministration], ServerState, ServerAvailability)])
  func `a server gets no more traffic than before until a new check`(
    _ orders: [ServerAdministration], _ state: ServerState, _ availability: ServerAvailability
  ) {
    let now: Instant = Instant(nanoseconds: 0)
    var registry: ServerRegistry = registry(configuration(check: .tcp(send: [], expect: [])), at: now)
    _ = registry.servers[0]?.health.handle(.success("connected"), now: now)
    for order in orders { _ = registry.apply([ServerOrder(pool: "app", server: "a", administration: order)], now: now) }
    #expect(registry.state(of: 0) == state && registry.availabilities[0] == availability)
    #expect(registry.servers[0]?.health.nextCheck == now)
    // No check will come any more.
    _ = registry.configure(configuration(), Layout(servers: [[0, 1]]), failures: { _ in 0 }, now: now)
    #expect(registry.servers[0]?.administration == orders.last)
  }

  @Test func `a new configuration keeps what is known of a server, and what operators asked for`() throws {
    let start = Instant(nanoseconds: 0)
    var registry = registry(configuration(), at: start)
    _ = registry.apply(
      [
        ServerOrder(pool: "app", server: "b", administration: .drain),
        ServerOrder(pool: "app", server: "c", administration: .maint),
      ], now: Instant(nanoseconds: 0))
    var next = configuration(check: .tcp(send: [], expect: []))
    next.pools[0].servers.append(
      ServerConfiguration(name: "c", endpoint: Endpoint(address: IPAddress("192.0.2.2")!, port: 80)))
    next.pools[0].servers.removeFirst()
    // b stays in slot 1, c is new and takes slot 2; a is gone.
    let changes = registry.configure(next, Layout(servers: [[1, 2]]), failures: { _ in 0 }, now: start)
    #expect(changes.isEmpty)
    #expect(registry.availabilities == [.down, .draining, .maintenance])
    #expect(registry.servers[0] == nil)
    // Checked now, though it was not: its verdict stays until a check says otherwise, and that is due at once.
    #expect(registry.servers[1]?.health.verdict == .up)
    #expect(registry.servers[1]?.health.nextCheck == start)
    let back = registry.configure(configuration(), Layout(servers: [[0, 1]]), failures: { _ in 0 }, now: start)
    #expect(back.isEmpty)
    #expect(registry.availabilities == [.up, .draining, .down])
  }

  @Test func `a check names the host of the newest configuration, and asks with it at once`() throws {
    let start = Instant(nanoseconds: 0)
    let http = HealthCheckConfiguration.Kind.http(path: "/", method: "GET", host: nil, expect: .init())
    let before = configuration(check: http)
    var registry = registry(before, at: start)
    func host(of slot: Int) -> String? {
      let lines = String(decoding: registry.servers[slot]?.probe.message ?? [], as: UTF8.self).split(separator: "\r\n")
      return lines.first { $0.hasPrefix("Host: ") }.map { String($0.dropFirst(6)) }
    }
    #expect(host(of: 0) == "192.0.2.1:80")
    var next = before
    next.pools[0].servers[0].host = "shop.example"
    next.pools[0].servers[1].hostName = "b.example"
    next.pools[0].servers[1].weight = 7
    let later = start + .seconds(60)
    _ = registry.configure(next, Layout(servers: [[0, 1]]), failures: { _ in 0 }, now: later)
    #expect(host(of: 0) == "shop.example" && host(of: 1) == "b.example:80")
    #expect(registry.servers.map { $0?.health.nextCheck } == [later, later])
    // What is not sent is no reason to ask again.
    next.pools[0].servers[1].weight = 8
    _ = registry.configure(next, Layout(servers: [[0, 1]]), failures: { _ in 0 }, now: later + .seconds(60))
    #expect(registry.servers.map { $0?.health.nextCheck } == [later, later])
  }

  @Test func `failures before a server came are not held against it`() throws {
    let start = Instant(nanoseconds: 0)
    let shared = SharedState(threads: 1)
    for slot in 0..<2 { shared.zero(server: slot) }
    var watched = configuration()
    watched.pools[0].passive = .init()
    var registry = ServerRegistry(now: start, seed: 1)
    let layout = Layout(servers: [[0, 1]])
    func configure(_ configuration: BalancerConfiguration, _ layout: Layout) {
      _ = registry.configure(configuration, layout, failures: shared.failedConnections, now: start)
    }
    func fail(_ count: UInt32) -> [Int] {
      let total = shared.serverLoads[0].failedConnections.wrappingAdd(count, ordering: .relaxed).newValue
      return registry.servers[0]?.takeFailures(
        last: .refused, unanswered: 1, connections: total, requests: 0, now: start) == true
        ? [0] : []
    }
    configure(watched, layout)
    #expect(fail(4).isEmpty)
    var without = watched
    without.pools[0].servers.removeFirst()
    configure(without, Layout(servers: [[1]]))
    #expect(fail(3).isEmpty)
    configure(watched, layout)
    #expect(fail(4).isEmpty)
    // Nor those from when live traffic had no say.
    var unwatched = watched
    unwatched.pools[0].passive = nil
    configure(unwatched, layout)
    #expect(fail(3).isEmpty)
    configure(watched, layout)
    #expect(fail(4).isEmpty)
    #expect(fail(1) == [0])
  }

  @Test(arguments: [("hello world", "o w", true), ("hello", "hellos", false), ("", "", true), ("aab", "ab", true)])
  func `expected text is found anywhere`(text: String, part: String, expected: Bool) {
    #expect(HealthProbe.contains(Array(text.utf8)[...], Array(part.utf8)) == expected)
  }
}
