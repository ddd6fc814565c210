// The statistics, the runtime socket and their names become `haproxy`, and the Prometheus exporter becomes the API. Both listen
// on loopback, at ports that no listener or server has, so no other route publishes them.

extension HAProxyTranslator {
  private static let usualAPIPort = 7780

  /// Whether a frontend serves nothing but statistics or metrics.
  func showsOnlyStatistics(_ frontend: Section, _ book: RuleBook) -> Bool {
    let used = book.backends(of: frontend)
    let responds = ([frontend] + used).flatMap(book.rules).contains { rule in
      switch rule.action {
      case .answer, .redirect, .close: !rule.line.exportsMetrics
      case .backend(let name): backends[name] == nil || pools[name] != nil
      default: false
      }
    }
    return !responds && frontend.head.children.contains { $0[0] == "stats" || $0.exportsMetrics }
  }

  private func freePort(from first: Int) -> Int {
    let lines: [Directive] = sections.flatMap { [$0.head] + $0.lines }
    let taken: [ClosedRange<Int>] = lines.flatMap { $0.words.dropFirst().prefix(3) }.flatMap { $0.parts(",") }
      .compactMap { SocketAddress($0).flatMap { Bind.ports($0.port) } }
    return (first...65_535).first { port in port != statisticsPort && !taken.contains { $0.contains(port) } } ?? first
  }

  func statisticsPool() -> String {
    if let name: String = draft.statisticsPool { return name }
    let port: Int = freePort(from: Self.usualAPIPort + 1)
    let pool: Mapping = Mapping(
      ["servers": .of(["agent": .text("127.0.0.1:\(port)")]), "check": "none", "passive": "none"],
      comment: "Each node's agent serves the statistics, at haproxy.statistics_port.")
    let name: String = draft.pools.add("statistics", .map(pool))
    (statisticsPort, draft.statisticsPool) = (port, name)
    return name
  }

  func addTools(_ proxies: [Section], _ rules: RuleBook) {
    var section: Mapping = Mapping([
      "sockets": RuntimeSockets(global: global).translate(), "statistics_port": statisticsPort.map(YAML.number),
    ])
    if !section.isEmpty {
      section["names"] = names.value
      addModes(proxies, rules, to: &section)
    }
    draft.others["haproxy"] = section.value
  }

  /// A backend's mode follows from its listeners, and is http without any. The statistics need each mode that differs from that.
  private func addModes(_ proxies: [Section], _ rules: RuleBook, to section: inout Mapping) {
    func isHTTP(_ proxy: Section) -> Bool { proxy.isHTTP && !proxy.hasImpliedMode }
    let tcpBackends: Set<String> = Set(
      proxies.filter { $0.isFrontend && !$0.isHTTP }.flatMap(rules.backends).map(\.name))
    var (frontends, backends) = (Mapping(), Mapping())
    for proxy in proxies where proxy.name.isForeignName {
      if proxy.isFrontend, proxy.hasImpliedMode { frontends[proxy.name] = "tcp" }
      let hasServers: Bool = proxy.lines.contains { $0[0].isOne(of: "server server-template") }
      if proxy.isBackend, !hasServers || pools[proxy.name] != nil && isHTTP(proxy) == tcpBackends.contains(proxy.name) {
        backends[proxy.name] = isHTTP(proxy) ? "http" : "tcp"
      }
    }
    (section["frontends"], section["backends"]) = (frontends.value, backends.value)
  }

  /// `kind` is a key of `haproxy.names`.
  func noteName(_ name: String, of kind: String, formerly former: String) {
    guard name.parts("/").last != former, former.isForeignName else { return }
    var known: Mapping = names[kind]?.mapping ?? Mapping()
    // With a single reference to the map, the change copies nothing.
    names[kind] = ""
    known[name] = .text(former)
    names[kind] = known.value
  }

  private func leadsToMetrics(_ proxy: Section) -> Bool {
    func exports(_ proxy: Section?) -> Bool { proxy?.lines.contains { $0[2] == "prometheus-exporter" } ?? false }
    return exports(proxy) || proxy.lines.contains { $0[0].hasSuffix("_backend") && exports(backends[$0[1]]) }
  }

  private func mayGuardMetrics(_ line: Directive, isOnTheWay: Bool) -> Bool {
    if line[0] == "stats" { return false }
    if line[0] == "bind" {
      return line[1].contains("/") || line.words.contains { $0.isOne(of: "verify crt-list interface namespace") }
    }
    if line.words.contains(where: { $0.isOne(of: "auth block deny reject tarpit silent-drop") }) { return true }
    guard isOnTheWay else { return false }
    // On the way to the exporter, any test of more than the path may keep clients out.
    let fetches =
      line[0] == "acl" ? [line[2]] : line.words.indices.filter { line[$0].hasSuffix("{") }.map { line[$0 + 1] }
    return fetches.contains { !$0.hasPrefix("path") }
  }

  func addAPI(_ proxies: [Section]) {
    let lines = proxies.flatMap(\.lines)
    guard lines.contains(where: \.exportsMetrics) else { return }
    let port: Int = freePort(from: Self.usualAPIPort)
    let isGuarded = proxies.contains { proxy in
      let isOnTheWay: Bool = leadsToMetrics(proxy)
      return proxy.lines.contains { mayGuardMetrics($0, isOnTheWay: isOnTheWay) }
    }
    draft.others["api"] = .of([
      "listen": .text("127.0.0.1:\(port)"), "token": .text("file:" + Translation.tokenFile),
      "metrics": isGuarded ? "token" : nil,
    ])
    for line in lines where line.exportsMetrics {
      line.note(
        .incomplete,
        "Prometheus must now scrape http://127.0.0.1:\(port)/metrics\(isGuarded ? " with the token" : ""), "
          + "and the metrics have other names. For access from other hosts, change `api.listen` and set `api.tls`.")
    }
  }
}

extension Directive {
  var exportsMetrics: Bool { self[1] == "use-service" && self[2] == "prometheus-exporter" }
}

extension String {
  /// Whether the section `haproxy` accepts this name.
  fileprivate var isForeignName: Bool { isPlainASCII && !contains(" ") && (1...255).contains(count) }
}
