// HAProxy runs a request through many rules, while Afloat gives it to the first route that fits. So this runs the rules
// symbolically: each condition forks the run, and each way to an answer or a pool becomes a route.

final class RouteCompiler {
  /// Limits of rules run for one bind and of nested forks. Beyond them the listener refuses everything.
  private static let maximumSteps = 20_000
  private static let maximumDepth = 64

  /// One way through the rules.
  private struct Run {
    var rules: ArraySlice<Rule>
    var match = Match()
    var treatment = Treatment()
    var origin: Directive?
    var depth = 0
  }

  private typealias Fork = (matches: [Match], action: Rule.Action)

  private let book: RuleBook
  private let frontend: Section
  private let bind: Bind
  private let isHTTP: Bool
  private var table = RouteTable()
  private var steps = 0
  private(set) var connectionsPerSource: YAML?

  init(_ book: RuleBook, frontend: Section, bind: Bind, isHTTP: Bool) {
    self.book = book
    self.frontend = frontend
    self.bind = bind
    self.isHTTP = isHTTP
  }

  /// The listener's `routes` and `pool`. Empty in mode tcp if every connection is refused.
  func compile() -> Mapping {
    do {
      try follow(Run(rules: book.rules(of: frontend).filter { $0.phase != .response }[...]))
      return try table.keys(isHTTP: isHTTP)
    } catch {
      frontend.head.note(
        .closed,
        "Afloat refuses all traffic to this frontend, because its rules need more than 256 routes, "
          + "the limit for a listener. Use fewer conditional header rules, or split the frontend.")
      return Mapping(["routes": isHTTP ? .list([.map(Self.closed)]) : nil])
    }
  }

  private static var closed: Mapping { ActionReader.respond(403) }

  private func follow(_ start: Run) throws(RouteTable.Overflow) {
    var run = start
    nextRule: while let rule = run.rules.popFirst() {
      steps += 1
      guard steps <= Self.maximumSteps, run.depth <= Self.maximumDepth else { throw RouteTable.Overflow() }
      rule.line.take()
      for (matches, action) in forks(of: rule, in: run) {
        let narrowed = matches.compactMap(run.match.and)
        if narrowed.contains(run.match) {
          if try apply(action, of: rule, to: &run) { continue nextRule }
          return
        }
        for match in narrowed {
          var fork = Run(
            rules: run.rules, match: match, treatment: run.treatment, origin: rule.line, depth: run.depth + 1)
          if try apply(action, of: rule, to: &fork) { try follow(fork) }
        }
      }
    }
    try table.add(run.match, unavailable(frontend), comment: "HAProxy has no backend for these requests.")
  }

  private func unavailable(_ proxy: Section) -> Mapping {
    ActionReader(line: proxy.head, proxy: proxy, translator: book.translator).errorPage(503)
  }

  /// Chooses the safe side of a condition for each kind of action.
  private func forks(of rule: Rule, in run: Run) -> [Fork] {
    var reader = ConditionReader(rule: rule, bind: bind, isHTTP: isHTTP, treatment: run.treatment, book: book)
    var bounds = reader.read()
    if case .rewrite(let rewrite) = rule.action, !rewrite.from.isEmpty {
      bounds = bounds.and(
        Bounds(.path, run.treatment.rewrite.map { rewrite.paths.flatMap($0.originals) } ?? rewrite.paths))
    }
    // The usual `accept` only ends the wait for a ClientHello, and skips nothing.
    if case .allow = rule.action, run.rules.first?.phase != rule.phase { return [] }
    let certain: [Fork] = [(bounds.surely, rule.action)]
    let limits = reader.counters.isEmpty ? [] : limits(of: rule, reader)
    guard let doubt = bounds.doubt else { return certain + limits }
    let cause = "Afloat cannot evaluate \(doubt)."
    switch rule.action {
    case .close, .alter: return [(bounds.possibly, rule.action)]
    case .allow:
      rule.line.note(
        .closed,
        "\(cause) Requests that relied on this condition to be allowed now go on to the later rules, which may deny them."
      )
      return certain
    case .edit(var edit) where !edit.isOfResponse || edit.value == nil:
      rule.line.note(
        .incomplete, "\(cause) To be safe, the \(edit.name) header is removed whenever this condition might match.")
      (edit.value, edit.bindValue, edit.replaces) = (nil, nil, true)
      return certain + [(bounds.possibly, .edit(edit))]
    case .edit:
      rule.line.note(
        .incomplete,
        "\(cause) Responses that depend on this condition no longer get the header. Let the servers send it.")
      return certain
    case .backend(let name) where !guards(name):
      rule.line.note(
        .open,
        "\(cause) Requests that relied on this condition now go to a later use_backend or the default backend. "
          + "Rewrite the condition to match on host, path, header or source address."
      )
      return certain
    default:
      return certain + [
        (
          bounds.possibly,
          .close(
            "\(cause) Every request that might match is now refused. "
              + "Rewrite the condition to match on host, path, header or source address, or remove the line.")
        )
      ]
        + limits
    }
  }

