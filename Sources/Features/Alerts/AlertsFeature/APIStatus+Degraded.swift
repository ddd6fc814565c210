// The alerts of kind `degraded`. Every such condition raises one unless it is listed here, so a new code cannot stay silent.

internal import APIModel
internal import Alerts
internal import Primitives

extension APIStatus {
  /// Restarts and rollouts cause shorter conditions.
  private static let delay: TimeSpan = .seconds(20)
  private static let ofOtherKinds: Set<Condition.Code> = [
    .memberDead, .memberStarting, .memberRefused, .failureMargin, .rebootOverdue, .serversUnreachable, .serverDown,
    .serversDown,
    .serverFailing, .poolOnFallback, .certificateUnusable, .configurationFallback, .vipDuplicateAddress, .cloudFailing,
    .cloudContested, .cloudMoving, .bgpFailing, .steeringFailing, .steeringNoShare, .siteUnreachable, .siteUnhealthy,
    .siteAddressUnconfirmed, .dnsUpdateFailing, .dnsRecordsUnreliable,
  ]
  private static let planned: Set<Condition.Code> = [.memberDrained, .serverDrained, .servicePaused, .adoptionRunning]

  /// A firewall rule for the VIP's address shows only on the holder, so nobody sees whether it is still there after the move.
  private func mayHideFault(_ condition: Condition) -> Bool {
    condition.code == .faultRemembered
      && vips.contains { vip in
        let passing: [String] = (vip.checks ?? []).filter { $0.good.contains("ports") }.map(\.node)
        return !passing.isEmpty && !passing.contains(where: condition.concerns)
      }
  }

  var degradedFacts: [Fact] {
    let absent: [String] = drains.map(\.node) + members.filter { $0.state == .dead }.map(\.name)
    // The member that has a relayed condition raises its alert.
    let silent: Set<Condition.Code> = Self.ofOtherKinds.union(Self.planned).union([.memberProblem])
    let facts: [Fact] = conditions.filter { $0.severity == .warning ? mayHideFault($0) : !silent.contains($0.code) }.map
    { condition in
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
