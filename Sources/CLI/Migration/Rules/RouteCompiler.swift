// HAProxy runs a request through many rules, while Afloat gives it to the first route that fits. So this runs the rules
// symbolically: each condition forks the run, and each way to an answer or a pool becomes a route.

final class RouteCompiler {
  /// Limits of rules run for one bind and of nested forks. Beyond them the listener refuses everything. Each rule of the frontend
  /// adds to the first, so that it stops only rules that multiply.
  private static let maximumSteps = 20_000
  private static let stepsPerRule = 64
  /// Each nested fork doubles the paths, so more would exceed the limit of `RouteTable` anyway.
  private static let maximumDepth = 16

  /// One way through the rules.
  private struct Run {
    var rules: ArraySlice<Rule>
    var match = Match()
    var treatment = Treatment()
    var origin: Directive?
    var depth = 0
    /// Set while `rules` is the end of the frontend's whole list.
    var index: RulesByHost?
    /// The percentages of the pools, once a backend with servers is chosen.
    var shares = Mapping()
  }

  typealias Fork = (matches: [Match], action: Rule.Action)

  let book: RuleBook
  let frontend: Section
  let bind: Bind
  let isHTTP: Bool
  private var table: RouteTable
  private var stepsLeft: Int
  private let frontendLines: Set<ObjectIdentifier>
  private let responseRules: [Rule]
  lazy var hasGuardingBackend: Bool = book.backends(of: frontend).contains { book.guards($0.name) }
  var connectionsPerSource: YAML?
  let forwarding: Forwarding
  /// The listener's `compress`, if all its backends agree.
  let compress: YAML?

  init(_ book: RuleBook, frontend: Section, bind: Bind, isHTTP: Bool) {
    self.book = book
    self.frontend = frontend
    self.bind = bind
    self.isHTTP = isHTTP
    let rules: [Rule] = book.rules(of: frontend)
    table = RouteTable(ruleCount: rules.count)
    stepsLeft = Self.maximumSteps + Self.stepsPerRule * rules.count
    frontendLines = Set(rules.map { ObjectIdentifier($0.line) })
    responseRules = rules.filter { $0.phase == .response }
    let backends = book.backends(of: frontend)
    forwarding = Forwarding(
      frontend: frontend, backends: backends, isAfloats: book.translator.managesForwarding,
      client: ClientSource(frontend, bind, book))
    let kinds = backends.filter { isHTTP && book.translator.pools[$0.name] != nil }.map {
      Compression(frontend: frontend, backend: $0).yaml
    }
    compress = kinds.distinct.count == 1 ? kinds[0] : nil
  }

  /// The listener's `routes` and `pool`. Empty in mode tcp if every connection is refused.
  func compile() -> Mapping {
    var start = Treatment()
    start.view = MessageView(seesPeer: forwarding.client != nil, hidesForwarded: forwarding.isAfloats)
    start.variables = Captures(frontend).variables(start.view)
    for name in book.translator.variables { start.variables[name] = .unset }
    start.isSilent = isHTTP && !frontend.all("no", "log").map { $0.take() }.isEmpty && frontend.logLines.isEmpty
    do {
      let rules: [Rule] = book.rules(of: frontend).filter { $0.phase != .response }
      try follow(Run(rules: rules[...], treatment: start, index: isHTTP ? RulesByHost(rules) : nil))
      return try table.keys(isHTTP: isHTTP)
    } catch {
      book.translator.draft.lists.giveUp(error.lists)
      frontend.head.note(
        .closed,
        "Afloat refuses all traffic to this frontend, because its rules multiply too often, or need more than "
          + "\(RouteTable.maximumRoutes) routes. Use fewer \(isHTTP ? "conditional header rules" : "conditions"), or split the frontend."
      )
      return Mapping(["routes": isHTTP ? .list([.map(Self.closed)]) : nil])
    }
  }

  private static var closed: Mapping { ActionReader.respond(403) }

