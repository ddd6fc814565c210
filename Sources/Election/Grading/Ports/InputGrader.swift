// Grades whether this node's firewall drops all input, which needs no knowledge of a VIP's ports. It has no state of its own.

internal import Control
internal import Findings
internal import Primitives

struct InputGrader {
  let plan: CheckPlan
  let host: HostObservations
  let isAlone: Bool

  func grade(_ vip: VIPConfiguration, into facts: inout CheckFacts) {
    guard plan.checksPaths, plan.cluster.members.count > 1 else { return }
    if plan.paths != .act { facts.advisory.insert(.input) }
    // An outdated survey counts, because heartbeats would arrive again after a repair.
    guard isAlone, let survey: FirewallSurvey = host.survey, survey.question.isolation != nil else {
      return facts.good.formUnion(.input)
    }
    guard host.knowsAllRules, survey.closedVIPs.contains(vip.name),
      !survey.admitted.contains(where: { $0.vip == vip.name })
    else { return }
    facts.faults[.input] = "its firewall drops all input"
    // The elector hears the others again before the agent does, and must not hand over for that.
    facts.advisory.insert(.input)
  }
}
