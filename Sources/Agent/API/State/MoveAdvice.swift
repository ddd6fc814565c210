// Why a member does not take a VIP that an operator wants to move there, as far as this node can see, and what to do about it.

package import AgentKit
package import Control
package import Primitives

package enum MoveAdvice {
  /// The reason for which the holder's elector would refuse, as far as this node can see.
  package static func obstacle(toMoving vip: VIPStatus, to target: NodeName, _ view: NodeView, isDrained: Bool)
    -> String?
  {
    guard let member: MemberStatus = view.elector?.members.first(where: { $0.name == target }), member.state != .dead
    else { return "that node is not alive" }
    if view.links.contains(where: { !$0.isHeard && Set([$0.hearer, $0.other]) == [target, vip.holder ?? target] }) {
      return "that node and the holder do not receive each other's heartbeats"
    }
    if isDrained || member.draining { return "that node is drained (run afloat undrain first)" }
    if !vip.eligible.contains(target) {
      return "that node is not eligible now (run `afloat vips` on that node to see why)"
    }
    guard vip.otherAddresses.contains(target) != vip.otherAddresses.contains(vip.holder ?? target) else { return nil }
    return
      "that node's configuration gives the VIP different addresses: make the files match and reload (`afloat status` shows the difference)"
  }

  /// `why`: the elector's own words.
  package static func words(
    _ vip: String, to target: NodeName, why: String, _ status: ElectorStatus?, _ members: [MemberConfiguration]
  ) -> String {
    guard let seen = status?.vips.first(where: { $0.name == vip }), !seen.eligible.contains(target),
      let member = status?.members.first(where: { $0.name == target }), member.state == .alive, !member.draining
    else { return "\(vip) cannot be moved to \(target): \(why)" }
    let refusal = "\(vip) cannot be moved: \(target) is not eligible"
    if let role = members.first(where: { $0.name == target })?.role, role != .voter {
      return "\(refusal), as its role is \(role.rawValue) (cluster.members)"
    }
    if let fault = status?.grades(for: seen).first(where: { $0.member == target && $0.grades.isBeaten })?.grades.bad
      .pathFault
    {
      return "\(refusal): it \(fault.predicate) (\(fault.remedy))"
    }
    let own = status?.members.first { $0.name != target && $0.configurationDigest != nil }?.configurationDigest
    let files =
      member.configurationDigest != nil && own != nil && member.configurationDigest != own
      ? ", and its configuration file differs" : ""
    return
      "\(refusal): it fails a requirement of \(vip)\(files) (run afloat vips on \(target) to see which requirement)"
  }
}
