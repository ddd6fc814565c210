// What a reload says that it changes.

import Settings
import Testing

@Suite struct ChangesTests {
  private let before = """
    listeners:
      web: {bind: ["*:80"], pool: app}
    pools:
      app:
        servers: {s1: "192.0.2.21:8080", s2: "192.0.2.22:8080"}
        check: {http: /, every: 2s}
      old: {servers: {o1: "192.0.2.31:80"}}
    """

  @Test func `the same meaning in other words is no change`() throws {
    let same = before.replacing("every: 2s", with: "every: 2000ms") + "\n# a remark\n"
    #expect(try parse(before).changes(to: parse(same)).isEmpty)
  }

  @Test func `what comes, what goes and what is different is named`() throws {
    let after = """
      listeners:
        web: {bind: ["*:80"], pool: new, timeouts: {idle: 30s}}
      pools:
        app:
          servers: {s1: {address: "192.0.2.21:8080", weight: 50}, s3: "192.0.2.23:8080"}
          check: {http: /, every: 1s}
        new: {servers: {n1: "192.0.2.41:80"}}
      """
    #expect(
      try parse(before).changes(to: parse(after)) == [
        "listeners.web.pool: app → new", "listeners.web.timeouts.idle is new: 30s",
        "pools.app.servers.s1.weight is new: 50", "pools.app.servers.s2 is removed: it was 192.0.2.22:8080",
        "pools.app.servers.s3 is new: 192.0.2.23:8080", "pools.app.check.every: 2s → 1s",
        "pools.old is removed: it was {servers: {o1: 192.0.2.31:80}}",
        "pools.new is new: {servers: {n1: 192.0.2.41:80}}",
      ])
  }

  @Test func `a default shows at the entries that inherit it, and moving a key there is no change`() throws {
    let shared = try parse(before + "\ndefaults: {pools: {check: {every: 1s}}}")
    #expect(
      try parse(before).changes(to: shared) == ["pools.old.check.every is new: 1s", "pools.old.check.tcp is new: yes"])
    let moved = before.replacing(", pool: app", with: "") + "\ndefaults: {listeners: {pool: app}}"
    #expect(try parse(before).changes(to: parse(moved)).isEmpty)
  }

  @Test func `the order of servers is a change, and that of pools is none`() throws {
    func file(_ servers: String, _ pools: (String, String) -> String) throws -> Configuration {
      let both = pools("app: {servers: {\(servers)}}", "old: {servers: {o: 192.0.2.3:80}}")
      return try parse("listeners: {web: {bind: '*:80', pool: app}}\npools: {\(both)}")
    }
    let first = try file("a: 192.0.2.1:80, b: 192.0.2.2:80") { "\($0), \($1)" }
    #expect(try first.changes(to: file("a: 192.0.2.1:80, b: 192.0.2.2:80") { "\($1), \($0)" }).isEmpty)
    let swapped = try file("b: 192.0.2.2:80, a: 192.0.2.1:80") { "\($0), \($1)" }
    #expect(first.changes(to: swapped) == ["pools.app.servers: the order changes"])
  }

  @Test func `a long list names the entries that come and go`() throws {
    func file(_ numbers: ClosedRange<Int>) throws -> Configuration {
      let trusted = numbers.map { "198.51.100.\($0)/32" }.joined(separator: ", ")
      return try parse(web.replacing("pool: app", with: "pool: app, forwarded: {trust: [\(trusted)]}"))
    }
    #expect(
      try file(1...20).changes(to: file(2...21)) == [
        "listeners.web.forwarded.trust loses 198.51.100.1/32", "listeners.web.forwarded.trust gains 198.51.100.21/32",
      ])
  }

  @Test func `the content of a password file and of an error page is named, but not shown`() throws {
    func load(_ secret: String) throws -> Configuration {
      let keys = "pool: app, error_pages: {5xx: page}, routes: [{auth: {basic: 'file:users'}, pool: app}]"
      let files = [
        "/e/afloat.yaml": web.replacing("pool: app", with: keys), "/e/users": "u:{PLAIN}\(secret)\n", "/e/page": secret,
      ]
      return try LoadedConfiguration.load(path: "/e/afloat.yaml") { path, _ throws(FileFault) in
        FileContents(bytes: Array((files[path] ?? "").utf8), mode: 0o600)
      }.configuration
    }
    #expect(try load("one").changes(to: load("one")).isEmpty)
    #expect(
      try load("one").changes(to: load("two")) == ["password file /e/users changes", "error page /e/page changes"])
  }

  static let routeSecrets: [(String, String, String)] =
    [
      "match: {header: {X-Key: SECRET}}", "match: {header_regex: {X-Key: SECRET}}",
      "match: {cookie: {key: [a, SECRET]}}",
      "match: {not: {query: {key: SECRET}}}", "headers: {request: {set: {X-Key: SECRET}}}",
      "headers: {response: {add: {X-Key: {template: 'SECRET{host}'}}}}",
      "headers: {on_response: [{match: {header: {X-Key: SECRET}}, set: {X-Key: SECRET}}]}",
      "rewrite: {path: {template: '{path}?key=SECRET'}}", "auth: {forward: {pool: app, path: '/verify?key=SECRET'}}",
    ].map { ("{\($0), pool: app}", "", "") }

  /// Each is a part of a file: of a route, of a pool, or of its top level.
  static let secrets: [(String, String, String)] = [
    ("{respond: {body: SECRET, headers: {X-Key: SECRET}}}", "", ""),
    ("{redirect: {to: 'https://u:SECRET@a.example/?key=a@SECRET'}}", "", ""),
    ("", "check: {http: '/up?key=SECRET', headers: {X-Key: SECRET}}", ""),
    ("", "check: {tcp: [{send: AUTH SECRET, expect: SECRET}]}", ""), ("", "check: {tcp: {send: AUTH SECRET}}", ""),
    ("", "", "alerts: [{webhook: 'https://h.example/SECRET'}]"),
    ("", "", "vips: {v: {addresses: [192.0.2.100/24], requires: [{script: /bin/true, args: [SECRET]}]}}"),
    (
      "", "",
      "services: {db: {kind: postgresql, postgresql: {settings: {archive_command: SECRET}, "
        + "hba: ['host all all 192.0.2.0/24 ldap ldapbindpasswd=SECRET']}}}"
    ),
  ]

  @Test(arguments: routeSecrets + secrets) func `no line shows a secret`(_ route: String, _ pool: String, _ top: String)
    throws
  {
    let text =
      cluster + "listeners: {web: {bind: '*:80', pool: app, routes: [\(route.isEmpty ? "{pool: app}" : route)]}}\n"
      + "pools: {app: {servers: {s1: 192.0.2.21:8080}, \(pool)}}\n\(top)"
    let files = try [text, text.replacing("SECRET", with: "SECRET2"), cluster + web, cluster].map(parse)
    for (one, other) in [(0, 1), (0, 2), (2, 0), (0, 3), (3, 0)] {
      let lines = files[one].changes(to: files[other])
      #expect(!lines.isEmpty && !lines.joined().contains("SECRET"), "\(lines)")
    }
  }

  @Test func `routes are told apart by their names, or by what they match`() throws {
    func parsed(_ routes: String) throws -> Configuration {
      try parse(
        """
        listeners:
          web: {bind: ["*:80"], pool: app, routes: [\(routes)]}
        pools:
          app: {servers: {s1: "192.0.2.21:8080"}}
          old: {servers: {o1: "192.0.2.31:80"}}
        """)
    }
    let (a, b) = ("{match: {path: /a}, pool: app}", "{match: {host: b.example, method: GET}, pool: app}")
    let named = "{name: api, match: {path_prefix: /api}, pool: app}"
    #expect(
      try parsed("\(a), \(named)").changes(to: parsed("\(b), \(a), \(named.replacing("pool: app", with: "pool: old"))"))
        == [
          "listeners.web.routes[0] is new: {match: {host: b.example, method: GET}, pool: app}",
          "listeners.web.routes[api].pool: app → old",
        ])
    #expect(
      try parsed("\(a), \(b)").changes(to: parsed(a)) == [
        "listeners.web.routes[1] is removed: it was {match: {host: b.example, method: GET}, pool: app}"
      ])
    #expect(
      try parsed("\(a), \(b)").changes(to: parsed("\(b), \(a)")) == [
        "listeners.web.routes: the order changes"
      ])
  }

  @Test func `members and VIPs are named, the rest of the cluster by its keys`() throws {
    let vips = "vips:\n  web: {addresses: [192.0.2.100/24]}\n"
    let other = cluster.replacing("n3: 192.0.2.13", with: "n4: 192.0.2.14") + vips
    let changes = try parse(cluster + vips).changes(
      to: parse(other.replacing("name: zone-a", with: "name: zone-a\n  heartbeat: 20ms")))
    #expect(
      changes == [
        "cluster.members.n3 is removed: it was 192.0.2.13", "cluster.members.n4 is new: 192.0.2.14",
        "cluster.heartbeat is new: 20ms",
      ])
    #expect(try parse(web).changes(to: parse(cluster + web)).contains("cluster.name is new: zone-a"))
  }

  @Test(
    "routes that nobody reaches are named, and no others",
    arguments: [
      ("{path_prefix: /a}", "{path: /a/b}", true), ("{path_prefix: /a}", "{path_prefix: [/a/b, /a]}", true),
      ("{path_prefix: /}", "{path_regex: '^/x'}", true), ("{path_prefix: /a}", "{path: /ab}", false),
      ("{path_prefix: /a}", "{path: [/a/b, /c]}", false), ("{path: /a}", "{path: /a, method: GET}", true),
      ("{path: /a, method: GET}", "{path: /a}", false), ("{host: a.example}", "{host: a.example, path: /x}", true),
      ("{host: a.example}", "{host: [a.example, b.example]}", false),
      ("{path_prefix: /a, not: {method: GET}}", "{path: /a/b}", false),
      ("{header: {X-A: 1}}", "{header: {X-A: 1}, path: /a}", true), ("{header: {X-A: 1}}", "{header: {X-A: 2}}", false),
      ("{source: 192.0.2.0/24}", "{source: 192.0.2.0/24, path: /a}", true),
      ("{source: 192.0.2.0/24}", "{path: /a}", false),
    ])
  func hidden(_ first: String, _ second: String, _ isHidden: Bool) throws {
    let configuration = try parse(
      """
      listeners:
        web: {bind: ["*:80"], pool: app, routes: [{match: \(first), pool: app}, {match: \(second), pool: app}]}
      pools:
        app: {servers: {s1: "192.0.2.21:8080"}}
      """)
    let warning =
      "route web/1 is never reached: the earlier route web/0 matches all of its requests (move web/1 above web/0)"
    #expect(configuration.warnings == (isHidden ? [warning] : []))
  }
}