  private func follow(_ start: Run) throws(RouteTable.Overflow) {
    var run = start
    nextRule: while let rule = run.rules.popFirst() {
      stepsLeft -= 1
      guard stepsLeft >= 0, run.depth <= Self.maximumDepth else { throw RouteTable.Overflow() }
      rule.line.take()
      run.treatment.view.isResponse = rule.phase == .response
      for name in book.translator.variables where rule.phase == .response && name.hasPrefix("var(req.") {
        run.treatment.variables[name] = nil
      }
      for (matches, action) in forks(of: rule, in: run) {
        let narrowed = matches.compactMap(run.match.and)
        if rule.phase != .fallback {
          forwarding.client?.noteReliance(of: action, on: matches)
          forwarding.client?.noteHiddenHeaders(in: matches, of: rule) { run.match.and($0).map(table.covers) == false }
        }
        noteSpellings(in: matches, of: rule, action: action)
        if narrowed.contains(run.match) {
          if try apply(action, of: rule, to: &run) { continue nextRule }
          return
        }
        for match in narrowed {
          var fork = run
          (fork.match, fork.origin, fork.depth) = (match, rule.line, run.depth + 1)
          if !action.leavesRules, let fewer: [Rule] = run.index?.rules(from: run.rules.startIndex, for: match) {
            (fork.rules, fork.index) = (fewer[...], nil)
          }
          if try apply(action, of: rule, to: &fork) { try follow(fork) }
        }
      }
    }
    try finish(run, with: unavailable(frontend), comment: "HAProxy has no backend for these requests.")
  }

  private func finish(_ run: Run, with action: Mapping, comment: String?) throws(RouteTable.Overflow) {
    var route = action
    let treatment = run.treatment
    if let users = treatment.view.signIn {
      // A redirect or fixed response also tells whether a guessed password is right.
      route["rate_limit"] = treatment.rateLimit
      let file = book.translator.draft.passwordFile(users)
      route["auth"] = .of([
        "basic": .text("file:" + file), "realm": treatment.realm.isEmpty ? nil : .text(treatment.realm),
      ])
    }
    if treatment.isSilent { route["log"] = "no" }
    if run.shares.isEmpty {
      for canary in treatment.canaries { canary.line.note(.incomplete, Self.canaryAdvice) }
    }
    try table.add(run.match, route, comment: comment)
  }

  private func unavailable(_ proxy: Section) -> Mapping {
    let owner = book.translator.errorFiles(proxy).contains { $0[1] == "503" } ? proxy : frontend
    return ActionReader(line: owner.head, proxy: owner, translator: book.translator).errorPage(503)
  }

  /// Chooses the safe side of a condition for each kind of action.
  private func forks(of rule: Rule, in run: Run) -> [Fork] {
    // The condition of this rule has become `forwarded.trust`.
    if rule.line === forwarding.client?.line { return [([Match()], rule.action)] }
    var reader = ConditionReader(
      rule: rule, bind: bind, isHTTP: isHTTP, book: book, view: run.treatment.view, variables: run.treatment.variables)
    if case .challenge(let realm) = rule.action { return signInForks(reader, realm: realm) }
    if case .backend(let name) = rule.action, let forks = canaryForks(reader, backend: name) { return forks }
    let bounds = reader.read()
    // The usual `accept` only ends the wait for a ClientHello, and skips nothing.
    if case .allow = rule.action, run.rules.first?.phase != rule.phase { return [] }
    if case .statistics(_, let names) = rule.action, !names.isEmpty {
      return names.map { (bounds.and(Bounds(.parameter($0), [.prefix("")])).surely, rule.action) }
    }
    let certain: [Fork] = [(bounds.surely, rule.action)]
    let limits = reader.counters.isEmpty ? [] : limits(of: rule, reader)
    if let forks = rewriteForks(bounds, reader, within: run.match) { return forks + limits }
    guard let doubt = bounds.doubt else {
      return (slashForks(bounds, reader) ?? substitutionForks(bounds, reader) ?? certain) + limits
    }
    if let forks = responseForks(reader) { return forks + limits }
    return doubtfulForks(of: rule, bounds, cause: "Afloat cannot evaluate \(doubt).") + limits
  }

