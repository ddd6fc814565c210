// Why a member does not take a VIP that an operator wants to move there, as far as this node can see, and what to do about it.

internal import AgentKit
package import Control
package import Primitives

package enum MoveAdvice {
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