  /// Whether a backend turns requests away.
  private func guards(_ name: String) -> Bool {
    guard let backend = book.translator.backends[name], book.translator.pools[name] != nil else { return true }
    return book.rules(of: backend).contains {
      switch $0.action {
      case .deny, .close: true
      default: false
      }
    }
  }

  /// Returns whether the run goes on.
  private func apply(_ action: Rule.Action, of rule: Rule, to run: inout Run) throws(RouteTable.Overflow) -> Bool {
    var ending: (action: Mapping, comment: String?)?
    switch action {
    case .allow: run.rules = run.rules.drop { $0.phase == rule.phase && $0.proxy.head === rule.proxy.head }
    case .edit(let edit): apply(edit, of: rule.line, to: &run.treatment)
    case .alter(let subject): run.treatment.altered.insert(subject)
    case .limit(let limit):
      if run.treatment.rateLimit != nil {
        rule.line.note(.open, "This limit is left out: a route has only one rate_limit, and an earlier rule sets it.")
      }
      run.treatment.rateLimit = run.treatment.rateLimit ?? limit
    case .rewrite(let rewrite):
      guard run.treatment.rewrite == nil else {
        return try apply(
          .close(
            "Requests that match both this rewrite and an earlier one are now refused: "
              + "a route can rewrite the path only once. Combine the two rules, and import again."), of: rule, to: &run)
      }
      run.treatment.rewrite = rewrite
    case .backend(let name):
      run.rules = rules(ofBackend: name, chosenBy: rule)[...]
      run.origin = run.origin ?? rule.line
    case .deny(let answer), .answer(let answer):
      if run.treatment.rewrite != nil, answer["redirect"] != nil {
        rule.line.note(
          .changed, "This redirect now uses the path that the client sent. HAProxy used the rewritten path.")
      }
      ending = (answer, rule.line.origin)
    case .close(let advice):
      rule.line.note(.closed, advice)
      ending = (Self.closed, "CLOSED for \(rule.line.origin)")
    case .forward(let pool):
      let treatment = run.treatment
      let headers = YAML.of([
        "request": treatment.headers(ofResponse: false), "response": treatment.headers(ofResponse: true),
      ])
      let route = Mapping([
        "pool": .text(pool), "rewrite": treatment.rewrite?.yaml, "headers": headers, "rate_limit": treatment.rateLimit,
      ])
      ending = (route, run.origin?.origin)
    }
    if let ending { try table.add(run.match, ending.action, comment: ending.comment) }
    return ending == nil
  }

  private func apply(_ edit: HeaderEdit, of line: Directive, to treatment: inout Treatment) {
    if !edit.isOfResponse, HeaderEdit.isForwarded(edit.name.lowercased()), book.translator.forwarding.isAfloats {
      return Forwarding.noteUnwritten(edit, on: bind, line)
    }
    var edit = edit
    if let source = edit.bindValue {
      edit.value = source.text(for: bind)
      if edit.value == nil {
        line.note(
          .incomplete,
          "Routes can set only fixed header values, so \(edit.name) is removed on binds where its value varies per request."
        )
        edit.replaces = true
      }
    }
    treatment.apply(edit)
  }

