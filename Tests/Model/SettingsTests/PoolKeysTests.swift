// The keys of a pool that say who gets what, when there is nobody, and what is done about failures.

import Control
import Primitives
import Settings
import Testing

@Suite("Pool keys") struct PoolKeysTests {
  private func pool(_ keys: String) throws -> PoolConfiguration {
    try parse(web.replacing("{servers:", with: "{\(keys), servers:")).pools[0]
  }

  @Test("a udp check may expect bytes, any response, or none") func udp() throws {
    #expect(try pool("check: {udp: {send: {hex: 00ff}, expect: A}}").check.kind == .udp(send: [0, 255], expect: [65]))
    #expect(try pool("check: {udp: {send: '', expect: ''}}").check.kind == .udp(send: [], expect: []))
    let quiet = try pool("check: {udp: {send: A}}").check
    #expect(quiet.kind == .udp(send: [65], expect: nil) && quiet.timeout == .seconds(4))
    #expect(quiet.fast == .seconds(2) && quiet.fall == 2)
    for wrong in [
      "udp", "{udp: {send: A}, timeout: 3s}", "{udp: {expect: A}}", "{udp: {send: A}, tls: yes}",
      "{udp: {send: A}, expect: B}",
    ] {
      #expect(throws: SettingsError.self) { try pool("check: \(wrong)") }
    }
  }

  @Test(
    "what a hash is taken of",
    arguments: [
      ("source", HashSubject.source), ("{source}", .source), ("uri", .uri), ("{uri: yes}", .uri),
      ("{header: X-User}", .header("X-User")), ("header X-User", .header("X-User")), ("{cookie: SID}", .cookie("SID")),
      ("cookie SID", .cookie("SID")),
    ]) func hashes(_ text: String, _ subject: HashSubject) throws
  {
    #expect(try pool("balance: {hash: \(text)}").balance == .hash(subject))
  }

  @Test("defaults") func defaults() throws {
    let pool = try pool("affinity: none")
    #expect(pool.slowStart == .zero && pool.whenAllDown == .error)
    #expect(pool.queue.size == 1000 && pool.queue.timeout == .seconds(5))
    #expect(pool.retry.on == [.connect, .reusedConnection, .lostConnection] && pool.retry.status.isEmpty)
    #expect(pool.retry.methods == PoolConfiguration.Retry.idempotent)
    let passive = try #require(pool.passive)
    #expect(passive.failures == 5 && passive.within == .seconds(10) && passive.eject == .seconds(30))
    #expect(passive.atMostPercent == 50)
    #expect(pool.servers[0].isBackup == false && pool.servers[0].host == nil)
  }

  @Test("keepalive of pools and listeners") func keepalive() throws {
    #expect(try pool("affinity: none").keepalive == .seconds(60) && pool("keepalive: 5m").keepalive == .seconds(300))
    let listeners = try parse(web.replacing("pool: app", with: "pool: app, keepalive: 10s")).listeners
    #expect(listeners.map(\.keepalive) == [.seconds(10)])
  }

  @Test(
    "servers of HTTP/2, and their check by gRPC",
    arguments: [
      ("grpc", ""), ("{grpc: \"\"}", ""), ("{grpc: yes}", ""), ("{grpc: shop.Orders, every: 1s}", "shop.Orders"),
    ])
  func http2(_ check: String, _ service: String) throws {
    let pool = try pool("protocol: h2, check: \(check)")
    #expect(pool.protocol == .h2 && pool.check.kind == .grpc(service: service))
    #expect(pool.misfits(in: .http).isEmpty && pool.misfits(in: .tcp).count == 1)
  }

  @Test("a check by gRPC hints at a forgotten protocol", arguments: [("", 1), ("protocol: h2, ", 0)])
  func forgottenProtocol(_ keys: String, _ count: Int) throws {
    let warnings = try parse(web.replacing("{servers:", with: "{\(keys)check: grpc, servers:")).warnings
    #expect(warnings.count { $0.hasSuffix("(add `protocol: h2` to the pool)") } == count)
  }

