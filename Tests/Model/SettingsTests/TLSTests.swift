// `tls:` of listeners, pools, servers and checks, and routes by SNI.

import Control
import Primitives
import Settings
import Testing

private func file(_ listener: String, pool: String = "servers: {s1: 192.0.2.21:8080}") -> String {
  "listeners: {web: {pool: app, \(listener)}}\npools: {app: {\(pool)}}\n"
}

private func https(_ tls: String) -> String { file("bind: ['*:80', '*:443'], tls: {\(tls)}") }
private func acme(_ keys: String) -> String { https("certificates: acme, acme: {contact: a@example.org, \(keys)}") }
private func pool(_ keys: String) -> String { file("bind: '*:80'", pool: keys) }

@Suite struct TLSTests {
  @Test func `a folder is all that a listener needs`() throws {
    #expect(try parse(https("certificates: /c/")).listeners[0].tls == ListenerTLS(certificates: .paths(["/c"])))
  }

  @Test func `paths are relative to the folder of the file`() throws {
    let parsed = try Configuration.parse(Array(https("certificates: c").utf8), file: "/etc/afloat/afloat.yaml")
    #expect(parsed.listeners[0].tls?.certificates == .paths(["/etc/afloat/c"]))
  }

  @Test func `every key of a listener is read`() throws {
    let keys =
      "certificates: [/b, /a], ports: [443, 80], redirect: no, hsts: 730d, min_version: 1.3, "
      + "client_ca: /ca, client_auth: optional, client_crl: /crl"
    let tls = try #require(parse(https(keys)).listeners[0].tls)
    #expect(tls.certificates == .paths(["/b", "/a"]) && tls.ports == [443, 80] && !tls.redirects)
    #expect(tls.hsts == .seconds(63_072_000) && tls.minimumVersion == .v13)
    #expect(tls.clients?.authorities == "/ca" && tls.clients?.revocations == "/crl" && tls.clients?.isRequired == false)
  }

  @Test func `names for ACME are brought into one form`() throws {
    let tls = try parse(acme("names: [WWW.example.org., www.example.org], ca: /ca")).listeners[0].tls
    #expect(tls?.acme?.names == ["www.example.org"] && tls?.acme?.authorities == "/ca")
  }

  @Test func `servers inherit from their pool key by key`() throws {
    let servers =
      "a: 192.0.2.1:1, b: {address: 192.0.2.1:2, tls: no}, c: {address: 192.0.2.1:3, tls: {name: c.example}}, "
      + "d: {address: 192.0.2.1:4, host: 'd.example:8443'}"
    let found = try parse(pool("tls: {ca: /ca}, servers: {\(servers)}")).pools[0].servers.map(\.tls)
    #expect(found.map { $0?.authorities } == ["/ca", nil, "/ca", "/ca"])
    #expect(found.map { $0?.name } == [nil, nil, "c.example", "d.example"])
  }

  @Test func `members and servers by DNS inherit too`() throws {
    let members = try parse(cluster + pool("tls: yes, servers: {members: yes, port: 1}")).pools[0]
    #expect(members.servers.map(\.tls) == [ServerTLS(), ServerTLS(), ServerTLS()])
    let found = try parse(pool("tls: yes, servers: {dns: app.example, port: 1}")).pools[0]
    #expect(found.discovery?.tls?.name == "app.example")
  }

  @Test(arguments: [("tls", true), ("{tls: yes}", true), ("{http: /, tls: no}", false), ("tcp", Bool?.none)])
  func `a check says whether it speaks TLS`(_ check: String, _ expected: Bool?) throws {
    #expect(try parse(pool("servers: {a: 192.0.2.1:1}, check: \(check)")).pools[0].check.usesTLS == expected)
  }

  @Test func `a route by SNI hides only routes for the same names`() throws {
    let routes = ["A.example", "b.example", "a.example"].map { "{match: {sni: \($0)}, pool: app}" }
    let warnings = try parse(file("bind: '*:443', mode: tcp, routes: [\(routes.joined(separator: ", "))]")).warnings
    #expect(warnings.map { $0.prefix(11) } == ["route web/2"])
  }

  @Test func `a reload names changes by the keys of the file`() throws {
    func changes(_ before: String, _ after: String) throws -> [String] { try parse(before).changes(to: parse(after)) }
    let plain = https("certificates: /c")
    #expect(try changes(file("bind: ['*:80', '*:443']"), plain) == ["listeners.web.tls.certificates is new: /c"])
    #expect(try changes(plain, https("certificates: /c, hsts: 365d")) == ["listeners.web.tls.hsts is new: 365d"])
    #expect(
      try changes(acme("names: a.org"), acme("names: [a.org, b.org]")) == [
        "listeners.web.tls.acme.names: a.org → [a.org, b.org]"
      ]
    )
    let servers = "servers: {dns: app.example, port: 1}"
    #expect(
      try changes(pool("\(servers), tls: yes"), pool("\(servers), tls: {verify: no}, check: tls"))
        == ["pools.app.tls is no longer yes", "pools.app.tls.verify is new: no", "pools.app.check is new: tls"])
  }

  @Test(arguments: [
    (https(""), "needs \"certificates\""),
    (https("certificates: '-----BEGIN'"), "is not a path"),
    (https("certificates: []"), "has 0 entries"),
    (https("certificates: acme"), "needs \"acme\""),
    (https("certificates: /c, acme: {}"), "write `certificates: acme`"),
    (https("certificates: /c, ports: 8443"), "choose from 80, 443"),
    (https("certificates: /c, hsts: yes"), "for instance 365d"),
    (https("certificates: /c, hsts: 999999999999999d"), "up to 3650d"),
    (https("certificates: /c, min_version: 1.1"), "write 1.2 or 1.3"),
    (https("certificates: /c, client_crl: /crl"), "needs client_ca"),
    (acme("names: ['*.example.org']"), "use certificate files"),
    (acme("names: [192.0.2.1]"), "is not a host name"),
    (acme("names: a.org, directory: 'http://ca.example'"), "is not an https URL"),
    (file("bind: '*:443', tls: {certificates: acme, acme: {contact: a@b.org, names: b.org}}"), "add \"*:80\""),
    (file("bind: '*:8443', tls: {certificates: /c}"), "write `ports: [8443]` under `tls`"),
    (file("bind: '*:443', mode: tcp, tls: {certificates: /c, hsts: 1h}"), "no meaning in a tcp listener"),
    (file("bind: '*:443', mode: tcp, routes: [{match: {sni: 192.0.2.1}, pool: app}]"), "never send an IP address"),
    (pool("tls: maybe, servers: {a: 192.0.2.1:1}"), "yes, no or {"),
  ]) func `a mistake gets one message`(_ text: String, _ expected: String) {
    let lines = errors(text)
    #expect(lines.count == 1 && lines[0].contains(expected), "\(lines)")
  }
}
