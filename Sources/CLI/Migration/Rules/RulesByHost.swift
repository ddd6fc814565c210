// A rule with a condition on one site forks the run, and that fork would read the rules of all other sites. This table gives it
// only the rules that can apply to its hosts.

struct RulesByHost {
  private let rules: [Rule]
  /// Places in `rules`.
  private var general: [Int] = []
  private var byHost: [Criterion.Value: [Int]] = [:]

  /// Nil if a rule changes the host, since later conditions then see another one.
  init?(_ rules: [Rule]) {
    self.rules = rules
    for (place, rule) in rules.enumerated() {
      if case .alter(.header("host")) = rule.action { return nil }
      if case .edit(let edit) = rule.action, edit.name.lowercased() == "host" { return nil }
      if let hosts: Set<Criterion.Value> = Self.hosts(of: rule) {
        for host in hosts { byHost[host, default: []].append(place) }
      } else {
        general.append(place)
      }
    }
  }

  /// The rules from this place on. Nil unless the match requires exact hosts.
  func rules(from start: Int, for match: Match) -> [Rule]? {
    guard let hosts: [Criterion.Value] = match.required.first(where: { $0.subject == .host })?.values,
      hosts.allSatisfy({ if case .exact = $0 { true } else { false } })
    else { return nil }
    return Set(general + hosts.flatMap { byHost[$0] ?? [] }).filter { $0 >= start }.sorted().map { rules[$0] }
  }

  /// Nil unless the rule surely applies to no other hosts.
  private static func hosts(of rule: Rule) -> Set<Criterion.Value>? {
    // A password prompt that depends on a counter refuses every request.
    if case .challenge = rule.action, rule.proxy.trackingLines.count > 0 { return nil }
    guard rule.condition.first == "if", !rule.condition.contains(where: { $0 == "||" || $0.lowercased() == "or" })
    else { return nil }
    var rest: ArraySlice<String> = rule.condition.dropFirst()
    var isNegated: Bool = false
    while let word: String = rest.popFirst() {
      let name: String = String(word.drop { $0 == "!" })
      isNegated = isNegated || name != word
      if name.isEmpty { continue }
      var tests: [[String]] = rule.proxy.all("acl", name).map { $0.words(from: 2) }
      if name == "{" {
        tests = [Array(rest.prefix { $0 != "}" })]
        rest = rest.dropFirst(tests[0].count + 1)
      }
      let lists: [[Criterion.Value]] = isNegated ? [] : tests.compactMap(hosts(comparedBy:))
      if !lists.isEmpty, lists.count == tests.count { return Set(lists.joined()) }
      isNegated = false
    }
    return nil
  }

  private static func hosts(comparedBy words: [String]) -> [Criterion.Value]? {
    let test: Comparison = Comparison(words) { _ in nil }
    guard test.fault == nil, test.sample.isHost, test.method == "str" else { return nil }
    let names: [Criterion.Value] = test.values.compactMap { ConditionReader.plainName($0, method: "str") }
    let known: Set<Criterion.Value> = Set(names)
    // A name with a port adds nothing to the bare name.
    let areKnown: Bool = test.values.allSatisfy {
      ConditionReader.plainName($0.parts(":")[0], method: "str").map(known.contains) ?? false
    }
    return areKnown ? names : nil
  }
}