  @Test func `control requests ask for the start page, or for a path that the operator names`() throws {
    #expect(try pool("passive: {}").passive?.path == "/" && pool("passive: {path: /a?b}").passive?.path == "/a?b")
    #expect(throws: SettingsError.self) { try pool("passive: {path: status}") }
  }

  @Test(arguments: [
    ("tcp", "pool: app", "", true), ("tcp", "pool: front", "", true), ("tcp", "pool: other", "", true),
    ("http", "pool: app", "", false), ("http", "pool: other", "", false), ("tcp", "pool: app", "finish", false),
    ("tcp", "pool: app", "reset", true),
  ])
  func `backups that a tcp listener can reach are reset by default`(
    mode: String, target: String, written: String, resets: Bool
  ) throws {
    let read = try parse(
      """
      listeners: {db: {bind: ["*:5432"], mode: \(mode), \(target)}}
      pools:
        app:
          servers: {a: 192.0.2.21:5432, b: {address: 192.0.2.22:5432, backup: yes}}
          \(written.isEmpty ? "" : "on_failback: \(written)")
        front: {servers: {a: 192.0.2.23:5432}, when_all_down: {pool: app}}
        other: {servers: {a: 192.0.2.24:5432}}
      """)
    #expect(read.pools.map(\.onFailback) == [resets ? .reset : .finish, .finish, .finish])
    #expect(read.pools.map(\.onDown) == read.pools.map(\.onFailback))
    #expect(read.advice.count { $0.contains("on_down: finish") } == (resets ? 1 : 0))
    #expect(read.advice.count { $0.contains("on_failback: finish") } == (resets && written.isEmpty ? 1 : 0))
  }

  @Test("in mode http, backups keep their connections unless on_failback says otherwise") func failback() throws {
    #expect(try pool("on_failback: reset").onFailback == .reset)
    #expect(try pool("on_failback: finish") == parse(web).pools[0] && parse(web).pools[0].onFailback == .finish)
    #expect(throws: (any Error).self) { try pool("on_failback: yes") }
  }

  @Test(
    "only the default of client_body allows slow bodies",
    arguments: [("idle: 5s", true), ("client_body: auto", true), ("client_body: 30s", false)])
  func slowBodies(_ keys: String, _ allows: Bool) throws {
    let text: String = web.replacing("pool: app", with: "pool: app, timeouts: {\(keys)}")
    #expect(try parse(text).listeners[0].timeouts.allowsSlowBodies == allows)
  }

  @Test("everything said") func everything() throws {
    let pool = try pool(
      "slow_start: 30s, queue: {size: 5, timeout: 2s}, passive: {failures: 3, within: 1s, eject: 5s, at_most: 34%}, "
        + "retry: {attempts: 2, on: [connect, timeout, {status: [502, 503]}], methods: [GET, HEAD]}")
    #expect(pool.slowStart == .seconds(30) && pool.queue.size == 5 && pool.queue.timeout == .seconds(2))
    #expect(pool.passive?.failures == 3 && pool.passive?.atMostPercent == 34)
    #expect(pool.retry.on == [.connect, .timeout] && pool.retry.status == [502, 503])
    #expect(pool.retry.methods == ["GET", "HEAD"])
    #expect(try self.pool("passive: none").passive == nil)
    let staying = try self.pool("retry: {same_server: 3}").retry
    #expect(staying.attempts == 3 && staying.sameServer == 3 && staying.pause == .seconds(1))
    #expect(try self.pool("retry: {methods: safe, timeout: yes, status: 503}").retry.status == [503])
    let servers = try parse(
      web.replacing("\"192.0.2.21:8080\"", with: "{address: \"192.0.2.21:8080\", backup: yes, host: b.example}"))
    #expect(servers.pools[0].servers[0].isBackup && servers.pools[0].servers[0].host == "b.example")
  }

