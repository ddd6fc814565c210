// A frontend becomes listeners. Its rules are worked out for each bind, where `ssl_fc` and `dst_port` are constants, and
// binds with the same result share a listener.

extension HAProxyTranslator {
  private static let maximumBinds = 16
  /// Afloat's defaults for `limits`.
  private static let usualConnections = 20_000
  private static let usualHeadSize = 16_384

  func addListeners(_ frontend: Section, _ rules: RuleBook) {
    let used = rules.backends(of: frontend)
    let addresses = [frontend.head[2]] + frontend.all("bind").flatMap { $0[1].parts(",") }
    let ownPorts = addresses.compactMap { SocketAddress($0)?.port }
    let pages: [StatisticsPage] = ([frontend] + used).compactMap(StatisticsPage.init)
    for page in pages {
      let path = page.uri.parts("?")[0]
      for port in ownPorts { draft.statistics.append(port.isOne(of: "80 443") && path != "/" ? [path] : [port, path]) }
    }
    if showsOnlyStatistics(frontend, rules) {
      for port in ownPorts { draft.statistics.append([port]) }
      statisticsFrontends.append(frontend.head)
      if pages.isEmpty { return frontend.head.takeBlock() }
    }
    // HAProxy reads HTTP as soon as the backend does.
    let isHTTP = frontend.isHTTP || !used.isEmpty && used.allSatisfy(\.isHTTP)
    var groups: [(binds: [Bind], body: Mapping)] = []
    for bind in binds(of: frontend, isHTTP: isHTTP) {
      let compiler = RouteCompiler(rules, frontend: frontend, bind: bind, isHTTP: isHTTP)
      var body = compiler.compile()
      guard !body.isEmpty else {
        frontend.head.note(
          .closed,
          "Afloat does not listen on port \(bind.ports.lowerBound), "
            + "because the imported rules would pass no connection to a server.")
        continue
      }
      body["timeouts"] = timeouts(frontend, used, isHTTP: isHTTP)
      body["limits"] = limits(frontend, perSource: compiler.connectionsPerSource, isHTTP: isHTTP)
      if isHTTP {
        // HAProxy recognises HTTP/2 on every plain port, and clients of gRPC rely on that.
        let hasCalls = bind.tls == nil && used.contains(where: \.speaksHTTP2)
        body["http2"] = bind.takesPlainHTTP2 || hasCalls ? "yes" : bind.offersHTTP2 == false ? "no" : nil
        body["forwarded"] = compiler.forwarding.keys()
        body["compress"] = compiler.compress
        body["error_pages"] = errorPages(frontend, used)
      }
      let place = groups.firstIndex {
        $0.body == body && $0.binds[0].tls == bind.tls
          && $0.binds.reduce(bind.ports.count) { $0 + $1.ports.count } <= Self.maximumBinds
      }
      if let place { groups[place].binds.append(bind) } else { groups.append(([bind], body)) }
    }
    if groups.isEmpty, frontend.kind == "frontend" {
      frontend.head.note(.missing, "No bind of this frontend could be imported, so it gets no listener.")
    }
    if !groups.isEmpty, isHTTP { noteHTTPDifferences(frontend, used, routes: groups.compactMap { $0.body["routes"] }) }
    for (index, (binds, body)) in groups.enumerated() {
      var tls = binds[0].tls
      let ports = binds.flatMap(\.ports).distinct
      if ports != [443] { tls?["ports"] = .list(ports.map(YAML.number)) }
      var listener = Mapping(["bind": .list(binds.map(\.yaml)), "mode": isHTTP ? nil : "tcp", "tls": tls?.value])
      listener.comment = frontend.head.origin
      listener.merge(body)
      let name: String = draft.listeners.add(
        index == 0 ? frontend.name : "\(frontend.name)-\(ports[0])", .map(listener))
      listeners[ObjectIdentifier(frontend.head), default: []].append(name)
      noteName(name, of: "listeners", formerly: frontend.name)
    }
  }

