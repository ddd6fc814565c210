// Turns the sections of haproxy.cfg into pools, listeners and the few global keys.

final class HAProxyTranslator {
  let sections: [Section]
  let draft: Draft
  let global: [Directive]
  private(set) var backends: [String: Section] = [:]
  /// The pool of each backend that has servers.
  var pools: [String: String] = [:]
  let managesForwarding: Bool
  /// The variables that rules can inline.
  let variables: Set<String>
  /// By pool: the interceptions of each route that leads there.
  var interceptions: [String: [[Interception]]] = [:]
  /// The heads of the frontends that serve only statistics or metrics. They have no say in the access log.
  var statisticsFrontends: [Directive] = []
  var statisticsPort: Int?
  /// `haproxy.names`.
  var names: Mapping = Mapping()
  var nameServers = NameServers()
  /// By the head of each frontend.
  var listeners: [ObjectIdentifier: [String]] = [:]
  /// Tools will ask for servers by their names and weights.
  lazy var hasTools: Bool = sections.contains { !$0.all("stats").isEmpty }
  lazy var setsSources: Bool = sections.contains { !$0.all("http-request", "set-src").isEmpty }
  lazy var siblings: SiblingBackends = SiblingBackends(sections)
  /// The ports of the binds on every IPv4 address.
  lazy var wildcardPorts: Set<String> = Set(
    sections.flatMap { $0.all("bind") }.flatMap { $0[1].parts(",") }.compactMap(SocketAddress.init)
      .filter { $0.host == "*" }.map(\.port))

  init(sections: [Section], draft: Draft) {
    self.sections = ImpliedMode(sections: sections).applied()
    self.draft = draft
    managesForwarding = sections.contains { !$0.head.children.all("option", "forwarded").isEmpty }
    variables = Variable.traceable(in: sections)
    global = sections.filter { $0.kind == "global" }.flatMap(\.lines)
  }

  func translate() {
    var proxies: [Section] = []
    for section in sections where section.kind.isOne(of: "global defaults frontend backend listen") {
      section.head.take()
      guard section.isFrontend || section.isBackend else { continue }
      if section.isDisabled {
        section.head.noteBlock(.needless, "This section is left out, because it is disabled.")
      } else {
        proxies.append(section)
      }
    }
    markTCPLines(proxies)
    for backend in proxies where backend.isBackend {
      backends[backend.name] = backend
      pools[backend.name] = addPool(backend)
    }
    let rules = RuleBook(self)
    for frontend in proxies where frontend.isFrontend { addListeners(frontend, rules) }
    noteGeneralDifferences(proxies)
    addAPI(proxies)
    addTools(proxies, rules)
    finishErrorPages(proxies)
    noteIdlePersistence(proxies)
    noteCredentials(proxies)
    let hasLoss: Bool = sections.flatMap { [$0.head] + $0.head.children }.flatMap(\.notes).contains(
      where: \.kind.needsDecision)
    for proxy in proxies { rules.noteUnreached(proxy, followsLoss: hasLoss) }
    draft.others["balancer"] = .of(["threads": global.take("nbthread").flatMap { $0.number($0[1], 1...64) }])
    let serving = proxies.filter { proxy in proxy.isFrontend && !statisticsFrontends.contains { $0 === proxy.head } }
    draft.others["log"] = .of(["access": LogTranslator(translator: self).access(serving)])
    AffinityCookie.noteReaders(in: proxies)
    nameServers.translate(sections, into: draft)
  }

  /// `base` is crt-base or ca-base.
  func path(_ name: String, base: String, for line: Directive) -> String {
    if name.hasPrefix("/") { return name }
    if let folder = global.take(base)?[1] { return (folder.before("/") ?? folder) + "/" + name }
    line.note(
      .incomplete,
      "The path \(name) is now relative to the directory of Afloat's configuration file. "
        + "Copy \(name) to that directory, or use its absolute path.")
    return name
  }

  /// HAProxy reads HTTP in a frontend of mode tcp as soon as its backends do.
  private func markTCPLines(_ proxies: [Section]) {
    let backends: [Section] = proxies.filter(\.isBackend)
    let byName: [String: [Section]] = Dictionary(grouping: backends, by: \.name)
    func readsHTTP(_ proxy: Section) -> Bool {
      let names: [String] = proxy.lines.filter { $0[0].isOne(of: "use_backend default_backend") }.map { $0[1] }
      let isDynamic: Bool = names.contains { $0.contains("%") }
      let used: [Section] = isDynamic ? backends : names.flatMap { byName[$0] ?? [] }
      return proxy.isHTTP || !used.isEmpty && (isDynamic ? used.contains(where: \.isHTTP) : used.allSatisfy(\.isHTTP))
    }
    let ofHTTP: [Section] = proxies.filter(readsHTTP)
    // A remedy for a global line has to help the servers, and a page of statistics has none.
    let hasHTTPServers: Bool = ofHTTP.contains { $0.lines.contains { $0[0].isOne(of: "server server-template") } }
    for line in global { line.isTCPOnly = !hasHTTPServers && ofHTTP.count < proxies.count }
    for line in proxies.flatMap(\.lines) { line.isTCPOnly = true }
    for line in ofHTTP.flatMap(\.lines) { line.isTCPOnly = false }
  }

  /// The note belongs to the section, since a note on the line would quote the secret.
  private func noteCredentials(_ proxies: [Section]) {
    for proxy in proxies {
      for line in proxy.lines
      where line[1].isOne(of: "httpchk send") || line[0] == "http-request" && line[1].isOne(of: "set-header add-header")
      {
        let text = line.words.prefix { !$0.isOne(of: "if unless") }.joined(separator: " ")
        guard line.isTaken, text.suggestsSecret, !text.contains("%[") else { continue }
        proxy.head.note(
          .changed,
          "Line \(line.line) may hold credentials, which the imported file shows in plain text, even if they came from a variable. "
            + "Keep that file private.")
      }
    }
  }

  private func noteIdlePersistence(_ proxies: [Section]) {
    func modifiers(_ proxy: Section) -> [Directive] {
      proxy.lines.filter { $0[0].isOne(of: "force-persist ignore-persist") || $0.words == ["option", "persist"] }
    }
    let effective = Set(proxies.filter(\.isSticky).flatMap(modifiers).map(ObjectIdentifier.init))
    for line in proxies.filter(\.isBackend).flatMap(modifiers) where !effective.contains(ObjectIdentifier(line)) {
      line.note(
        .needless, "Without a cookie or a stick rule in the backend, this line had no effect in HAProxy either.")
    }
  }
}
