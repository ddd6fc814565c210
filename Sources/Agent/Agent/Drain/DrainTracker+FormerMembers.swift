// Ends the drains of nodes that are no members any more.

internal import AgentKit
internal import Control
internal import Intents
internal import Kernel
internal import Primitives

extension DrainTracker {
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
        try await cluster.overrides.update { for node in ended { try $0.setDrain(nil, of: node, author: author) } }
      } catch {
        controls.record("warning", subject: "drain", cause: "cannot clear removed members' drain state: \(error)")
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
