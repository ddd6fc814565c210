// The conditions that follow from the children's reports and the members' observations, joined with those of the parts.
// The worst of them is the verdict.

internal import APIModel
internal import AgentKit
internal import Control
internal import Primitives
internal import Settings

struct Verdict {
  let sources: APISources
  private(set) var found: [Condition] = []

  /// Worst first.
  static func conditions(_ sources: APISources) -> [Condition] {
    var verdict = Verdict(sources: sources)
    verdict.judgeVoters()
    verdict.judgeGrades()
    verdict.judgeVIPs()
    verdict.judgePools()
    verdict.judgeProcesses()
    verdict.judgeShortages()
    verdict.judgeMembers()
    verdict.judgePaths()
    verdict.judgeNetwork()
    verdict.addWarnings()
    return (sources.conditions + verdict.found).ranked
  }

  mutating func add(
    as severity: Condition.Severity? = nil, _ code: Condition.Code, _ subject: Condition.Subject, _ message: String,
    remedy: String? = nil, nodes: [String] = []
  ) {
    found.append(Condition(as: severity, code, subject, message, remedy: remedy, nodes: nodes))
  }

  private mutating func judgeVIPs() {
    for dispute in sources.disputes {
      add(.splitBrain, .vip(dispute.vip), dispute.words, nodes: dispute.holders.map(\.text))
    }
    for difference in sources.addressDifferences {
      let nodes = difference.groups.flatMap(\.members).map(\.text)
      add(.vipAddressesDiffer, .vip(difference.vip), difference.words, nodes: nodes)
    }
    for (vip, failure) in sources.view.hookFailures.sorted(by: { $0.key < $1.key }) {
      add(
        .hookFailed, .vip(vip), "the hook of VIP \(vip) failed on \(sources.node): \(failure)",
        remedy: "finish its work by hand, and run afloat reload there")
    }
    // While keepalived has the VIPs, they have no holder in the election, and that is no fault.
    guard let elector = sources.view.elector, sources.view.adoption?.phase ?? .adopted == .adopted else { return }
    judgeGroups(elector)
    let vips = sources.vips
    for vip in vips where vip.holder == nil {
      // Without a leader of its service there is no holder, and that is said of the service.
      if let service = vip.follows, !sources.shown.services.contains(where: { $0.name == service && $0.leader != nil })
      {
        continue
      }
      if elector.vips.contains(where: { $0.name == vip.name && $0.isHeldByDeafMember }) {
        add(
          .vipHolderUnreachable, .vip(vip.name),
          "VIP \(vip.name) has a holder, but heartbeats do not pass both ways between it and \(sources.node)",
          nodes: [sources.node.text])
        continue
      }
      let why = vip.ineligible.map { ", and this node is not eligible: \($0)" } ?? ""
      add(.vipUnheld, .vip(vip.name), "VIP \(vip.name) has no holder\(why)")
    }
    let voters = sources.members.filter { $0.role == "voter" }
    for vip in vips { if let holder = vip.holder { judge(vip, heldBy: holder, voters) } }
  }

  private mutating func judge(_ vip: APIVIP, heldBy holder: String, _ voters: [APIMember]) {
    let subject = Condition.Subject.vip(vip.name)
    let allAreHere = voters.allSatisfy { $0.state == .alive || $0.state == .suspect }
    if let witness = vip.holderToldBy {
      add(
        .vipHolderIndirect, subject,
        "\(holder) holds VIP \(vip.name) according to \(witness), but is unreachable from this node",
        nodes: [holder, witness])
    } else if vip.follows != nil {
      // The service decides about the holder of this VIP.
    } else if holder == sources.node.text {
      // Kept because nobody else may have it (or until it is handed over).
      if let why = vip.ineligible {
        add(
          .vipHolderIneligible, subject, "VIP \(vip.name) stays on this node, which is not eligible: \(why)",
          nodes: [holder])
      }
    } else if allAreHere, !vip.eligible.contains(holder) {
      add(
        .vipHolderIneligible, subject, "VIP \(vip.name) stays on \(holder), which is not eligible",
        remedy: "run afloat vips on that node for the cause", nodes: [holder])
    }
    if let other = vip.claimedBy, vip.holders.count < 2 {
      add(
        .vipDuplicateAddress, subject, "VIP \(vip.name) is claimed by \(other) too",
        remedy: "remove the duplicate address from that machine; if it or \(holder) is a removed member, stop its agent"
      )
    }
    if vip.follows == nil, voters.count > 1, allAreHere, !vip.eligible.contains(where: { $0 != holder }) {
      add(.vipNoStandby, subject, "no other node is eligible for VIP \(vip.name)")
    }
  }

  private mutating func judgeProcesses() {
    // Where no other node can serve, a child that is down is an outage.
    let alone = sources.configuration.cluster?.members.count ?? 0 <= 1
    if !alone, sources.electorDown != nil, !sources.electorsRunElsewhere {
      add(
        .noElector, .cluster,
        "no elector is running on this node or any reachable member, so no node can hold the VIPs"
      )
    }
    for case (let name, let reason?) in [("elector", sources.electorDown), ("balancer", sources.balancerDown)] {
      add(as: alone ? .critical : .degraded, .processDown, .process(name), reason)
    }
    for process in sources.view.processes where process.state == "starting" && process.restarts == 0 {
      add(.processStarting, .process(process.name), "the \(process.name) is starting")
    }
    for fault in sources.view.elector?.hostFaults ?? [] {
      add(.hostProblem, .node(sources.node.text), fault)
    }
  }

  private mutating func addWarnings() {
    let (configuration, view) = (sources.configuration, sources.view)
    let stall = view.elector.flatMap { LeaseAdvice.condition(configuration, stall: $0.worstStall) }
    let ofFile: [String] = configuration.warnings(besides: sources.poolsInUse).filter {
      !configuration.advice.contains($0)
    }
    let groups: [(Condition.Code, Condition.Subject, [String])] = [
      (.multicastBlocked, .cluster, sources.network.multicast.map { [$0] } ?? []),
      (.configurationWarning, .agent, ofFile),
      (.agentWarning, .agent, view.warnings),
      (.switchNotInForce, .cluster, SwitchNotes.warnings(sources.switches, configuration)),
      (.interfaceUnfenced, .agent, view.gate?.unfencedInterfaces.map { [$0] } ?? []),
      (.gateWarning, .agent, view.gate?.warnings ?? []),
      (.electorWarning, .process("elector"), view.elector?.warnings ?? []),
      (.leaseTooShort, stall?.subject ?? .agent, stall.map { [$0.message] } ?? []),
      (.balancerWarning, .process("balancer"), view.balancer?.warnings ?? []),
    ]
    var seen: Set<String> = []
    for (code, subject, messages) in groups {
      for message in messages where seen.insert(message).inserted {
        if let rule = configuration.voidAccessRules[message] {
          add(.accessRuleVoid, .listener(rule.listener), message)
        } else {
          add(code, configuration.warningSubjects[message] ?? subject, message)
        }
      }
    }
    for member in view.elector?.members ?? [] where member.name != sources.node {
      if let digest = member.configurationDigest, digest != configuration.digest {
        add(
          .configurationDiffers, .node(member.name.text), "\(member.name) runs a different configuration file"
        )
      }
    }
  }
}
