// Rules on the counters of stick tables.

extension RouteCompiler {
  /// Conditions take counters as zero, which is true of a new client. Two kinds of threshold become limits.
  func limits(of rule: Rule, _ reader: ConditionReader) -> [Fork] {
    let counter = reader.counters[0]
    let tracking = frontend.trackingLines + rule.proxy.trackingLines
    let tracksSources =
      !tracking.isEmpty
      && tracking.allSatisfy { $0.words.contains("src") && !$0.words.contains { $0.isOne(of: "if unless") } }
    if case .deny = rule.action, tracksSources, reader.counters.count == 1, counter.values.count == 2,
      counter.values[0].isOne(of: "gt ge"), let threshold = Int32(counter.values[1])
    {
      let allowed = Int(threshold) - (counter.values[0] == "ge" ? 1 : 0)
      var exceeded = reader
      exceeded.counterValue = .max
      let matches = exceeded.read().possibly
      if counter.sample.name.hasSuffix("_conn_cur"), matches == [Match()] {
        limitConnections(to: allowed, by: rule, tracking: tracking, view: reader.view)
        return []
      }
      if counter.sample.name.hasSuffix("_http_req_rate"), isHTTP, let period = period(tracking, rule.proxy) {
        rule.line.note(
          .changed,
          "This rule becomes `rate_limit`, which counts a client's requests separately for each route and node. "
            + "Clients over the limit get 429.")
        if reader.view.signIn != nil { noteTrackingAfterPassword(rule, tracking) }
        let most = rule.line.number("\(allowed)", 1...1_000_000)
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
        + (isHTTP
          ? "The nearest equivalents are a route's `rate_limit` and a listener's `limits.connections_per_source`."
          : "The nearest equivalent is the listener's `limits.connections_per_source`.")
    )
    return []
  }

  private func noteTrackingAfterPassword(_ rule: Rule, _ tracking: [Directive]) {
    let later = (frontend.lines + (rule.proxy.head === frontend.head ? [] : rule.proxy.lines))
      .drop { !$0.words.starts(with: ["http-request", "auth"]) }
    guard later.contains(where: { line in tracking.contains { $0 === line && !$0[1].isOne(of: "connection session") } })
    else { return }
    rule.line.note(
      .incomplete,
      "HAProxy counted only requests with a valid password, but `rate_limit` applies before `auth` and counts all. "
        + "Raise the limit to allow for password prompts and for other clients at a user's address.")
  }

  private func limitConnections(to allowed: Int, by rule: Rule, tracking: [Directive], view: MessageView) {
    let line = rule.line
    let countsRequests = isHTTP && tracking.contains { !$0[1].isOne(of: "connection session") }
    if forwarding.client != nil || view.altered.contains(.source) && countsRequests {
      return line.note(
        .open,
        "This limit is left out: after `set-src`, `limits.connections_per_source` would count all clients of a proxy as one. "
          + "A route's `rate_limit` counts each client.")
    }
    let hasExemption = book.rules(of: rule.proxy).prefix { $0.line !== line }.contains {
      if case .allow = $0.action { $0.phase == rule.phase } else { false }
    }
    let isOfOneBackend = rule.proxy.head !== frontend.head && book.backends(of: frontend).count > 1
    line.note(
      hasExemption || isOfOneBackend ? .incomplete : .changed,
      "This rule becomes `limits.connections_per_source`, which applies to every client of the listener, with no exemptions."
    )
    if countsRequests {
      line.note(
        .incomplete,
        "HAProxy counted only running requests, but `limits.connections_per_source` counts idle connections too. "
          + "Raise it to allow for them.")
    }
    // A test before the tracking rule does not count the new connection yet.
    let testsFirst = tracking.allSatisfy { $0.words.starts(with: line.words.prefix(2)) && $0.line > line.line }
    let most = min(allowed + (testsFirst ? 1 : 0), connectionsPerSource?.integer ?? .max)
    connectionsPerSource = line.number("\(most)", 1...1_000_000)
  }

  /// The period of `http_req_rate`, if all tracked tables agree on it.
  private func period(_ tracking: [Directive], _ proxy: Section) -> String? {
    let names = tracking.flatMap { line in line.words.value(after: "table").map { [$0] } ?? [frontend.name, proxy.name]
    }
    let tables = book.translator.sections.filter { names.contains($0.name) }.flatMap { $0.all("stick-table") }
    let periods = tables.flatMap(\.words).flatMap { $0.parts(",") }.compactMap {
      $0.after("http_req_rate(")?.before(")")
    }
    return periods.distinct.count == 1 ? periods[0] : nil
  }
}
