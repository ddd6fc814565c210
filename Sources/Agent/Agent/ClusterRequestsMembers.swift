// What `ClusterRequests` finds out about the members from all that speak to this node: VIPs that several of them hold, or that have
// other addresses elsewhere, and drains of nodes that are no members any more.

package import API
internal import Control
internal import Intents
internal import Kernel
internal import Primitives

extension ClusterRequests {
  package func disputes() -> [Dispute] { disputeBook.disputes }

  func noteDisputes(_ now: Instant) {
    // Kept after the end of a member: what it had is what its clients ask for.
    for (node, received) in reports { addressesTold[node] = received.report.vipAddresses }
    for event in disputeBook.note(controls.view, node: plan.node, reports: reports, now: now) {
      controls.record(event.kind, subject: event.subject, cause: event.cause)
    }
  }

  /// For the other nodes, which may not hear them.
  func rivals(_ view: NodeView) -> [String: [NodeName]]? {
    let contested = (view.elector?.vips ?? []).filter { !$0.rivals.isEmpty }.map { ($0.name, $0.rivals) }
    return contested.isEmpty ? nil : Dictionary(contested, uniquingKeysWith: { $1 })
  }

  package func addressDifferences() -> [AddressDifference] {
    guard let elector = controls.view.elector else { return [] }
    let alive = elector.members.filter { $0.state != .dead }.map(\.name)
    return elector.vips.filter { !$0.otherAddresses.isEmpty }.map { vip in
      AddressDifference(
        vip, node: plan.node, own: addresses(of: vip.name), alive: alive,
        told: addressesTold.compactMapValues { $0[vip.name] })
    }
  }

  private func addresses(of vip: String) -> [String] {
    plan.cluster.vips.first { $0.name == vip }?.addresses.map(\.description) ?? []
  }

  /// This node's lists, for those that have others.
  func addressesInQuestion(_ view: NodeView) -> [String: [String]]? {
    let vips = (view.elector?.vips ?? []).filter { !$0.otherAddresses.isEmpty }.prefix(NodeReport.maximumVIPCount)
    return vips.isEmpty ? nil : Dictionary(vips.map { ($0.name, addresses(of: $0.name)) }, uniquingKeysWith: { $1 })
  }

  /// The cluster's keys that other members have said to accept lately.
  func keysAccepted() -> [NodeName: [UInt32]] {
    let now = Clock.monotonic
    return reports.filter { $0.key != plan.node && now - $0.value.at <= DrainProgress.freshFor }
      .compactMapValues { $0.report.keyIDs }
  }

  /// Those with a drain.
  func formerMembers(_ intents: Intents) -> [NodeName]? {
    let former = intents.drains.keys.filter { node in !plan.cluster.members.contains { $0.name == node } }.sorted()
    return former.isEmpty ? nil : former
  }

  /// A drain ends with the member: kept, it would come back with a new machine of that name. Not before every member that is there
  /// has the new configuration, since the node may still hold VIPs of the others. Who ends it does not matter, the documents merge;
  /// the node itself, which is told nothing any more, stays drained.
  func endDrainsOfFormerMembers(_ intents: Intents, _ now: Instant) {
    guard let elector = controls.view.elector else { return formerMembersSince = [:] }
    let former = (formerMembers(intents) ?? []).filter { isFormerEverywhere($0, elector) }
    formerMembersSince = formerMembersSince.filter { former.contains($0.key) }
    for node in former where formerMembersSince[node] == nil { formerMembersSince[node] = now }
    // An agent that has just started has not heard everybody yet.
    let patience = max(TimeSpan.seconds(3), elector.detectionTime * 2)
    let ended = former.filter { node in
      !formerMembersSeen.contains(node) && now - (formerMembersSince[node] ?? now) >= patience
    }
    guard !ended.isEmpty else { return }
    formerMembersSeen.formUnion(ended)
    let author = plan.node
    Task {
      do {
        _ = try await update { for node in ended { try $0.setDrain(nil, of: node, author: author) } }
      } catch {
        controls.record("warning", subject: "drain", cause: "drains of former members are not ended: \(error)")
      }
    }
  }

  private func isFormerEverywhere(_ node: NodeName, _ elector: ElectorStatus) -> Bool {
    let others = elector.members.filter {
      $0.name != plan.node && ($0.state != .dead || reports[$0.name] != nil)
    }
    // With fewer than half of the members, this node may be the one that is cut off.
    guard others.count * 2 >= plan.cluster.members.count - 1 else { return false }
    return others.allSatisfy { member in
      member.configurationDigest == plan.cluster.digest
        || reports[member.name]?.report.formerMembers?.contains(node) == true
    }
  }
}
