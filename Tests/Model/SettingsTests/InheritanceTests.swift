// `defaults:`: a file with them means the same as the file with every key written out, and each error is reported once.

import Control
import Settings
import Testing

@Suite struct InheritanceTests {
  private func file(_ defaults: String = "", listener: String = "", pool: String = "") -> String {
    """
    defaults: {\(defaults)}
    listeners:
      web: {bind: "*:443", pool: app, \(listener)}
    pools:
      app: {servers: {s1: "192.0.2.21:80"}, \(pool)}

    """
  }

  @Test(
    "a pool inherits",
    arguments: [
      ["balance: random_two", "", "balance: random_two"],
      ["balance: random_two", "balance: ~", ""],
      ["timeouts: {connect: 1s, idle: 2s}", "timeouts: {idle: 5s}", "timeouts: {connect: 1s, idle: 5s}"],
      ["timeouts: {connect: 1s, idle: 2s}", "timeouts: {idle: ~}", "timeouts: {connect: 1s}"],
      ["servers: {s2: \"192.0.2.22:80\"}", "", ""],
      ["passive: {failures: 2}", "passive: none", "passive: none"],
      ["tls: {name: a.example}", "tls: yes", "tls: {name: a.example}"],
      ["check: {http: /a, method: HEAD}", "check: {http: /b}", "check: {http: /b, method: HEAD}"],
      ["check: {http: /a, port: 81, rise: 7}", "check: tcp", "check: {tcp: yes, rise: 7}"],
      ["check: {http: /a}", "check: none", "check: none"],
      ["check: {rise: 7, method: HEAD}", "", "check: {tcp: yes, rise: 7}"],
      ["check: tls", "check: {rise: 7}", "check: {tls: yes, rise: 7}"],
      ["when_all_down: {pool: app}", "", ""],
    ])
  func poolInherits(_ row: [String]) throws {
    let (short, long) = (try parse(file("pools: {\(row[0])}", pool: row[1])), try parse(file(pool: row[2])))
    #expect(short.pools == long.pools)
  }

  @Test(
    "a listener inherits",
    arguments: [
      ["mode: tcp", "", "mode: tcp"],
      ["timeouts: {idle: 1s, tunnel: 2s}, served_by_header: X-By", "mode: tcp", "mode: tcp, timeouts: {tunnel: 2s}"],
      ["routes: [{respond: {}}], limits: {headers: 9}", "mode: tcp", "mode: tcp"],
      ["tls: {hsts: 1d}", "tls: {certificates: /a}", "tls: {certificates: /a, hsts: 1d}"],
      ["tls: {certificates: acme, acme: {}}", "tls: {certificates: /a}", "tls: {certificates: /a}"],
      ["tls: {min_version: 1.3}", "", ""],
      ["tls: {certificates: /a}", "tls: no", ""],
    ])
  func listenerInherits(_ row: [String]) throws {
    let (short, long) = (try parse(file("listeners: {\(row[0])}", listener: row[1])), try parse(file(listener: row[2])))
    #expect(short.listeners == long.listeners)
  }

  @Test("a pool behind a tcp listener skips defaults that need HTTP") func tcpPool() throws {
    let defaults = "pools: {affinity: cookie, balance: {hash: uri}, when_all_down: {respond: {}}}"
    let (short, long) = (try parse(file(defaults, listener: "mode: tcp")), try parse(file()))
    #expect(short.pools == long.pools)
    let checked = try parse(file("pools: {check: {http: /}}", listener: "mode: tcp"))
    #expect(checked.warnings.count { $0.contains("inherits an http check") } == 1)
  }

  @Test("a wrong default is reported once, inherited or not", arguments: ["", "keepalive: 1s"])
  func reportedOnce(_ own: String) {
    let text = file("pools: {keepalive: 9h}", pool: own) + "  b: {servers: {s1: \"192.0.2.22:80\"}, \(own)}\n"
    #expect(errors(text) == ["afloat.yaml:1:31: defaults.pools.keepalive is 9h (it must be from 1s to 2h)"])
  }

  @Test("a default that misfits one entry names that entry") func misfit() {
    let lines = errors(file("listeners: {tls: {certificates: /a, ports: 8443}}"))
    #expect(lines.count == 1 && lines[0].contains("listeners.web.tls.ports: the listener does not bind port 8443"))
  }
}
