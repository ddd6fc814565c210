// The conditions that follow from the members' grades. Heartbeats carry those, so they arrive even if a fault stalls the channel.

internal import APIModel
internal import AgentKit
internal import Control
internal import Primitives
internal import Settings

extension Verdict {
  mutating func judgeGrades() {
    guard let elector: ElectorStatus = sources.view.elector else { return }
    var failing: [NodeName: (checks: Checks, vips: [String])] = [:]
    var remembering: [NodeName: [String]] = [:]
    // These holders keep a VIP only because a member that passes their failing check is drained.
    var stuck: Set<NodeName> = []
    let drained: [NodeName] = elector.members.filter(\.draining).map(\.name)
    for vip in elector.vips {
      let sound: [(member: NodeName, grades: Grades)] = elector.grades(for: vip).filter {
        $0.grades.faults.isEmpty && $0.grades.good.contains(.link)
      }
      let areAllDrained: Bool =
        sources.configuration.cluster?.paths == .act && sound.allSatisfy { drained.contains($0.member) }
      let spare: Checks = areAllDrained ? Checks(sound.map(\.grades.good)) : []
      for (member, grades) in elector.grades(for: vip) {
        if grades.remembersFault, grades.faults.isEmpty { remembering[member, default: []].append(vip.name) }
        guard !grades.bad.isDisjoint(with: grades.isBeaten ? [.paths, .uplink] : .paths) else { continue }
        failing[member, default: ([], [])].checks.formUnion(grades.bad)
        failing[member]?.vips.append(vip.name)
        if member == vip.holder, !grades.isBeaten, !grades.bad.intersection(spare).isDisjoint(with: .paths) {
          stuck.insert(member)
        }
      }
    }
    for (member, found) in failing.sorted(by: { $0.key < $1.key }) {
      guard let fault = found.checks.pathFault else { continue }
      add(
        as: stuck.contains(member) ? .critical : .degraded, .pathFailing, .node(member.text),
        "\(member) \(fault.predicate), and may fail clients of VIP \(found.vips.shortList)",
        remedy: fault.remedy + (stuck.contains(member) ? ", or undrain another member" : ""))
    }
    for (member, vips) in remembering.sorted(by: { $0.key < $1.key }) {
      add(
        .faultRemembered, .node(member.text),
        "\(member) ranks last for VIP \(vips.shortList), which it recently lost to a fault",
        remedy: "afloat events on that node shows the cause, and a move to it ends this")
    }
  }
}
