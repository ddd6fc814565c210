// The rules of each proxy, in the order in which HAProxy runs them.

final class RuleBook {
  let translator: HAProxyTranslator
  private var known: [ObjectIdentifier: [Rule]] = [:]
  private var lists: [String: [String]] = [:]
  private var knownBackends: [ObjectIdentifier: [Section]] = [:]
  private var hostLines: [ObjectIdentifier: [String: [Directive]]] = [:]
  private var userSets: [[String]: UserSet] = [:]

  init(_ translator: HAProxyTranslator) { self.translator = translator }

  func rules(of proxy: Section) -> [Rule] {
    if let rules = known[ObjectIdentifier(proxy.head)] { return rules }
    let isHTTP = proxy.isHTTP || leadsOnlyToHTTP(proxy)
    var found = proxy.lines.flatMap { self.rules(in: $0, of: proxy, isHTTP: isHTTP) }
    if proxy.isHTTP, let page: StatisticsPage = StatisticsPage(proxy) { found.append(page.rule(translator)) }
    if proxy.isFrontend, let line = proxy.take("default_backend") ?? (proxy.isBackend ? proxy.head : nil) {
      found.append(Rule(line: line, proxy: proxy, phase: .fallback, action: .backend(line[1])))
    }
    let rules = Rule.Phase.allCases.flatMap { phase in found.filter { $0.phase == phase } }
    known[ObjectIdentifier(proxy.head)] = rules
    return rules
  }

  /// HAProxy runs the HTTP rules of a frontend in mode tcp once an HTTP backend has the connection.
  private func leadsOnlyToHTTP(_ proxy: Section) -> Bool {
    let named = proxy.lines.filter { $0[0].isOne(of: "use_backend default_backend") }.compactMap {
      translator.backends[$0[1]]
    }
    return proxy.kind == "frontend" && !named.isEmpty && named.allSatisfy(\.isHTTP)
  }

  func backends(of frontend: Section) -> [Section] {
    if let found = knownBackends[ObjectIdentifier(frontend.head)] { return found }
    let found = rules(of: frontend).compactMap { if case .backend(let name) = $0.action { name } else { nil } }.distinct
      .compactMap { translator.backends[$0] }
    knownBackends[ObjectIdentifier(frontend.head)] = found
    return found
  }

  func lines(of proxy: Section, comparingHostWith name: String) -> [Directive] {
    if let table = hostLines[ObjectIdentifier(proxy.head)] { return table[name] ?? [] }
    var table: [String: [Directive]] = [:]
    for line in proxy.lines where line.words.contains(where: { $0.lowercased().hasSuffix("hdr(host)") }) {
      for word in line.words.dropFirst(2) { table[word, default: []].append(line) }
    }
    hostLines[ObjectIdentifier(proxy.head)] = table
    return table[name] ?? []
  }

  /// Nil unless the comparison tests a password.
  func users(_ test: Comparison) -> UserSet? {
    guard test.sample.name.hasPrefix("http_auth") else { return nil }
    let key: [String] = [test.sample.name, test.sample.argument, test.method] + test.values
    if userSets[key] == nil { userSets[key] = UserSet(test, in: translator.sections) }
    return userSets[key]
  }

  /// Whether a backend turns requests away.
  func guards(_ name: String) -> Bool {
    guard let backend = translator.backends[name], translator.pools[name] != nil else { return true }
    return rules(of: backend).contains {
      switch $0.action {
      case .deny, .close, .challenge: true
      default: false
      }
    }
  }

  /// `followsLoss`: a proxy has lost a line, which may have led requests to these rules.
  func noteUnreached(_ proxy: Section, followsLoss: Bool) {
    // If the import dropped a bind or closed a route, HAProxy may have run the rule.
    let notes = ([proxy] + backends(of: proxy)).flatMap { [$0.head] + $0.lines }.flatMap(\.notes)
    let isExact = proxy.kind == "frontend" && !notes.contains(where: \.kind.needsDecision)
    for rule in rules(of: proxy) where !rule.line.isTaken {
      if isExact, !rule.runsLast, !proxy.inherited.contains(where: { $0 === rule.line }), rule.line !== proxy.head {
        rule.line.note(.needless, "Earlier rules handle every request, so this rule had no effect in HAProxy either.")
        continue
      }
      rule.line.note(
        followsLoss ? .missing : .changed,
        "No request reaches this rule, so it is left out. If you add a route to this pool later, add the rule to that route."
      )
    }
  }

  func list(_ path: String, for line: Directive) -> [String]? {
    guard let entries = lists[path] ?? translator.draft.entries(of: path, for: line) else { return nil }
    lists[path] = entries
    guard entries.count <= Comparison.maximumValues else { return entries }
    line.note(.changed, "The entries of \(path) are copied into the routes. Later changes of that file have no effect.")
    return entries
  }