  private func limits(_ frontend: Section, perSource: YAML?, isHTTP: Bool) -> YAML? {
    // HAProxy lets further clients wait, while Afloat refuses them. So a limit is only ever raised.
    let lines = [frontend.take("maxconn"), global.take("maxconn")].compactMap { $0 }.filter { $0[1] != "0" }
    for line in lines {
      line.note(
        .changed,
        "The import keeps each listener's limit at 20,000 or more, because Afloat refuses the excess clients "
          + "that HAProxy queues. To limit the load on a server, set that server's `max_connections`."
      )
    }
    let connections = lines.compactMap { $0.number($0[1], 1...1_000_000)?.integer }.min() ?? 0
    var limits = Mapping([
      "connections": connections > Self.usualConnections ? .number(connections) : nil,
      "connections_per_source": perSource,
    ])
    guard isHTTP else { return limits.value }
    if let size = global.take("tune.bufsize").flatMap({ $0.number($0[1], 1024...65_536) })?.integer,
      size > Self.usualHeadSize
    {
      limits["head_size"] = .word("\((size + 1023) / 1024)KiB")
    }
    limits["headers"] = global.take("tune.http.maxhdr").flatMap { $0.number($0[1], 1...1000) }
    limits["streams"] = global.take("tune.h2.max-concurrent-streams").flatMap { $0.number($0[1], 1...1000) }
    return limits.value
  }

  /// A time-out that HAProxy's file does not set is endless, and becomes Afloat's longest.
  private func timeouts(_ frontend: Section, _ used: [Section], isHTTP: Bool) -> YAML? {
    func isShorter(_ one: YAML, _ other: YAML) -> Bool { one.milliseconds ?? 0 < other.milliseconds ?? 0 }
    let week = 7 * 24
    // Without `timeout tunnel`, the shorter of the two sides' times ends a silent connection.
    let tunnels = used.filter { pools[$0.name] != nil }.map { backend -> YAML in
      let sides = [frontend.timeout("client", hours: week), backend.timeout("server", hours: week)]
      let tunnel =
        backend.timeout("tunnel", hours: week) ?? sides.compactMap { $0 }.min(by: isShorter) ?? .word("\(week)h")
      // The same key limits a quiet call of gRPC, which had the server's time.
      let call = sides[1] ?? .word("\(week)h")
      return isHTTP && backend.speaksHTTP2 && isShorter(tunnel, call) ? call : tunnel
    }
    if tunnels.distinct.count > 1 {
      frontend.head.note(
        .changed,
        "This frontend's backends have different idle timeouts, but a listener has only one (`timeouts.tunnel`). "
          + "The longest now applies to all of them.")
    }
    let tunnel = tunnels.max(by: isShorter)
    let closing = [frontend.timeout("client-fin")] + used.map { $0.timeout("server-fin") }
    let halfClosed = closing.compactMap { $0 }.max(by: isShorter)
    if closing.distinct.count > 1 {
      frontend.head.note(
        .changed,
        "The longest of `client-fin` and `server-fin` becomes `timeouts.half_closed`, "
          + "which applies to all backends, whichever side closes first."
      )
    }
    guard isHTTP else { return .of(["tunnel": tunnel, "half_closed": halfClosed]) }
    let client = frontend.timeout("client") ?? "24h"
    // `idle` also limits a client that reads slowly, so a short time between requests would cut downloads.
    (frontend.take("timeout", "http-keep-alive") ?? frontend.take("timeout", "http-request"))?
      .note(
        .changed,
        "Idle keep-alive connections now close after `timeout client`, not after this timeout. "
          + "Afloat has one setting (`timeouts.idle`) for both idle clients and slow downloads.")
    return .of([
      "request_head": frontend.timeout("http-request") ?? client, "idle": client, "client_body": client,
      "tunnel": tunnel, "half_closed": halfClosed,
    ])
  }
}

extension Section {
  fileprivate var speaksHTTP2: Bool {
    lines.contains { line in
      line[0].isOne(of: "server default-server server-template")
        && ["proto", "alpn"].contains { line.words.value(after: $0) == "h2" }
    }
  }
}