  @Test(
    "PROXY headers to servers", arguments: [("no", nil), ("v1", .v1), ("v2", .v2)] as [(String, ProxyHeaderVersion?)])
  func proxyHeaders(_ text: String, _ version: ProxyHeaderVersion?) throws {
    let keys = "{address: \"192.0.2.21:8080\", proxy_protocol: \(text)}"
    #expect(try parse(web.replacing("\"192.0.2.21:8080\"", with: keys)).pools[0].servers[0].proxyHeader == version)
  }

  @Test("a script that checks servers, with the rhythm of other checks") func checkScripts() throws {
    let check = "check: {script: /usr/local/bin/works, every: 5s, timeout: 50ms, fast: 100ms, port: 9}"
    let configuration = try parse(web.replacing("{servers:", with: "{\(check), servers:"))
    var expected = HealthCheckConfiguration(kind: .script(path: "/usr/local/bin/works"))
    (expected.every, expected.timeout, expected.fast) = (.seconds(5), .milliseconds(50), .milliseconds(100))
    expected.port = 9
    #expect(configuration.pools[0].check == expected)
    #expect(throws: Never.self) {
      try configuration.refuseUnusable(file: "a.yaml", program: { _ in nil }, group: { _ in nil })
    }
    let refusal = #expect(throws: SettingsError.self) {
      try configuration.refuseUnusable(
        file: "a.yaml", program: { $0 == "/usr/local/bin/works" ? "it is gone" : nil }, group: { _ in nil })
    }
    let words = "pool app is checked by /usr/local/bin/works, which every node must have: it is gone"
    #expect(refusal?.lines == ["a.yaml:4:16: " + words])
    #expect(configuration.programWarnings { _ in "it is gone" } == [words])
  }

  @Test func `folders and addresses that a machine lacks are named`() throws {
    let text = """
      cluster:
        name: zone-a
        interface: eth0
        key: file:cluster.key
        members: {n1: 192.0.2.11, n2: 192.0.2.12}
      vips:
        web: {addresses: [192.0.2.100/24]}
      listeners:
        web:
          bind: ["*:80", "127.0.0.1:81", "192.0.2.100:82", "192.0.2.12:83", "198.51.100.7:84", "198.51.100.8:85"]
          pool: app
          routes: [{match: {path_prefix: /docs}, static: {root: /srv/docs}}]
      pools:
        app: {servers: {s1: "192.0.2.21:80"}, when_all_down: {static: {root: /srv/sorry}}}
      """
    let configuration = try parse(text)
    #expect(
      configuration.bindWarnings([IPAddress("198.51.100.7")!])
        == ["listener web listens on 198.51.100.8:85, which is not an address of this machine, of a member or of a VIP"]
    )
    #expect(configuration.bindWarnings([]) == [], "not known")
    #expect(
      configuration.machineWarnings(
        program: { _ in nil }, folder: { $0 == "/srv/docs" ? "it is gone" : nil }, group: { _ in nil })
        == ["route web/0 cannot serve files from /srv/docs: it is gone"])
    #expect(
      configuration.folderWarnings { _ in "it is gone" } == [
        "when_all_down of pool app cannot serve files from /srv/sorry: it is gone",
        "route web/0 cannot serve files from /srv/docs: it is gone",
      ])
  }

  @Test(
    "mistakes about scripts",
    arguments: [
      (
        "{script: bin/works}",
        "pools.app.check.script: \"bin/works\" is not an absolute path (it must start with /, for instance "
          + "/usr/local/bin/app-works)"
      ),
      (
        "script",
        "pools.app.check: script needs a path (for instance {script: /usr/local/bin/app-works})"
      ),
      (
        "{script: /x, expect: {status: 200}}",
        "\"expect\" is valid only in an http check (remove it)"
      ),
      ("{script: /x, tcp: }", "pools.app.check is both tcp and script (keep one)"),
      (
        "{script: /x, every: 50ms}",
        "pools.app.check.every is 50ms (it must be from 100ms to 1h)"
      ),
    ]) func scriptMistakes(_ check: String, _ expected: String)
  {
    let lines = errors(web.replacing("{servers:", with: "{check: \(check), servers:"))
    #expect(lines.count == 1 && lines[0].hasSuffix(": " + expected), "\(lines)")
  }

  @Test("what a TCP check sends and expects is text, or bytes") func checkBytes() throws {
    func check(_ text: String) -> String { web.replacing("{servers:", with: "{check: {tcp: \(text)}, servers:") }
    #expect(
      try parse(check("{send: {hex: \"0000 0008 04d2 162f\"}, expect: N}")).pools[0].check.kind
        == .tcp(send: [0, 0, 0, 8, 4, 0xd2, 0x16, 0x2f], expect: [78]))
    for (text, expected) in [
      ("{send: \"\\xd2\"}", "has non-ASCII characters"),
      ("{send: {hex: \"0\"}}", "must be pairs of hexadecimal digits"),
      ("{send: {hex: \"zz\"}}", "must be pairs"), ("{send: !!binary \"AAAA\"}", "!!binary is not supported"),
    ] {
      let found = errors(check(text))
      #expect(found.count == 1 && found[0].contains(expected), "\(found)")
    }
  }

  @Test("a pool that stands in for another counts as used") func standIn() throws {
    let text = web + "  sorry: {servers: {s1: \"192.0.2.22:8080\"}}\n"
    let configuration = try parse(
      text.replacing("{servers: {s1: \"192.0.2.21", with: "{when_all_down: {pool: sorry}, servers: {s1: \"192.0.2.21"))
    #expect(configuration.pools[0].whenAllDown == .pool("sorry") && configuration.warnings.isEmpty)
  }

  @Test("a pool that stands in for one of a tcp listener has to suit it too") func standInOfTCP() {
    let text = """
      listeners:
        db: {bind: ["*:5432"], mode: tcp, pool: app}
      pools:
        app: {servers: {s1: "192.0.2.21:5432"}, when_all_down: {pool: spare}}
        spare: {servers: {s1: "192.0.2.22:5432"}, affinity: {cookie: {name: S}}}
      """
    #expect(
      errors(text) == [
        "afloat.yaml:2:43: listeners.db.pool: pool \"spare\" uses cookie affinity, which a tcp listener does not support "
          + "(set `affinity: source` in the pool, or `mode: http` in the listener)"
      ])
  }

  @Test(
    "pools whose clients go to and fro get cookies of different names",
    arguments: [
      ("{path_prefix: /api}", "", true), ("{host: a.test}", "", false), ("{host: a.test}", "{host: a.test}", false),
      ("{host: a.test, path: /api}", "", true), ("{host: a.test, path: /api}", "{host: a.test}", true),
      ("{host: a.test}", "{host: b.test}", false), ("{host: '*.a.test', path: /api}", "{host: b.a.test}", true),
    ]) func sharedCookies(_ first: String, _ second: String, _ clashes: Bool) throws
  {
    let last = second.isEmpty ? "- {pool: app}" : "- {match: \(second), pool: app}"
    let text = """
      listeners:
        web:
          bind: ["*:80"]
          routes:
            - {match: \(first), pool: api}
            \(last)
      pools:
        app: {servers: {s1: "192.0.2.21:80"}, affinity: cookie}
        api: {servers: {s1: "192.0.2.22:80"}, affinity: cookie}
      """
    func clashing(_ text: String) throws -> Set<String> {
      let file = try parse(text)
      return CookieClashes(file.listeners, file.pools).pools
    }
    #expect(try clashing(text) == (clashes ? ["api", "app"] : []))
    #expect(try clashing(text.replacing("cookie}\n  api", with: "{cookie: {name: S}}}\n  api")) == [])
    #expect(try clashing(text.replacing("cookie}", with: "cookie, affinity_group: both}")) == [])
  }

  @Test(arguments: [("*:443", true), ("192.0.2.1:443", true), ("192.0.2.2:443", false), ("*:8443", false)])
  func `the ports of one address share their cookies`(_ bind: String, _ clashes: Bool) throws {
    let file = try parse(
      """
      listeners: {a: {bind: "192.0.2.1:8443", pool: api}, b: {bind: "\(bind)", pool: app}}
      pools:
        app: {servers: {s1: "192.0.2.21:80"}, affinity: cookie}
        api: {servers: {s1: "192.0.2.22:80"}, affinity: cookie}
      """)
    #expect(CookieClashes(file.listeners, file.pools).pools.isEmpty != clashes)
  }

  @Test(
    "a server may be a name that is looked up",
    arguments: [
      "\"App.Example:8080\"", "{address: \"App.Example:8080\", weight: 100}", "{address: app.example:8080}",
    ]) func hostNames(_ text: String) throws
  {
    let server = try parse(web.replacing("\"192.0.2.21:8080\"", with: text)).pools[0].servers[0]
    #expect(server.hostName == "app.example" && server.endpoint == Endpoint(address: .anyV4, port: 8080))
    #expect(!server.hasAddress && server.authority == "app.example:8080" && server.weight == 100)
  }

  @Test(
    "what is no name and no address",
    arguments: [
      ("app.example", "\"app.example\" has no port (for instance app.example:80)"),
      ("300.1.1.1:80", "\"300.1.1.1\" is not an IP address or a host name (for instance 192.0.2.21:8080)"),
      ("a..b:80", "\"a..b\" is not an IP address or a host name (for instance 192.0.2.21:8080)"),
      ("app.example:0", "\"0\" is not a port (a port is a number from 1 to 65535)"),
    ]) func noHostNames(_ text: String, _ expected: String)
  {
    let lines = errors(web.replacing("192.0.2.21:8080", with: text))
    #expect(lines.count == 1 && lines[0].hasSuffix("pools.app.servers.s1: " + expected), "\(lines)")
  }

  @Test("all addresses of a name") func discovery() throws {
    func pool(_ servers: String) throws -> PoolConfiguration {
      try parse(web.replacing("{s1: \"192.0.2.21:8080\"}", with: servers)).pools[0]
    }
    var expected = PoolConfiguration.Discovery(name: "app.example", port: 8080)
    #expect(try pool("{dns: App.Example, port: 8080}").discovery == expected)
    expected.refresh = .seconds(2)
    #expect(try pool("{dns: app.example, port: 8080, refresh: 2s}").discovery == expected)
    #expect(try pool("{dns: app.example, port: 8080}").servers.isEmpty)
    #expect(try pool("{dns: \"app.example:8080\"}").servers.map(\.name) == ["dns"], "a server that is called so")
  }

  @Test(
    "what is wrong with addresses of a name",
    arguments: [
      ("{dns: app.example}", "needs \"port\" (the port that the servers listen on)"),
      ("{dns: 192.0.2.1, port: 80}", "dns: \"192.0.2.1\" is not the name of a host (for instance app.example)"),
      ("{dns: app.example, port: 80, refresh: 1ms}", "refresh is 1ms (it must be from 1s to 1h)"),
      ("{dns: app.example, port: 80, s1: \"192.0.2.1:80\"}", "(valid keys: dns, port, refresh)"),
    ]) func discoveryMistakes(_ servers: String, _ expected: String)
  {
    let lines = errors(web.replacing("{s1: \"192.0.2.21:8080\"}", with: servers))
    #expect(lines.count == 1 && lines[0].hasSuffix(expected), "\(lines)")
  }

  @Test("two servers of one name are told like two of one address") func sameHostNames() {
    let servers = "{s1: \"a.example:80\", s2: \"A.example:80\", s3: \"a.example:81\"}"
    let lines = errors(web.replacing("{s1: \"192.0.2.21:8080\"}", with: servers))
    #expect(lines.count == 1 && lines[0].hasSuffix("s2: a.example:80 is the address of server \"s1\" too (keep one)"))
  }

  @Test("the sorry site is an answer or a folder; its status is 503 unless another is given") func sorrySite() throws {
    #expect(
      try pool("when_all_down: {respond: {body: later, headers: {Retry-After: \"60\"}}}").whenAllDown
        == .respond(status: 503, body: "later", fields: [FieldText(name: "Retry-After", value: "60")]))
    #expect(
      try pool("when_all_down: {respond: {status: 200}}").whenAllDown == .respond(status: 200, body: "", fields: []))
    #expect(
      try pool("when_all_down: {static: {root: /srv/sorry}}").whenAllDown
        == .files(root: "/srv/sorry", index: "index.html"))
  }

  @Test("a tcp listener has no page to show") func sorrySiteOfTCP() {
    let text = web.replacing("{servers:", with: "{when_all_down: {respond: {}}, servers:")
    let lines = errors(text.replacing("pool: app}", with: "pool: app, mode: tcp}"))
    let words = "pool \"app\" has an HTTP page in when_all_down, which a tcp listener cannot send"
    #expect(
      lines.count == 1
        && lines[0].hasSuffix(
          words + " (set `when_all_down: {pool: NAME}` in the pool, or `mode: http` in the listener)")
    )
  }

  @Test(
    "mistakes are told with what would be right",
    arguments: [
      (
        "balance: {hash: {header: \"a b\"}}",
        "4:34: pools.app.balance.hash.header must be the name of a header, not \"a b\" (for instance header: X-User)"
      ),
      ("balance: {hash: cookie}", "4:25: pools.app.balance.hash: cookie needs a name (for instance {cookie: NAME})"),
      (
        "balance: {hash: {source, uri}}",
        "4:25: pools.app.balance.hash needs exactly one hash key, not 2 (source, uri, {header: NAME} or {cookie: NAME})"
      ),
      ("balance: {hash: url}", "4:25: pools.app.balance.hash cannot be \"url\" (did you mean \"uri\"?)"),
      (
        "when_all_down: {pool: nowhere}",
        "4:31: pools.app.when_all_down.pool: there is no pool \"nowhere\" (pools are app)"
      ),
      (
        "when_all_down: {pool: app}",
        "4:31: pools.app.when_all_down.pool: the fallback pools form a loop (set `when_all_down: error 503` on one of these pools)"
      ),
      (
        "when_all_down: 503",
        "4:24: pools.app.when_all_down cannot be \"503\" (error 503, {pool: NAME}, {static: {root: DIR}} or {respond: {body: TEXT}})"
      ),
      (
        "when_all_down: {pool: app, respond: {}}",
        "4:24: pools.app.when_all_down has pool and respond (keep one of them)"
      ),
      (
        "when_all_down: {}",
        "4:24: pools.app.when_all_down is empty (error 503, {pool: NAME}, {static: {root: DIR}} or {respond: {body: TEXT}})"
      ),
      (
        "when_all_down: {static: {root: sorry}}",
        "4:40: pools.app.when_all_down.static.root: \"sorry\" is not an absolute path (for instance /srv/www)"
      ),
      (
        "when_all_down: {respond: {status: 99}}",
        "4:43: pools.app.when_all_down.respond.status is 99 (it must be from 200 to 599)"
      ),
      (
        "retry: {methods: [POST]}",
        "4:27: pools.app.retry.methods[0]: \"POST\" is not an idempotent method, so it cannot be retried (write `idempotent`, `safe`, `none`, or a list of GET, HEAD, OPTIONS, TRACE, PUT, DELETE)"
      ),
      (
        "retry: {on: [conect]}",
        "4:22: pools.app.retry.on[0] cannot be \"conect\" (did you mean \"connect\"?)"
      ),
      (
        "queue: {size: -1}",
        "4:23: pools.app.queue.size must be a whole number, not \"-1\" (from 0 to 100000, without quotes)"
      ),
      (
        "passive: {at_most: 50}",
        "4:28: pools.app.passive.at_most must be a percentage, not \"50\" (from 0% to 100%, for instance 20%)"
      ),
    ]) func mistakes(_ keys: String, _ expected: String)
  {
    #expect(errors(web.replacing("{servers:", with: "{\(keys), servers:")) == ["afloat.yaml:" + expected])
  }
}
