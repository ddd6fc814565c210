// Large maps of hosts and paths: their limit, and the review of the access rules behind them.

import Settings
import Testing

@Suite struct ManyRoutesTests {
  private func file(_ routes: [String]) -> String {
    """
    pools: {app: {servers: {s1: "192.0.2.21:8080"}}}
    listeners: {web: {bind: ["*:80"], pool: app, routes: [\(routes.joined(separator: ",\n  "))]}}
    """
  }

  @Test(arguments: ["host: sN.example.org", "path_prefix: /sN"])
  func `a hidden access rule is found behind the largest map`(match: String) throws {
    func route(_ number: Int, _ action: String) -> String {
      "{match: {\(match.replacing("N", with: "\(number)"))}, \(action)}"
    }
    let routes = (0..<4095).map { route($0, "pool: app") } + [route(4094, "respond: {status: 403}")]
    let warnings = try parse(file(routes)).warnings
    #expect(
      warnings.count == 1 && warnings[0].contains("void: route web/4095 is never reached: the earlier route web/4094"))
  }

  @Test func `one more route is refused`() {
    let routes = (0...4096).map { "{match: {path: /\($0)}, pool: app}" }
    #expect(errors(file(routes)).joined().contains("at most 4096 are supported"))
  }
}
