// Operators' shares on top of routes and earlier switches, and the pools that stand in for each other.

import Control
import Testing

struct PoolShareTests {
  private let pools = ["app", "canary", "green", "next"].map {
    PoolConfiguration(name: $0, balance: .roundRobin, affinity: .none, servers: [], check: .init(kind: .none))
  }

  private func listener(isSplit: Bool) -> ListenerConfiguration {
    var listener = ListenerConfiguration(name: "web", mode: .http, bind: [], pool: "")
    listener.routes = [RouteConfiguration(name: "shop", action: .pool("app"))]
    if isSplit {
      listener.routes[0].split = [PoolShare(pool: "app", percent: 80), PoolShare(pool: "canary", percent: 20)]
    }
    return listener
  }

  /// `commands` are words such as `green` and `canary=5`.
  private func switches(_ commands: String, _ listener: ListenerConfiguration) -> [RouteSwitch] {
    commands.split(separator: " ").reduce([]) { earlier, command in
      let parts = command.split(separator: "=").map(String.init)
      let whole = RouteSwitch(route: "shop", pool: parts[0])
      guard let percent = Int(parts.last ?? "") else { return [whole] }
      let share = PoolShare(pool: parts[0], percent: percent)
      return whole.giving(share, configured: listener.routes[0].shares, earlier: earlier.first).map { [$0] } ?? earlier
    }
  }

  @Test(arguments: [
    (true, "next=50", "[app 40%, canary 10%, next 50%]"), (true, "canary next=5", "[canary 95%, next 5%]"),
    (true, "canary canary=30", "[app 70%, canary 30%]"), (false, "canary=60 next=5", "[app 95%, next 5%]"),
    (false, "canary=25 app=95", "[app 95%, canary 5%]"),
    (false, "green canary=100 canary=50", "[canary 50%, green 50%]"),
  ])
  func `a share leaves the other clients where they are`(isSplit: Bool, commands: String, result: String) {
    let listener = listener(isSplit: isSplit)
    #expect("\(switches(commands, listener).applied(to: [listener], pools)[0].routes[0].shares)" == result)
  }

  @Test(arguments: [("green", "[green 75%, canary 25%]"), ("canary", "[canary 100%]")])
  func `the other clients follow a changed file`(pool: String, result: String) {
    var listener = listener(isSplit: false)
    let switches = switches("canary=25", listener)
    listener.routes[0].action = .pool(pool)
    let route = switches.applied(to: [listener], Array(pools.dropFirst()))[0].routes[0]
    #expect("\(route.shares)" == result && route.action == .pool(pool))
  }

  @Test func `a requirement follows the main pool, not the canary`() {
    let listener = listener(isSplit: false)
    #expect(switches("green canary=60", listener).destinations(of: "app", [listener], pools) == ["green"])
    #expect(switches("canary=100", listener).destinations(of: "app", [listener], pools) == ["canary"])
  }

  @Test func `the sides of a split stand in for each other, but nothing does for an authentication pool`() {
    var listener = listener(isSplit: true)
    #expect([listener].fallbacks(of: "canary", among: pools).map(\.name) == ["app"])
    listener.routes[0].auth = .forward(pool: "canary", path: "/", copy: [])
    #expect([listener].fallbacks(of: "canary", among: pools).isEmpty)
  }
}
