// Many sites in one frontend, and the limits of the input.

import Control
import Migration
import Settings
import Testing

@Suite struct LargeFileTests {
  private func translate(_ frontend: [String], backendCount: Int = 3, map: [String] = []) throws -> Translation {
    var surroundings = Translation.Surroundings()
    surroundings.read = { $0 == "/map" ? map.joined(separator: "\n") : nil }
    let backends: [String] = (0..<backendCount).map { "backend b\($0)\nserver s 192.0.2.20:\(8000 + $0)" }
    let lines: [String] = ["defaults\nmode http\nfrontend web\nbind :80"] + frontend + backends
    return try Translation([.init(path: "f", text: lines.joined(separator: "\n"))], surroundings)
  }

  private func routes(_ translation: Translation) throws -> [RouteConfiguration] {
    #expect(!translation.notes.contains { $0.kind == .closed })
    return try Configuration.parse(Array((translation.yaml ?? "").utf8), file: "/afloat.yaml").listeners[0].routes
  }

  private let byMap: [String] = ["use_backend %[req.hdr(host),lower,map(/map)]"]

  @Test func `the hosts of a map share the routes of their backends`() throws {
    let routes = try routes(translate(byMap, map: (0..<900).map { "s\($0).example.org b\($0 % 3)" }))
    #expect(routes.count { !$0.match.hosts.isEmpty } == 6)
    for site in [0, 1, 500, 899] {
      #expect(routes.first { $0.match.hosts.contains("s\(site).example.org") }?.action == .pool("b\(site % 3)"))
    }
  }

  @Test func `no host of a map moves past a key that overlaps with it`() throws {
    let map: [String] = ["a.example.org b0", "B.example.org b1", "b.example.org b0", "a.example.org b2"]
    let routes = try routes(translate(byMap, map: map))
    #expect(routes.first { $0.match.hosts.contains("a.example.org") }?.action == .pool("b0"))
    #expect(routes.first { $0.match.hosts.contains("b.example.org") }?.action == .pool("b1"))
  }

  @Test func `sites with header rules of their own do not multiply`() throws {
    let sites: [String] = (0..<300).map {
      "acl s\($0) hdr(host) -i s\($0).example.org\nhttp-request set-header Site \($0) if s\($0)\nuse_backend b\($0 % 3) if s\($0)"
    }
    let routes = try routes(translate(sites + ["http-request deny if !s0 { path /private }"]))
    let own: [RouteConfiguration] = routes.filter { $0.match.hosts == ["s299.example.org"] }
    #expect(own.map(\.servesContent) == [false, true] && own.last?.action == .pool("b2"))
    #expect(routes.filter { $0.match.hosts == ["s0.example.org"] }.map(\.action) == [.pool("b0")])
  }

  @Test(arguments: [
    ("{ hdr_end(host) .example.org }", "{ hdr(host) a.example.org }"), ("{ path_beg /a }", "{ path /a/b }"),
    ("{ src 192.0.2.0/24 }", "{ src 192.0.2.128/25 }"), ("{ src 2001:db8::/32 }", "{ src 2001:db8::1 }"),
  ])
  func `a narrow rule counts only before a wide one`(_ wide: String, _ narrow: String) throws {
    func pools(_ rules: [String]) throws -> [String] {
      try routes(translate(rules + ["default_backend b2"])).flatMap(\.shares).map(\.pool)
    }
    #expect(try pools(["use_backend b0 if \(wide)", "use_backend b1 if \(narrow)"]) == ["b0"])
    #expect(try pools(["use_backend b1 if \(narrow)", "use_backend b0 if \(wide)"]) == ["b1", "b0"])
    // The wide route differs from the default, so the narrow one is needed although it equals the default.
    #expect(try pools(["use_backend b2 if \(narrow)", "use_backend b0 if \(wide)"]) == ["b2", "b0"])
  }

  @Test(arguments: ["inherit more than 100000 lines", "more than 16 MiB", "more than 50000 directives"])
  func `input that multiplies is refused`(_ cause: String) {
    func lines(_ line: String, _ count: Int) -> String { String(repeating: line + "\n", count: count) }
    let text: String =
      cause.hasPrefix("inherit")
      ? "defaults\n" + lines("retries 3", 400) + lines("backend b", 400)
      : cause.hasSuffix("MiB")
        ? "global\nsetenv A \(String(repeating: "x", count: 60_000))\n" + lines("node \"$A\"", 300)
        : "global\n" + lines("quiet", 50_000)
    let fault = #expect(throws: TranslationFault.self) { try Translation([.init(path: "f", text: text)]) }
    #expect(fault?.description.contains(cause) == true)
  }
}