  /// The absolute path of a list of addresses, if routes can name that file.
  func addressList(_ path: String, for line: Directive) -> String? {
    let draft = translator.draft
    let whole = draft.absolutePath(path, for: line)
    guard draft.lists.mayName(whole, entries: { draft.entries(of: path, for: line) }) else { return nil }
    line.note(
      .changed,
      "Afloat reads \(whole) itself, so keep that file on every node. Run `afloat reload` after you change it.")
    return whole
  }

  private func rules(in line: Directive, of proxy: Section, isHTTP: Bool) -> [Rule] {
    guard let phase = Self.phase(of: line) else { return [] }
    let words = Array(line.words.prefix { $0 != "if" && $0 != "unless" })
    var condition = line.words(from: words.count)
    guard isHTTP || line[0].hasPrefix("tcp-") || line[0].hasPrefix("use") else {
      if !proxy.inherited.contains(where: { $0 === line }) {
        line.note(.needless, "This HTTP rule is left out. In mode tcp, it had no effect in HAProxy either.")
      }
      return []
    }
    if phase == .switching, line[1].contains("%"), condition.isEmpty, let rules = mapped(line, proxy) { return rules }
    if let interception = Interception(line, condition: condition, of: proxy, translator) {
      return [Rule(line: line, proxy: proxy, phase: phase, action: .intercept(interception))]
    }
    if phase == .monitor { condition = ["if", "{", "path", line[1], "}"] }
    let reader = ActionReader(line: line, proxy: proxy, isOfResponse: phase == .response, translator: translator)
    return reader.action(words).map { [Rule(line: line, proxy: proxy, phase: phase, condition: condition, action: $0)] }
      ?? []
  }

  private static func phase(of line: Directive) -> Rule.Phase? {
    switch line[0] {
    case "tcp-request": line[1] == "connection" ? .connection : line[1] == "session" ? .session : .content
    case "monitor-uri": .monitor
    case "block": .block
    case "http-request": .request
    case "redirect", "use-server": .redirect
    case "use_backend": .switching
    case "http-response", "http-after-response", "tcp-response": .response
    default: line[0].hasPrefix("req") ? .oldRequest : line[0].hasPrefix("rsp") ? .response : nil
    }
  }

  /// `use_backend %[SAMPLE,map(FILE,DEFAULT)]` as rules, in the order of the entries.
  private func mapped(_ line: Directive, _ proxy: Section) -> [Rule]? {
    guard let parts = line[1].after("%[")?.before("]")?.split(separator: ",map"), parts.count == 2 else { return nil }
    let map = Sample(String(parts[1]))
    let arguments = map.argument.parts(",")
    guard map.converters.isEmpty, var entries = list(arguments[0], for: line)?.map(\.fields),
      entries.allSatisfy({ $0.count == 2 })
    else { return nil }
    let method = map.name.after("_") ?? "str"
    guard method != "ip" else { return nil }
    // HAProxy looks prefixes up in a tree, where the longest wins.
    if method == "beg" { entries.sort { $0[0].count > $1[0].count } }
    let sample = Sample(String(parts[0]))
    let comparesNames: Bool = method == "str" && (sample.isHost || sample.name.isOne(of: "ssl_sni ssl_fc_sni"))
    var rules = Self.grouped(entries, comparesNames: comparesNames).map { keys, backend in
      let condition = ["if", "{", String(parts[0]), "-m", method, "--"] + keys + ["}"]
      return Rule(line: line, proxy: proxy, phase: .switching, condition: condition, action: .backend(backend))
    }
    // Without an entry HAProxy goes straight to the default backend.
    rules.append(
      Rule(line: line, proxy: proxy, phase: .switching, action: arguments[at: 1].map { .backend($0) } ?? .allow))
    return rules
  }

  /// Different host names exclude each other, so those of one backend can share a rule. Any other key may overlap with a name, so
  /// no name moves past it.
  private static func grouped(_ entries: [[String]], comparesNames: Bool) -> [(keys: [String], backend: String)] {
    var groups: [(keys: [String], backend: String)] = []
    var open: [String: Int] = [:]
    var seen: Set<String> = []
    for entry in entries where seen.insert(entry[0]).inserted {
      let (key, backend) = (entry[0], entry[1])
      let isName: Bool = comparesNames && ConditionReader.plainName(key, method: "str") == .exact(key)
      if !isName { open = [:] }
      if let place: Int = open[backend], groups[place].keys.count < Criterion.maximumValues {
        groups[place].keys.append(key)
      } else {
        if isName { open[backend] = groups.count }
        groups.append(([key], backend))
      }
    }
    return groups
  }
}
