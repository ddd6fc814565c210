// The core's requests of other members, and its answers to theirs: moves of VIPs, and activity for the dashboard.

package import API
package import APIModel
package import AgentKit
internal import Control
package import Primitives
internal import Synchronization

package final class PeerRequests: AgentPart, OtherMembers, ClusterReading {
  package enum Command: Codable, Sendable {
    /// Send your activity in parts, and then answer `recorded`.
    case tellActivity
    /// Hand over a VIP that you hold.
    case move(APIMoveRequest)
  }

  package enum Message: Codable {
    /// A part of the answer to the command `tellActivity` with this number.
    case activity(id: UInt64, NodeActivity)
  }

  private static let activityTimeout = Duration.seconds(2)

  package let cluster: Cluster
  private let events: any EventSource
  private let flows: (any FlowCounting)?
  /// By the number of the command that waits for it.
  private let arriving = Mutex<[UInt64: (peer: NodeName, activity: NodeActivity?)]>([:])

  init(cluster: Cluster, events: any EventSource, flows: (any FlowCounting)?) {
    (self.cluster, self.events, self.flows) = (cluster, events, flows)
  }

  package func forwardMove(_ request: APIMoveRequest, to holder: NodeName) async throws -> APIMoveAnswer {
    let answer = await peers.request(Command.move(request), of: holder, timeout: .seconds(15))
    if case .moved(let moved) = answer { return moved }
    if let refusal = answer?.refusal { throw refusal }
    let known = peers.link.conditions.first(.agentUnreachable, of: .node(holder.text))?.message
    throw Refusal(
      .unavailable, "\(holder) holds \(request.vip) but did not respond (\(known ?? "the VIP may still move"))")
  }

  package func activity() async -> (nodes: [NodeActivity], missing: [String]) {
    let others = plan.cluster.members.map(\.name).filter { $0 != plan.node }
    let reports = freshReports
    let nodes = await withTaskGroup(of: NodeActivity?.self) { group in
      for peer in others where reports[peer]?.network != nil { group.addTask { await self.activity(of: peer) } }
      var nodes: [NodeActivity] = []
      for await case let node? in group { nodes.append(node) }
      return nodes.sorted { $0.node < $1.node }
    }
    return (nodes, others.map(\.text).filter { name in !nodes.contains { $0.node == name } })
  }

  private func activity(of peer: NodeName) async -> NodeActivity? {
    let id = peers.newRequestID()
    arriving.withLock { $0[id] = (peer, nil) }
    let answer = await peers.request(Command.tellActivity, of: peer, timeout: Self.activityTimeout, id: id)
    let activity = arriving.withLock { $0.removeValue(forKey: id) }?.activity
    return answer == nil ? nil : activity
  }

  package func receive(_ event: PeerEvent) {
    let peer = event.peer
    if case .activity(let id, let part)? = event.message(Message.self), part.node == peer.text {
      arriving.withLock { all in
        guard all[id]?.peer == peer else { return }
        if all[id]?.activity == nil { all[id]?.activity = part } else { all[id]?.activity?.append(part) }
      }
    }
    switch event.command(Command.self) {
    case (.move(let request), let reply)?: reply.send(after: { .moved(try await self.controls.move(request)) })
    case (.tellActivity, let reply)?:
      // Encoding thousands of servers must not hold up the router.
      Task.detached { [self] in
        let figures = try? await controls.figures().adding(flows?.counts)
        let parts = NodeActivity.read(plan.node.text, figures, events).parts
        guard parts.allSatisfy({ peers.send(Message.activity(id: reply.id, $0), to: peer) }) else { return }
        reply.send(.recorded(digest: 0))
      }
    case nil: break
    }
  }
}