  func doubtfulForks(of rule: Rule, _ bounds: Bounds, cause: String) -> [Fork] {
    let subjects: String = isHTTP ? "host, path, header or source address" : "the TLS server name or the source address"
    let certain: [Fork] = [(bounds.surely, rule.action)]
    switch rule.action {
    case .close, .alter, .setSource: return [(bounds.possibly, rule.action)]
    case .setVariable(let name, _), .unsetVariable(let name):
      return certain + [(bounds.possibly, .setVariable(name, expression: nil))]
    case .log(let isSilent):
      rule.line.note(
        .incomplete, "\(cause) Requests that depend on this condition are now logged. See `log.access.only`.")
      return isSilent ? certain : [(bounds.possibly, rule.action)]
    case .location:
      rule.line.note(.incomplete, "\(cause) Responses that depend on this condition keep their Location.")
      return certain
    case .allow:
      rule.line.note(
        .closed,
        "\(cause) Requests that relied on this condition to be allowed now go on to the later rules, which may deny them."
      )
      return certain
    case .edit(let edit) where !edit.isOfResponse || edit.format == nil:
      rule.line.note(
        .incomplete, "\(cause) To be safe, the \(edit.name) header is removed whenever this condition might match.")
      return certain + [(bounds.possibly, .edit(edit.removal))]
    case .edit:
      rule.line.note(
        .incomplete,
        "\(cause) Responses that depend on this condition no longer get the header. Let the servers send it.")
      return certain
    case .backend(let name) where !book.guards(name):
      rule.line.note(
        .open,
        "\(cause) Requests that relied on this condition now go to a later use_backend or the default backend. "
          + "Rewrite the condition to match on \(subjects)."
      )
      return certain
    default:
      return certain + [
        (
          bounds.possibly,
          .close(
            "\(cause) Every request that might match is now refused. "
              + "Rewrite the condition to match on \(subjects), or remove the line.")
        )
      ]
    }
  }

  /// Returns whether the run goes on.
  private func apply(_ action: Rule.Action, of rule: Rule, to run: inout Run) throws(RouteTable.Overflow) -> Bool {
    let ending: (action: Mapping, comment: String?)
    switch action {
    case .allow:
      run.rules = run.rules.drop {
        $0.phase == rule.phase && $0.proxy.head === rule.proxy.head && $0.runsLast == rule.runsLast
      }
      return true
    case .backend(let name):
      (run.rules, run.index) = (rules(ofBackend: name, chosenBy: rule)[...], nil)
      run.origin = run.origin ?? rule.line
      if let backend = book.translator.backends[name], let pool = book.translator.pools[name] {
        run.shares = shares(of: backend, pool: pool, run.treatment)
        let pins = run.shares.entries.count > 1 ? lostPins(of: run.shares) : []
        run.rules.removeAll { rule in pins.contains { $0 === rule.line } }
      }
      return true
    case .statistics(let rules, _):
      (run.rules, run.index) = (rules[...], nil)
      return true
    case .deny(let answer), .answer(let answer): ending = (answer, rule.line.origin)
    case .redirect(let redirect): return try apply(response(to: redirect, rule, run.treatment), of: rule, to: &run)
    case .close(let advice):
      rule.line.note(.closed, advice)
      ending = (Self.closed, "CLOSED for \(rule.line.origin)")
    case .forward(let backend, let pool):
      var route = run.shares.entries.count > 1 ? Mapping(["split": run.shares.value]) : Mapping(["pool": .text(pool)])
      route.merge(run.treatment.keys)
      if isHTTP, compress == nil { route["compress"] = Compression(frontend: frontend, backend: backend).yaml }
      if run.treatment.refusesGzip { route["compress"] = compress == nil ? nil : "no" }
      for share in run.shares.entries {
        book.translator.interceptions[share.key, default: []].append(run.treatment.interceptions)
      }
      ending = (route, run.origin?.origin)
    default:
      guard let advice = treat(action, of: rule, &run.treatment) else { return true }
      return try apply(.close(advice), of: rule, to: &run)
    }
    try finish(run, with: ending.action, comment: ending.comment)
    return false
  }

