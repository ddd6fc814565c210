// A frontend becomes listeners. Its rules are worked out for each bind, where `ssl_fc` and `dst_port` are constants, and
// binds with the same result share a listener.

extension HAProxyTranslator {
  private static let maximumBinds = 16

  func addListeners(_ frontend: Section, _ rules: RuleBook) {
    let used = rules.backends(of: frontend)
    let showsStatistics = frontend.head.children.contains { $0[0] == "stats" || $0[2] == "prometheus-exporter" }
    let addresses = [frontend.head[2]] + frontend.lines.all("bind").flatMap { $0[1].parts(",") }
    let ownPorts = addresses.compactMap { SocketAddress($0)?.port }
    for line in ([frontend] + used).flatMap({ $0.lines.all("stats", "uri") }) {
      let path = line[2].parts("?")[0]
      for port in ownPorts { draft.statistics.append(port.isOne(of: "80 443") && path != "/" ? [path] : [port, path]) }
    }
    if showsStatistics, used.allSatisfy({ pools[$0.name] == nil }), frontend.lines.all("monitor-uri").isEmpty {
      for port in ownPorts { draft.statistics.append([port]) }
      return frontend.head.noteBlock(.missing, Advice.statistics)
    }
    // HAProxy reads HTTP as soon as the backend does.
    let isHTTP = frontend.isHTTP || !used.isEmpty && used.allSatisfy(\.isHTTP)
    var groups: [(binds: [Bind], body: Mapping)] = []
    for bind in binds(of: frontend) {
      let compiler = RouteCompiler(rules, frontend: frontend, bind: bind, isHTTP: isHTTP)
      var body = compiler.compile()
      guard !body.isEmpty else {
        frontend.head.note(
          .closed, "No connection to port \(bind.ports.lowerBound) would reach a server, so it is not bound.")
        continue
      }
      body["timeouts"] = timeouts(frontend, used, isHTTP: isHTTP)
      body["limits"] = .of([
        "connections": connectionLimit(frontend), "connections_per_source": compiler.connectionsPerSource,
      ])
      if isHTTP {
        body["http2"] = bind.takesPlainHTTP2 ? "yes" : nil
        body["forwarded"] = forwarded([frontend] + used, trustsAll: compiler.readsForwarded)
        body["error_pages"] = errorPages(frontend, used)
      }
      let place = groups.firstIndex {
        $0.body == body && $0.binds[0].tls == bind.tls
          && $0.binds.reduce(bind.ports.count) { $0 + $1.ports.count } <= Self.maximumBinds
      }
      if let place { groups[place].binds.append(bind) } else { groups.append(([bind], body)) }
    }
    if groups.isEmpty, frontend.kind == "frontend" {
      frontend.head.note(.missing, "No bind is left, so there is no listener.")
    }
    for (index, (binds, body)) in groups.enumerated() {
      var tls = binds[0].tls
      let ports = binds.flatMap(\.ports).distinct
      if ports != [443] { tls?["ports"] = .list(ports.map(YAML.number)) }
      var listener = Mapping(["bind": .list(binds.map(\.yaml)), "mode": isHTTP ? nil : "tcp", "tls": tls?.value])
      listener.comment = frontend.head.origin
      listener.merge(body)
      draft.listeners.add(index == 0 ? frontend.name : "\(frontend.name)-\(ports[0])", .map(listener))
    }
  }

  private func connectionLimit(_ frontend: Section) -> YAML? {
    let overall = global.take("maxconn")
    overall?.note(.changed, "Each listener counts for itself, and refuses clients beyond limits: {connections}.")
    return [frontend.lines.take("maxconn"), overall].compactMap { $0 }.first { $0[1] != "0" }
      .flatMap { $0.number($0[1], 1...1_000_000) }
  }

  private func timeouts(_ frontend: Section, _ used: [Section], isHTTP: Bool) -> YAML? {
    func length(_ time: YAML) -> Int { if case .word(let text) = time { text.milliseconds() ?? 0 } else { 0 } }
    let week = 7 * 24
    // Without `timeout tunnel`, the shorter of the two sides' times ends a silent connection.
    let tunnels = used.compactMap { backend in
      backend.timeout("tunnel", hours: week)
        ?? [frontend.timeout("client", hours: week), backend.timeout("server", hours: week)].compactMap { $0 }
        .min { length($0) < length($1) }
    }
    let tunnel = tunnels.max { length($0) < length($1) }
    guard isHTTP else { return .of(["tunnel": tunnel]) }
    let client = frontend.timeout("client")
    // `idle` also limits a client that reads slowly, so a short time between requests would cut downloads.
    frontend.lines.take("timeout", "http-keep-alive")?
      .note(.changed, "timeouts: {idle} follows timeout client, because it also holds while a client reads an answer.")
    return .of([
      "request_head": frontend.timeout("http-request") ?? client, "idle": client, "client_body": client,
      "tunnel": tunnel,
    ])
  }

  private func forwarded(_ proxies: [Section], trustsAll: Bool) -> YAML? {
    var trusted: [String] = []
    for line in proxies.compactMap({ $0.lines.take("option", "forwardfor") }) {
      if let network = line.words.value(after: "except")?.addressPrefix {
        trusted.append("\(network)")
        line.note(.changed, "Afloat keeps X-Forwarded-For from that network, and still adds the sender to it.")
      }
      if line.words.contains("if-none") {
        line.note(.changed, "Afloat keeps a client's X-Forwarded-For only if forwarded: {trust} names the client.")
      }
    }
    if trustsAll { trusted = ["0.0.0.0/0", "::/0"] }
    let isStandard = !proxies.compactMap { $0.lines.take("option", "forwarded") }.isEmpty
    return .of([
      "style": isStandard ? "both" : nil, "trust": trusted.isEmpty ? nil : .list(trusted.distinct.map(YAML.text)),
    ])
  }

  /// The `errorfile` lines of a proxy, with those of the `http-errors` sections that it names.
  func errorFiles(_ proxy: Section) -> [Directive] {
    proxy.lines.flatMap { line -> [Directive] in
      guard line[0] == "errorfiles",
        let group = sections.first(where: { $0.kind == "http-errors" && $0.name == line[1] })
      else { return line[0] == "errorfile" ? [line] : [] }
      group.head.take()
      let wanted = line.take().words(from: 2)
      return group.lines.all("errorfile").filter { wanted.isEmpty || wanted.contains($0[1]) }
    }
  }

  private func errorPages(_ frontend: Section, _ used: [Section]) -> YAML? {
    var pages = Mapping()
    let ofBackend = used.count == 1 ? used[0].head.children.all("errorfile") : []
    for line in errorFiles(frontend) + ofBackend where (400...599).contains(Int(line[1]) ?? 0) && line[2] != "/dev/null"
    {
      pages[line[1]] = .text(path(line.take()[2], base: "", for: line))
    }
    return pages.value
  }
}
