// The defaults of `forwarded`: who names the client, and which headers of a trusted proxy pass.

import Control
import Settings
import Testing

@Suite struct ForwardedTests {
  private func load(_ forwarded: String, _ routes: String = "{pool: app}", list: String = "") throws -> Configuration {
    let text = """
      listeners: {web: {bind: ["*:80"], routes: [\(routes)], pool: app, forwarded: {\(forwarded)}}}
      pools: {app: {servers: {s1: "192.0.2.21:8080"}}}
      """
    return try LoadedConfiguration.load(path: "/e/afloat.yaml") { path, _ throws(FileFault) in
      FileContents(bytes: Array((path == "/e/list" ? list : text).utf8), mode: 0o644)
    }.configuration
  }

  @Test(arguments: [
    ("trust: 192.0.2.5/32", "", true), ("trust: file:list", "192.0.2.5", true), ("trust: file:list", "", true),
    ("trust: [0.0.0.0/0, '::/0']", "", false), ("trust: file:list", "192.0.2.5\n::/0", false),
    ("trust: 192.0.2.5/32, client: none", "", false), ("trust: []", "", false),
  ]) func `trusted proxies name the client, unless everybody is trusted`(_ keys: String, _ list: String, _ names: Bool)
    throws
  {
    let listener = try load(keys, list: list).listeners[0]
    #expect(listener.forwardedClient == (names ? "x-forwarded-for" : nil))
    #expect((listener.forwardedKeep == nil) == (!names && !keys.contains("none")))
  }

  @Test(arguments: [
    ("not: {source: 192.0.2.5/32}", true), ("path: /a, not: {source: [198.51.100.0/24, 192.0.2.5/32]}", true),
    ("not: {source: 192.0.2.0/24}", true), ("path: /a, not: {source: file:list}", true),
    ("path: /a, not: {source: 192.0.2.0/24}", false), ("not: {source: 198.51.100.0/24}", false),
    ("path_prefix: /, not: {source: 192.0.2.0/24}", true), ("not: {peer: 192.0.2.5/32}", false),
    ("source: 192.0.2.0/24", false),
  ]) func `an allow-list for the proxy is an error, and keeps admitting the proxy`(_ match: String, _ isVoid: Bool)
    throws
  {
    let (rule, list) = ("{match: {\(match)}, respond: {status: 403}}", "2001:db8::1\n192.0.2.5")
    for trust in ["trust: 192.0.2.5/32", "trust: file:list"] {
      let file = try load(trust, rule, list: list)
      #expect(file.voidAccessRules.count == (isVoid ? 1 : 0) && (file.listeners[0].forwardedClient == nil) == isVoid)
      #expect(try load(trust + ", client: x-forwarded-for", rule, list: list).warnings == [])
    }
  }

  @Test(arguments: [
    "{match: {source: 192.0.2.5/32}, pool: app}, {respond: {status: 403}}",
    "{match: {source: 192.0.2.5/32}, pool: app}, {redirect: {to: 'https://www.example.org/'}}",
    "{match: {not: {source: 192.0.2.5/32}}, respond: {status: 503}}",
  ]) func `so is any other route that tells the proxy from its visitors`(_ routes: String) throws {
    #expect(try load("trust: 192.0.2.5/32", routes).voidAccessRules.count == 1)
  }

  @Test(arguments: [
    ("", "{pool: app}", []), (", style: both", "{pool: app}", ["forwarded"]),
    (", client: {header: X-Real-IP}", "{pool: app}", ["x-real-ip"]),
    ("", "{match: {header: {X-Forwarded-Host: a}}, pool: app}", ["x-forwarded-host"]),
    ("", "{pool: app, headers: {request: {set: {A: {template: '{header.Client-Cert}'}}}}}", ["client-cert"]),
  ]) func `a header that visitors can forge passes only if it is kept or read`(
    _ keys: String, _ route: String, _ kept: [String]
  ) throws {
    let listener = try load("trust: 192.0.2.5/32" + keys, route).listeners[0]
    #expect(listener.forwardedKeep == (kept + ["x-forwarded-for", "x-forwarded-proto"]).sorted())
    #expect(try load("trust: 192.0.2.5/32, keep: all", route).listeners[0].forwardedKeep == nil)
  }

  @Test func `a limit by X-Real-IP keeps that header only from trusted proxies`() throws {
    let route = "{pool: app, rate_limit: {requests: 1, every: 1s, per: header X-Real-IP}}"
    let untrusting = try load("via: no", route)
    #expect(!untrusting.listeners[0].acceptsRealIP && untrusting.warnings.contains { $0.contains("forwarded.trust") })
    #expect(try load("trust: 192.0.2.5/32, keep: []", route).listeners[0].forwardedKeep == ["x-real-ip"])
  }
}
