// What keeps members apart although their datagrams arrive, in words, with the remedy: another key, or a link that works in one
// direction. From what the elector of this node reports; `status`, `members` and the events say the same.

package import Control
package import Primitives

package struct MemberFault: Equatable, Sendable {
  package enum Kind: Hashable, Sendable { case otherKey, doesNotHearUs, doesNotListUs }

  package var kind: Kind
  /// The node that is to be looked at.
  package var subject: NodeName
  /// The other members that it explains why they are not there.
  package var members: [NodeName]
  /// `n3 signs with a different key than this node`.
  package var words: String
  package var remedy: String
  package var lasting = TimeSpan.zero

  /// `n3 signs with a different key than this node (12 s): copy …`
  package var text: String { "\(words) (\(Elapsed.words(Double(lasting.milliseconds)))): \(remedy)" }

  /// For so long, or a detection time, it may be the start of an agent or the end of an exchange of keys.
  package static let patience = TimeSpan.seconds(2)

  package static func find(_ elector: ElectorStatus, node: NodeName) -> [MemberFault] {
    let patience = max(Self.patience, elector.detectionTime)
    let refused = elector.members.filter { $0.name != node && ($0.refused?.lasting ?? .zero) >= patience }
    let strange = refused.filter { $0.refused?.reason == .otherKey }.map(\.name)
    let believed = elector.members.count { $0.name != node && $0.refused == nil && $0.state != .dead }
    var faults: [MemberFault] = []
    if strange.count > believed + 1 {
      faults.append(
        MemberFault(
          kind: .otherKey, subject: node, members: strange,
          words: "this node signs with a different key than \(list(strange))",
          remedy: "copy the key file of \(strange[0]) to this node, then run afloat reload"))
    } else {
      faults += strange.map { name in
        MemberFault(
          kind: .otherKey, subject: name, members: [name], words: "\(name) signs with a different key than this node",
          remedy: believed > 0
            ? "copy this node's key file to \(name), then run afloat reload there"
            : "copy the correct key file to the node that has the wrong one, then run afloat reload there")
      }
    }
    faults += refused.filter { $0.refused?.reason == .doesNotHearUs }.map { member in
      MemberFault(
        kind: .doesNotHearUs, subject: member.name, members: [member.name],
        words: "\(member.name) can send to this node, but receives no heartbeats from this node",
        remedy: "check the firewall of \(member.name) and the switch (run afloat doctor for details)")
    }
    let former = refused.filter { $0.refused?.reason == .doesNotListUs }.map(\.name)
    if !former.isEmpty {
      faults.append(
        MemberFault(
          kind: .doesNotListUs, subject: node, members: former,
          words: "\(list(former)) \(former.count == 1 ? "does" : "do") not list this node as a member",
          remedy: "stop the agent on this node, or add \(node) to cluster.members on the other nodes"))
    }
    return faults.map { fault in
      var fault = fault
      fault.lasting =
        refused.filter { fault.members.contains($0.name) }.compactMap { $0.refused?.lasting }.max() ?? .zero
      return fault
    }
  }

  /// `n1`, `n1 and n2`, `n1, n2 and n3`.
  package static func list(_ names: [NodeName]) -> String {
    let texts = names.map(\.text)
    guard texts.count > 1, let last = texts.last else { return texts.first ?? "nobody" }
    return texts.dropLast().joined(separator: ", ") + " and " + last
  }
}