  private func rules(ofBackend name: String, chosenBy rule: Rule) -> [Rule] {
    func end(_ action: Rule.Action) -> [Rule] {
      [Rule(line: rule.line, proxy: frontend, phase: .fallback, action: action)]
    }
    guard let backend = book.translator.backends[name] else {
      return end(
        .close(
          "There is no enabled backend \(name), so its requests are refused. Also import the file that defines it."))
    }
    if backend.isHTTP, !isHTTP {
      return end(
        .close(
          "Connections for this backend are now refused: a listener in mode tcp cannot use an HTTP backend. "
            + "Give the HTTP backend a frontend of its own."))
    }
    // A `listen` section, and defaults that both sides share, run their rules once.
    let front = book.rules(of: frontend)
    let ofFrontends: [Rule.Phase] = [.connection, .session, .monitor, .switching, .fallback]
    let own = book.rules(of: backend).filter { rule in
      !ofFrontends.contains(rule.phase) && !front.contains { $0.line === rule.line }
    }
    let last = book.translator.pools[name].map { Rule.Action.forward(pool: $0) } ?? .answer(unavailable(backend))
    return own + front.filter { $0.phase == .response } + end(last)
  }

  // MARK: Counters

  /// Conditions take counters as zero, which is true of a new client. Two kinds of threshold become limits.
  private func limits(of rule: Rule, _ reader: ConditionReader) -> [Fork] {
    let counter = reader.counters[0]
    let tracking = (frontend.lines + rule.proxy.lines).filter { $0.words.contains { $0.hasPrefix("track-sc") } }
    let tracksSources =
      !tracking.isEmpty
      && tracking.allSatisfy { $0.words.contains("src") && !$0.words.contains { $0.isOne(of: "if unless") } }
    if case .deny = rule.action, tracksSources, reader.counters.count == 1, counter.values.count == 2,
      counter.values[0].isOne(of: "gt ge"), let threshold = Int32(counter.values[1])
    {
      let most = rule.line.number("\(Int(threshold) - (counter.values[0] == "ge" ? 1 : 0))", 1...1_000_000)
      var exceeded = reader
      exceeded.counterValue = .max
      let matches = exceeded.read().possibly
      if counter.sample.name.hasSuffix("_conn_cur"), matches == [Match()] {
        let hasExemption = book.rules(of: rule.proxy).prefix { $0.line !== rule.line }.contains {
          if case .allow = $0.action { $0.phase == rule.phase } else { false }
        }
        rule.line.note(
          hasExemption ? .incomplete : .changed,
          "This rule becomes `limits.connections_per_source`, which applies to every client of the listener, with no exemptions."
        )
        connectionsPerSource = most
        return []
      }
      if counter.sample.name.hasSuffix("_http_req_rate"), isHTTP, let period = period(tracking, rule.proxy) {
        rule.line.note(
          .changed,
          "This rule becomes `rate_limit`, which counts a client's requests separately for each route. "
            + "Clients over the limit get 429.")
        return [
          (
            matches,
            .limit(.of(["per": "source", "requests": most, "every": rule.line.duration(period, 1...86_400_000)]))
          )
        ]
      }
    }
    rule.line.note(
      .open,
      "This rule now behaves as if \(counter.sample.name) were always 0, "
        + "because Afloat does not track that counter. "
        + "The nearest equivalents are a route's `rate_limit` and a listener's `limits.connections_per_source`."
    )
    return []
  }

  /// The period of `http_req_rate`, if all tracked tables agree on it.
  private func period(_ tracking: [Directive], _ proxy: Section) -> String? {
    let names = tracking.flatMap { line in line.words.value(after: "table").map { [$0] } ?? [frontend.name, proxy.name]
    }
    let tables = book.translator.sections.filter { names.contains($0.name) }.flatMap { $0.lines.all("stick-table") }
    let periods = tables.flatMap(\.words).flatMap { $0.parts(",") }.compactMap {
      $0.after("http_req_rate(")?.before(")")
    }
    return periods.distinct.count == 1 ? periods[0] : nil
  }
}
