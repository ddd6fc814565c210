// Differences from HAProxy that no single line causes. A section gets a note only if its own lines suggest that one matters.
// The manual lists the others, so that they do not bury the notes about the file.

extension HAProxyTranslator {
  /// The usual ports of Squid, Apt-Cacher NG and Privoxy.
  private static let forwardProxyPorts: String = "3128 3142 8118"
  private static let forwardProxyNames: [String] = "squid privoxy tinyproxy aptcacher forwardproxy".fields

  func noteGeneralDifferences(_ proxies: [Section]) {
    let serving: [Directive] = proxies.map(\.head).filter {
      listeners[ObjectIdentifier($0)] != nil && !showsStatistics($0)
    }
    let names: [String] = serving.flatMap { listeners[ObjectIdentifier($0)] ?? [] }
    let hasHTTP: Bool = names.contains { draft.listeners[$0]?.mapping?["mode"] == nil }
    let examples: String =
      hasHTTP
      ? "stricter parsing of HTTP, and URLs that reach servers without scheme and host" : "resets instead of closes"
    serving.first?.note(
      .changed,
      "Some differences apply to every configuration, such as \(examples). "
        + "See /usr/share/doc/afloat/docs/reference/import.md#general-differences.")
  }

  func noteHTTPDifferences(_ frontend: Section, _ used: [Section], routes: [YAML]) {
    if used.contains(where: { $0.closing == nil }) {
      frontend.closing?.note(
        .changed,
        "This option is ignored in a frontend, so connections now stay open between requests. "
          + "To close server connections after each request, set `reuse: never` in the pool.")
    }
    if routes.contains(where: Self.matchesPaths), !showsStatistics(frontend.head) {
      let protects = routes.flatMap(\.items).compactMap(\.mapping).contains {
        $0["auth"] != nil || (400..<500).contains($0["respond"]?.mapping?["status"]?.integer ?? 0)
      }
      frontend.head.note(
        .changed,
        "Path rules now see the decoded and normalised path, so a rule for /a also matches /%61 and //a. "
          + "Invalid percent-encoding gets 400"
          + (protects ? ", and so do .. and another spelling of a protected or denied path (/ADMIN for /admin)." : "."))
    }
    for backend in used where pools[backend.name] != nil && Self.seemsForwardProxy(backend, behind: frontend) {
      backend.head.note(
        .incomplete,
        "These servers seem to be forward proxies. Afloat sends them an absolute URL as a path, removes Proxy-Authorization, "
          + "and refuses CONNECT. If clients use them as proxies, set `mode tcp` here and in the frontend, and import again."
      )
    }
  }

  private func showsStatistics(_ head: Directive) -> Bool { statisticsFrontends.contains { $0 === head } }

  private static func matchesPaths(_ routes: YAML) -> Bool {
    let matches: [Mapping] = routes.items.compactMap { $0.mapping?["match"]?.mapping }
    return (matches + matches.compactMap { $0["not"]?.mapping }).flatMap(\.entries).contains {
      $0.key.hasPrefix("path")
    }
  }

  /// No directive marks a forward proxy, so its usual ports and names have to.
  private static func seemsForwardProxy(_ backend: Section, behind frontend: Section) -> Bool {
    let servers: [Directive] = backend.lines.filter { $0[0].isOne(of: "server server-template") }
    let addresses: [String] =
      servers.map { $0[$0[0] == "server" ? 2 : 3] } + frontend.all("bind").flatMap { $0[1].parts(",") }
    let names: [String] = ([backend.name] + servers.map { $0[1] }).map { $0.lowercased().filter(\.isLetter) }
    return addresses.contains { SocketAddress($0)?.port.isOne(of: forwardProxyPorts) == true }
      || names.contains { name in forwardProxyNames.contains { name.contains($0) } }
      || [frontend, backend].contains { !$0.all("option", "http-use-proxy-header").isEmpty }
  }
}
