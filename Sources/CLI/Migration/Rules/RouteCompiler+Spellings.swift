// HAProxy matches a path as it was sent, and Afloat decodes it first. These notes name the rules whose results may differ.

extension RouteCompiler {
  func noteSpellings(in matches: [Match], of rule: Rule, action: Rule.Action) {
    let (required, excluded) = (matches.flatMap(\.required), matches.flatMap(\.excluded))
    if case .signIn = action { noteOtherCases(of: required, rule) }
    noteConsumedSlashes(by: required + excluded, rule)
    let (wanted, unwanted) = (required.pathDrift, excluded.pathDrift)
    let all = wanted.union(unwanted)
    if all.isEmpty { return }
    let appliesLess = wanted.contains(.matchesLess) || unwanted.contains(.matchesMore)
    let appliesMore = wanted.contains(.matchesMore) || !unwanted.isDisjoint(with: [.matchesLess, .missesSlash])
    // Only routes with `auth` or a 4xx response also match with "%2F" kept.
    let missesSlash = wanted.contains(.missesSlash)
    let isLooser: Bool
    switch action {
    case .deny(let route), .answer(let route): isLooser = appliesLess || missesSlash && !route.respondsWith4xx
    case .signIn, .close, .redirect: isLooser = appliesLess
    case .allow: isLooser = appliesMore
    case .backend:
      isLooser = (appliesLess || appliesMore) && hasGuardingBackend
    case .limit: isLooser = appliesLess || missesSlash
    case .edit(let edit): isLooser = edit.replaces && !edit.isOfResponse || edit.format == nil
    case .setVariable, .unsetVariable: isLooser = true
    case .rewrite, .setPath, .canary: isLooser = false
    default: return
    }
    if isLooser || all != [.missesSlash] {
      rule.line.note(
        isLooser ? .open : .changed,
        "This pattern may now match other paths, because Afloat decodes and normalises a path first. "
          + "Check the route against paths with escapes, such as %20, %2F and %C3%A9.")
    }
    guard all.contains(.missesSlash) else { return }
    switch action {
    case .deny, .signIn, .close: break
    default:
      rule.line.note(
        .changed,
        "Afloat reads %2F as / when it chooses a route, so [^/] no longer matches %2F. "
          + "If this rule must apply to names with %2F, use .+ in its pattern.")
    }
  }

  private func noteConsumedSlashes(by criteria: [Criterion], _ rule: Rule) {
    let kind: Note.Kind
    switch rule.action {
    // The client never learns that its request, perhaps a DELETE, went to another resource.
    case .rewrite, .setPath, .firstOf: kind = .open
    case .redirect: kind = .changed
    default: return
    }
    for case .pattern(let text) in criteria.paths where PathPattern(text).hasSlashAfterWildcard {
      rule.line.note(
        PathPattern(text).hasSlashAfterAnyName ? kind : .changed,
        "A / in this rule's pattern now also matches %2F, so the rule treats /a%2F like /a/ and may lead to another resource. "
          + "If names in your paths contain %2F, exclude those paths from the rule.")
    }
  }

  private func noteOtherCases(of criteria: [Criterion], _ rule: Rule) {
    for case .prefix(let start) in criteria.paths where start.last?.isLetter == true {
      rule.line.note(
        .changed,
        "Paths that start with \(start) in another case, such as \(start.uppercased())-guide.pdf, now get 400, "
          + "because many servers ignore case. To protect only whole segments, use `path_prefix: \(start)` in the route."
      )
    }
  }
}

extension [Criterion] {
  fileprivate var paths: [Criterion.Value] { filter { $0.subject == .path }.flatMap(\.values) }

  fileprivate var pathDrift: Set<PathPattern.Drift> {
    var drift: Set<PathPattern.Drift> = []
    for case .pattern(let text) in paths where !RefusedPaths.isTraversal(.pattern(text)) {
      drift.formUnion(PathPattern(text).drift)
    }
    return drift
  }
}

extension Mapping {
  fileprivate var respondsWith4xx: Bool {
    guard case .map(let response)? = self["respond"] else { return false }
    return (400..<500).contains { response["status"] == YAML.number($0) }
  }
}
