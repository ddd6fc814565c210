// Address lists in files: their syntax, errors and limits, and their place in reloads, `apply` and the warnings.

import Control
import Primitives
import Settings
import Testing

@Suite struct AddressListTests {
  private static let deny = "{match: {source: file:list}, respond: {status: 403}}"

  private func text(_ routes: String = deny, _ keys: String = "") -> String {
    """
    listeners: {web: {bind: ["*:80"], routes: [\(routes)], pool: app, \(keys)}}
    pools: {app: {servers: {s1: "192.0.2.21:8080"}}}
    """
  }

  private func load(_ list: [UInt8]?, _ text: String? = nil, mustStart: Bool = false) throws(SettingsError)
    -> Configuration
  {
    let files = ["/e/afloat.yaml": Array((text ?? self.text()).utf8), "/e/list": list]
    return try LoadedConfiguration.load(path: "/e/afloat.yaml", mayLackPages: mustStart) { path, _ throws(FileFault) in
      guard let bytes = files[path] ?? nil else { throw FileFault(cause: "no such file", isAbsent: true) }
      return FileContents(bytes: bytes, mode: 0o644)
    }.configuration
  }

  private func refusal(_ list: [UInt8]?) -> [String] {
    do { _ = try load(list) } catch { return error.problems.map(\.message) }
    return []
  }

  @Test func `a file works however it was saved`() throws {
    let text =
      "\u{feff}192.0.2.7\r\n# Büro\r\n\r\n\t198.51.100.0/24 ; SBL1 \r\n2001:db8::/32#a\r\n::ffff:203.0.113.9\r\n::ffff:0:0/96"
    let expected = ["192.0.2.7/32", "198.51.100.0/24", "2001:db8::/32", "203.0.113.9/32", "::ffff:0:0/96"]
    let utf16: [UInt8] = text.utf16.flatMap { [UInt8($0 & 255), UInt8($0 >> 8)] }
    for bytes in [Array(text.utf8), utf16, Array(text.utf8) + [35, 0xfc], text.utf8.filter { $0 != 10 }] {
      #expect(try load(bytes).addressLists[0].networks.map(\.description) == expected)
    }
  }

  @Test(arguments: [
    ("192.0.2.1;192.0.2.2;192.0.2.3", true), ("192.0.2.1; typo; 2001:db8::/32 # all", true), ("; 192.0.2.1", false),
    ("192.0.2.1 ; SBL1", false), ("192.0.2.1 # old; 192.0.2.2", false), ("192.0.2.1 ; 192.0.2.2 has left", false),
  ]) func `addresses after a semicolon void the rule`(_ line: String, _ isVoid: Bool) throws {
    let messages = try load(Array("198.51.100.7\r\n\(line)\r\n".utf8)).voidAccessRules.keys
    #expect(messages.map { $0.contains("/e/list:2: the addresses after ;") } == (isVoid ? [true] : []))
  }