  /// Applies an action that lets the request go on. Returns the reason if the request must be refused instead.
  private func treat(_ action: Rule.Action, of rule: Rule, _ treatment: inout Treatment) -> String? {
    switch action {
    case .edit(let edit): apply(edit, of: rule, to: &treatment)
    case .alter(let subject): treatment.view.altered.insert(subject)
    case .limit(let limit):
      if treatment.rateLimit != nil {
        rule.line.note(.open, "This limit is left out: a route has only one rate_limit, and an earlier rule sets it.")
      }
      treatment.rateLimit = treatment.rateLimit ?? limit
    case .rewrite where treatment.view.isRewritten, .setPath where treatment.view.isRewritten:
      return "Requests that match both this rewrite and an earlier one are now refused: "
        + "a route can rewrite the path only once. Combine the two rules, and import again."
    case .rewrite(let rewrite): (treatment.view.rewrite, treatment.groups) = (rewrite, rewrite.groups)
    case .setPath(let format, let pattern):
      if !setPath(format, pattern: pattern, rule, &treatment) { return ActionReader.rewriteAdvice }
    case .location(let from, let to): rewriteLocation(from: from, to: to, rule, &treatment)
    case .setVariable(let name, let expression):
      // HAProxy keeps the former value if the new sample is absent.
      let isUnset = if case .unset? = treatment.variables[name] { true } else { false }
      let known = isUnset || Sample(expression ?? "").constant != nil ? expression : nil
      treatment.variables[name] = known.map { [view = treatment.view] in .sample($0, view) }
    case .unsetVariable(let name): treatment.variables[name] = .unset
    case .setSource where rule.line === forwarding.client?.line: treatment.view.seesPeer = false
    case .setSource:
      rule.line.note(.incomplete, ClientSource.advice(on: rule, frontend, bind, book))
      treatment.view.altered.insert(.source)
    case .log(let isSilent): treatment.isSilent = isSilent
    case .intercept(let interception): treatment.interceptions.append(interception)
    case .canary(let backend, let share): treatment.canaries.append((backend, share, rule.line))
    case .signIn(let users, let realm):
      guard let both = (treatment.view.signIn ?? users).intersection(users) else {
        return
          "Requests that need a password from two userlists are now refused. Use groups of one list, and import again."
      }
      if treatment.view.signIn == nil { treatment.realm = realm }
      treatment.view.signIn = both
    case .allow, .backend, .deny, .answer, .redirect, .close, .forward, .challenge, .firstOf, .statistics:
      preconditionFailure("this action is no treatment")
    }
    return nil
  }

  /// A `listen` section, and defaults that both sides share, run their rules once.
  func ownRules(of backend: Section) -> [Rule] {
    let ofFrontends: [Rule.Phase] = [.connection, .session, .monitor, .switching, .fallback]
    return book.rules(of: backend).filter { rule in
      !ofFrontends.contains(rule.phase) && !frontendLines.contains(ObjectIdentifier(rule.line))
    }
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
    let last =
      book.translator.pools[name].map { Rule.Action.forward(backend, pool: $0) } ?? .answer(unavailable(backend))
    var options = isHTTP ? forwarding.rules(for: backend) : []
    if isHTTP, let line = Compression(frontend: frontend, backend: backend).offload {
      let edit = HeaderEdit(isOfResponse: false, name: "Accept-Encoding")
      options.append(Rule(line: line, proxy: backend, phase: .fallback, action: .edit(edit)))
    }
    let rules = ownRules(of: backend) + responseRules
    return rules.filter { !$0.runsLast } + rules.filter(\.runsLast) + options + end(last)
  }
}
