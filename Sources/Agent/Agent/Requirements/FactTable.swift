// Merges the parts' facts into one result for each VIP, and tracks which results the elector has.

internal import APIModel
internal import AgentKit
internal import Control
internal import Primitives

struct FactTable: Sendable {
  private var bySource: [CheckFacts.Source: [String: CheckFacts]] = [:]
  var told: [String: VIPChecks] = [:]
  /// As the elector reports them.
  private var beatenVIPs: Set<String> = []

  /// True if the facts have changed.
  mutating func take(_ facts: [String: CheckFacts], from source: CheckFacts.Source) -> Bool {
    if source == .paths { told = told.filter { !$0.value.results.needsRefresh } }
    return bySource.updateValue(facts, forKey: source) != facts
  }

  /// True if this node is beaten at other VIPs than before.
  mutating func noteGrades(in status: ElectorStatus, of node: NodeName) -> Bool {
    let beaten: [VIPStatus] = status.vips.filter { vip in
      vip.ineligible != nil && status.grades(for: vip).contains { $0.member == node && $0.grades.isBeaten }
    }
    return exchange(&beatenVIPs, with: Set(beaten.map(\.name))) != beatenVIPs
  }

  /// Nil if the elector has this result already.
  mutating func change(of vip: String, requirements: CheckResults) -> VIPChecks? {
    var results: CheckResults = requirements
    for facts in facts(of: vip) { results.add(facts) }
    results.good.subtract(results.bad)
    let cause: String = faults(of: vip).map { "\($0.requirement): \($0.cause)" }.joined(separator: "; ")
    let checks: VIPChecks = VIPChecks(vip: vip, results: results, cause: cause)
    return told.updateValue(checks, forKey: vip) == checks ? nil : checks
  }

  func obstacles(of vip: String) -> [APIRequirement] {
    CheckFacts.Source.allCases.compactMap { source in
      bySource[source]?[vip]?.obstacle.map {
        APIRequirement(
          requirement: source.requirement, met: false, strict: bySource[source]?[vip]?.isStrict == true, cause: $0)
      }
    }
  }

  /// A fault shows as an unmet requirement only while it costs this node the VIP.
  func shown(for vip: String) -> [APIRequirement] { beatenVIPs.contains(vip) ? faults(of: vip) : [] }

  private func facts(of vip: String) -> [CheckFacts] { CheckFacts.Source.allCases.compactMap { bySource[$0]?[vip] } }

  private func faults(of vip: String) -> [APIRequirement] {
    // The clock never costs a node the VIP.
    facts(of: vip).filter { !$0.faults.isEmpty && $0.faults[.clock] == nil }.flatMap { facts in
      Checks.named.compactMap { check, name in
        // The field `requires` has always had one name for these three.
        let shown: String = [.pools, .files].contains(check) ? "listeners" : name
        return facts.faults[check].map { APIRequirement(requirement: shown, met: false, strict: false, cause: $0) }
      }
    }
  }
}
