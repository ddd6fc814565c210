// The alerts that follow from the rows of conditions. A new code raises `degraded` unless its row says otherwise.

internal import APIModel
internal import Alerts
internal import Primitives

extension APIStatus {
  /// Restarts and rollouts cause shorter conditions.
  private static let delay: TimeSpan = .seconds(20)
  private static let rows: [Condition.Code.Row] = Condition.Code.allCases.map(\.row).filter { $0.alerting.alert != nil }

  /// - Parameter isStarting: a cluster that starts has no holders and no majority yet.
  func conditionFacts(isStarting: Bool) -> [Fact] {
    var facts: [String: Fact] = [:]
    func add(_ alert: Condition.Code.Alert, _ name: String, _ condition: Condition?) {
      let (kind, subject) = (AlertKind(rawValue: alert.kind) ?? .degraded, alert.group.map { "\($0)/\(name)" } ?? name)
      var fact: Fact =
        condition.map { Fact(kind, subject, text: $0.text, recovery: alert.recovery.replacing("%", with: name)) }
        ?? .unknown(kind, subject)
      if condition != nil, let delay: Int64 = alert.delay { fact.patience = .seconds(delay) }
      if facts[fact.key] == nil { facts[fact.key] = fact }
    }
    for condition in conditions where condition.severity != .warning && !isStarting {
      switch condition.code.row.alerting {
      case .own where condition.severity != .critical && condition.code.row.isOutage: break
      case .own(let alert): add(alert, String(condition.subject.rawValue.split(separator: "/").last ?? ""), condition)
      case .ofMembers(let alert):
        for member in members where condition.concerns(node: member.name) { add(alert, member.name, condition) }
      case .general, .bySection, .never: break
      }
    }
    for row in Self.rows {
      if isStarting, let alert: Condition.Code.Alert = row.alerting.alert { add(alert, "", nil) }
      guard case .ofMembers(let alert) = row.alerting else { continue }
      let explaining: [Condition] = conditions.filter { row.explainedBy.contains($0.code) }
      for member in members
      where member.state != .alive || explaining.contains(where: { $0.concerns(node: member.name) }) {
        add(alert, member.name, nil)
      }
    }
    return facts.sorted { $0.key < $1.key }.map(\.value) + (isStarting ? [.unknown(.degraded)] : degradedFacts)
  }

  /// A fault of these checks may show only on the holder, so nobody sees whether it is still there after the move.
  private func mayHideFault(_ condition: Condition) -> Bool {
    condition.code == .faultRemembered
      && vips.contains { vip in
        ["ports", "clients"].contains { check in
          let passing: [String] = (vip.checks ?? []).filter { $0.good.contains(check) }.map(\.node)
          return !passing.isEmpty && !passing.contains(where: condition.concerns)
        }
      }
  }

  private var degradedFacts: [Fact] {
    let absent: [String] = drains.map(\.node) + members.filter { $0.state == .dead }.map(\.name)
    let facts: [Fact] = conditions.filter {
      $0.severity == .warning ? mayHideFault($0) : $0.code.row.alerting == .general || $0.code.row.isOutage
    }.map { condition in
      let isOwn: Bool = [.agent, .process("elector"), .process("balancer")].contains(condition.subject)
      let (about, code): (String, String) = (
        isOwn ? "node/\(node)" : condition.subject.rawValue, condition.code.rawValue
      )
      let isExplained: Bool =
        condition.code == .serviceFewReplicas
        ? !absent.isEmpty : absent.contains(node) || absent.contains(where: condition.concerns)
      if isExplained || condition.severity == .critical { return .unknown(.degraded, "\(about)/\(code)") }
      var fact: Fact = Fact(
        .degraded, "\(about)/\(code)", text: "\(node) reports: \(condition.text)",
        recovery: "the condition \(code) of \(about) has ended")
      if condition.severity != .warning { fact.patience = Self.delay }
      return fact
    }
    // Some conditions show only on their own node, so its absence is no recovery.
    return absent.map { .unknown(.degraded, "node/\($0)/") }
      + Dictionary(grouping: facts) { String($0.subject.prefix { $0 != "/" }) }.flatMap { group, facts in
        Fact.folding(facts, .degraded, group: group, noun: "subjects (\(group))", are: "degraded")
      }
  }
}
