// VIPs that several members hold at once. No node knows of that from one source alone: the evidence is what its elector hears
// (believed or not) and sees claimed on the network, and what the agents report by their channel, which may work where heartbeats
// do not.

package import AgentKit
internal import Control
package import Primitives

package struct DisputeBook: Sendable {
  /// Reports are up to a second old, so for a moment two nodes seem to hold what one has handed to the other.
  static let patience = TimeSpan.seconds(3)
  /// Reports come at least every second.
  static let freshFor = TimeSpan.milliseconds(2_500)

  /// For the log.
  package struct Event: Equatable, Sendable {
    package var kind: String
    package var subject: String
    package var cause: String
  }

  package private(set) var disputes: [Dispute] = []
  private var since: [String: Instant] = [:]
  private var keysTold: Set<NodeName> = []

  package init() {}

  /// Looks at everything anew. Returns what has begun or ended.
  package mutating func note(
    _ view: NodeView, node: NodeName, reports: [NodeName: NodeReport.Received], now: Instant
  ) -> [Event] {
    guard let elector = view.elector else {
      self = DisputeBook()
      return []
    }
    let faults = MemberFault.find(elector, node: node)
    var events = noteKeys(faults, elector)
    let before = disputes
    disputes = []
    for vip in elector.vips {
      let holders = Self.holders(of: vip, node, reports, now)
      guard holders.count > 1 else {
        since[vip.name] = nil
        if before.contains(where: { $0.vip == vip.name }) {
          let cause = holders.first.map { "\($0) is the only holder" } ?? "the VIP has no holder"
          events.append(Event(kind: "one_holder", subject: vip.name, cause: cause))
        }
        continue
      }
      let began = since[vip.name] ?? now
      since[vip.name] = began
      guard now - began >= max(Self.patience, elector.detectionTime * 2) else { continue }
      let dispute = Dispute(vip: vip.name, holders: holders, cause: Self.cause(holders, view, elector, node, faults))
      disputes.append(dispute)
      if !before.contains(where: { $0.vip == vip.name }) {
        events.append(Event(kind: "two_holders", subject: vip.name, cause: dispute.words))
      }
    }
    since = since.filter { entry in elector.vips.contains { $0.name == entry.key } }
    return events
  }

  private mutating func noteKeys(_ faults: [MemberFault], _ elector: ElectorStatus) -> [Event] {
    let found = faults.filter { $0.kind == .otherKey }
    let subjects = Set(found.map(\.subject))
    let begun = found.filter { !keysTold.contains($0.subject) }.map {
      Event(kind: "key_differs", subject: $0.subject.text, cause: "\($0.words): \($0.remedy)")
    }
    let ended = keysTold.subtracting(subjects).sorted().map {
      Event(kind: "key_differs_no_more", subject: $0.text, cause: "heartbeats with a different key have stopped")
    }
    keysTold = subjects
    return begun + ended
  }

  private static func holders(
    of vip: VIPStatus, _ node: NodeName, _ reports: [NodeName: NodeReport.Received], _ now: Instant
  ) -> [NodeName] {
    var holders = Set(vip.rivals)
    if let holder = vip.holder { holders.insert(holder) }
    for (peer, received) in reports where peer != node && now - received.at <= freshFor {
      if received.report.vipsHeld?.contains(vip.name) == true { holders.insert(peer) }
      holders.formUnion(received.report.rivals?[vip.name] ?? [])
    }
    return holders.sorted()
  }

  private static func cause(
    _ holders: [NodeName], _ view: NodeView, _ elector: ElectorStatus, _ node: NodeName, _ faults: [MemberFault]
  ) -> String {
    if let fault = faults.first(where: { $0.kind == .otherKey && !holders.filter($0.concerns).isEmpty }) {
      return fault.words
    }
    func hears(_ hearer: NodeName, _ other: NodeName) -> Bool? {
      if hearer == node, let member = elector.members.first(where: { $0.name == other }), member.state == .dead {
        return member.refused != nil
      }
      if other == node, elector.members.first(where: { $0.name == hearer })?.refused?.reason == .doesNotHearUs {
        return false
      }
      return view.links.first { $0.hearer == hearer && $0.other == other }?.isHeard
    }
    for (position, one) in holders.enumerated() {
      for other in holders[(position + 1)...] {
        switch (hears(one, other), hears(other, one)) {
        case (false, true): return "\(one) receives no heartbeats from \(other)"
        case (true, false): return "\(other) receives no heartbeats from \(one)"
        case (false, nil): return "\(one) receives no heartbeats from \(other)"
        case (nil, false): return "\(other) receives no heartbeats from \(one)"
        default: continue
        }
      }
    }
    return "they receive no heartbeats from each other"
  }
}

extension MemberFault {
  fileprivate func concerns(_ name: NodeName) -> Bool { subject == name || members.contains(name) }
}
