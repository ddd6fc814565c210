// Statistics pages and the Prometheus exporter become the API. It listens only on loopback, at a port that no listener or server
// has, so no imported route publishes it.

extension HAProxyTranslator {
  private static let usualAPIPort = 7780

  /// Whether a frontend serves nothing but statistics, and so needs no listener.
  func showsOnlyStatistics(_ frontend: Section, _ book: RuleBook) -> Bool {
    let used = book.backends(of: frontend)
    let responds = ([frontend] + used).flatMap(book.rules).contains { rule in
      switch rule.action {
      case .answer, .redirect, .close: !rule.line.showsStatistics
      case .backend(let name): backends[name] == nil || pools[name] != nil
      default: false
      }
    }
    return !responds && frontend.head.children.contains(where: \.showsStatistics)
  }

  private func mayGuardMetrics(_ line: Directive, in proxy: Section) -> Bool {
    func exports(_ proxy: Section?) -> Bool { proxy?.lines.contains { $0[2] == "prometheus-exporter" } ?? false }
    if line[0] == "stats" { return false }
    if line[0] == "bind" {
      return line[1].contains("/") || line.words.contains { $0.isOne(of: "verify crt-list interface namespace") }
    }
    if line.words.contains(where: { $0.isOne(of: "auth block deny reject tarpit silent-drop") }) { return true }
    guard exports(proxy) || proxy.lines.contains(where: { $0[0].hasSuffix("_backend") && exports(backends[$0[1]]) })
    else { return false }
    // On the way to the exporter, any test of more than the path may keep clients out.
    let fetches =
      line[0] == "acl" ? [line[2]] : line.words.indices.filter { line[$0].hasSuffix("{") }.map { line[$0 + 1] }
    return fetches.contains { !$0.hasPrefix("path") }
  }

  func addAPI(_ proxies: [Section]) {
    let lines = proxies.flatMap(\.lines)
    guard lines.contains(where: \.showsStatistics) else { return }
    let servers = lines.all("server")
    let addresses = servers.map { $0[2] } + lines.all("server-template").map { $0[3] }
    let taken = Set(addresses.compactMap { SocketAddress($0)?.port.port })
    let port = (Self.usualAPIPort...65_535).first { !taken.contains($0) && !draft.isBound($0) } ?? Self.usualAPIPort
    let isExported = lines.contains { $0[2] == "prometheus-exporter" }
    let isGuarded = proxies.contains { proxy in proxy.lines.contains { mayGuardMetrics($0, in: proxy) } }
    draft.others["api"] = .of([
      "listen": .text("127.0.0.1:\(port)"), "token": .text("file:" + Translation.tokenFile),
      "metrics": isExported && !isGuarded ? nil : "token",
    ])
    for line in lines where line.showsStatistics {
      let replacement =
        line[0] == "stats"
        ? "Afloat's dashboard replaces this page, only at http://127.0.0.1:\(port), with a token instead of passwords. "
        : "Prometheus must now scrape http://127.0.0.1:\(port)/metrics\(isGuarded ? " with the token" : ""), "
          + "and the metrics have other names. "
      line.note(.changed, replacement + "For access from other hosts, change `api.listen` and set `api.tls`.")
    }
    for frontend in proxies where statisticsFrontends.contains(where: { $0 === frontend.head }) {
      let binds = frontend.lines.all("bind").flatMap { $0[1].parts(",") }.compactMap(SocketAddress.init)
      for server in servers {
        guard let target = SocketAddress(server[2]),
          binds.contains(where: {
            $0.port == target.port && target.host.isOne(of: "\($0.host) 127.0.0.1 ::1 localhost")
          })
        else { continue }
        server.note(
          .incomplete,
          "This server was HAProxy's own statistics page, so its requests now fail. "
            + "Remove its pool and routes, and use the dashboard."
        )
      }
    }
  }
}

extension Directive {
  /// For a line of a proxy.
  var showsStatistics: Bool { self[0] == "stats" || self[1] == "use-service" && self[2] == "prometheus-exporter" }
}