  @Test func `errors name the file and the line, and repeat no text`() {
    let found = refusal(
      Array("192.0.2.1\nswordfish\n\n192.0.2.0/33\n192.0.2.1 192.0.2.2\n192.0.2.1/0\n192.0.2.1/\n".utf8))
    #expect(
      found.map { $0.prefix { $0 != " " } } == ["/e/list:2:", "/e/list:4:", "/e/list:5:", "/e/list:6:", "/e/list:7:"])
    #expect(!found.joined().contains("swordfish"))
    #expect(refusal(Array(String(repeating: "x\n", count: 50).utf8)).count == 10)
    #expect(refusal(nil) == ["cannot use the address list /e/list: no such file"])
  }

  @Test(arguments: [
    (deny, "", false), ("{match: {not: {source: file:list}}, respond: {status: 403}}", "", true),
    ("{match: {path: /admin, peer: file:list}, pool: app, exempt: yes}", "", true),
    ("{pool: app}", "forwarded: {trust: file:list}", true),
  ])
  func `a cut line gets a warning, and voids a rule that admits its clients`(
    _ route: String, _ keys: String, _ admits: Bool
  ) throws {
    let lines = (1...20).map { "192.0.2.\($0)/24\n" }.joined() + "198.51.100.0/24\n"
    let (usual, cut) = (
      try load(Array(lines.utf8), text(route, keys)), try load(Array(lines.dropLast(2).utf8), text(route, keys))
    )
    #expect(
      usual.warnings.contains { $0.hasPrefix("/e/list:1: 192.0.2.1/24 has bits") } && usual.voidAccessRules.isEmpty)
    #expect(cut.warnings.contains { $0.contains("/e/list:21: 198.51.100.0/2 has bits") })
    #expect(cut.voidAccessRules.count == (admits ? 1 : 0))
  }

  @Test func `lists have limits`() {
    #expect(refusal([UInt8](repeating: 10, count: 8 << 20 + 1))[0].hasSuffix("larger than 8 MiB"))
    let file = AddressFile(path: "l", room: 1) { _, _ in FileContents(bytes: Array("::1\n::2".utf8), mode: 0) }
    #expect(file.errors[0].hasSuffix("more than 500000 entries"))
    func trusting(_ count: Int) -> [String] {
      errors(
        text(Self.deny, "forwarded: {trust: [\((1...count).map { "'2001:db8::\($0)/128'" }.joined(separator: ","))]}"))
    }
    #expect(trusting(1000) == [] && trusting(1001)[0].contains("write file:PATH"))
    #expect(errors(text("{match: {source: {file: a}}, pool: app}"))[0].hasSuffix("(for instance file:a)"))
  }

  @Test func `a reload sees other entries, but no other comments`() throws {
    let before = try load(Array("192.0.2.1".utf8))
    #expect(try before.changes(to: load(Array("192.0.2.1 # a".utf8))) == [])
    #expect(try before.changes(to: load(Array("192.0.2.2".utf8))) == ["address list /e/list changes: 1 → 1 entries"])
    #expect(try load([]).warnings == ["the address list /e/list has no entries, so it matches no client"])
  }

  @Test func `apply sends a list, and a rollback may restore it`() throws {
    let named = try load([]).namedFiles(in: Array(text().utf8), file: "/e/afloat.yaml")
    #expect(named.paths.contains("/e/list") && named.secrets.isEmpty)
  }

  @Test func `without its proxies, no authentication server judges their address`() throws {
    let file = text(
      "{auth: {forward: {pool: app, path: /}}, pool: app}", "forwarded: {trust: [file:list], client: x-forwarded-for}")
    #expect(throws: SettingsError.self) { try load([], file) }
    let started = try load([], file, mustStart: true)
    #expect(!started.addressLists[0].isUsable)
    #expect(started.listeners[0].lockingRoutes(without: ["/e/list"]).routes[0].action != .pool("app"))
  }

  @Test func `a locked route still guards against other spellings of its path`() throws {
    #expect(try load([]).listeners[0].lockingRoutes(without: ["/e/list"]).routes[0].protects)
  }

  @Test func `without its list a route refuses all that it might have matched`() throws {
    let routes = "{match: {path: /a, not: {peer: file:list}}, pool: app}, {match: {source: 192.0.2.0/24}, pool: app}"
    func locked(_ keys: String) throws -> [RouteConfiguration] {
      try load(nil, text(routes, keys), mustStart: true).listeners[0].lockingRoutes(without: ["/e/list"]).routes
    }
    let (plain, proxied) = try (locked(""), locked("forwarded: {trust: file:list, client: x-forwarded-for}"))
    let written = try parse(text("{match: {path: /a}, pool: app}, {match: {source: 192.0.2.0/24}, pool: app}"))
    #expect(plain.map(\.match) == written.listeners[0].routes.map(\.match))
    #expect(plain.map(\.exception.isEmpty) == [true, true])
    #expect(plain.map(\.shares.isEmpty) == [true, false])
    #expect(proxied[1].match.isEmpty && proxied[1].exception.isEmpty && proxied[1].shares.isEmpty)
  }

  @Test func `the warnings know that a list is a condition`() throws {
    let (list, later) = (Array("192.0.2.1".utf8), ", {match: {path: /a}, respond: {status: 403}}")
    #expect(try load(list, text(Self.deny + later)).warnings == [])
    #expect(try load(list, text(Self.deny + ", " + Self.deny)).warnings[0].contains("never reached"))
    let cdn = text(
      "{match: {source: 192.0.2.0/24}, respond: {status: 403}}",
      "forwarded: {trust: file:list, client: x-forwarded-for}")
    #expect(try load(list, cdn).warnings == [])
    #expect(try load(Array("192.0.2.1\n0.0.0.0/0".utf8), cdn).voidAccessRules.count == 1)
  }
}
