// Keeps the history behind the dashboard's plots. Each member sends its traffic to all others, so that it outlives the member.
// It has no timer, and a member without traffic sends nothing.

internal import APIModel
package import AgentKit
internal import Control
internal import Kernel
internal import Primitives
internal import Synchronization

package final class TrafficRecorder: AgentPart {
  private enum Message: Codable {
    case trafficSteps(of: NodeName, [TrafficHistory.Entry])
  }

  /// This many fit into a frame of the channel.
  private static let largestBatchCount: Int = 60
  /// A member that connects gets the history of at most this many members, so the channel's queue stays short.
  private static let largestRepeatedCount: Int = 6

  private let node: NodeName
  private let peers: PeerChannel?
  private let started: Int64 = Clock.unixNanoseconds
  private let history: Mutex<TrafficHistory> = Mutex(TrafficHistory())

  package init(_ context: FeatureContext) { (node, peers) = (context.plan.node, context.cluster?.peers) }

  package func hear(_ notice: ChildNotice) {
    guard case .traffic(let sample) = notice else { return }
    let changed: [TrafficHistory.Entry] = history.withLock { $0.record(sample, of: node, now: Clock.unixNanoseconds) }
    peers?.send(Message.trafficSteps(of: node, changed), to: nil)
  }

  package func receive(_ event: PeerEvent) {
    if case .connected = event.kind { repeatHistory(to: event.peer) }
    guard case .trafficSteps(let member, let entries)? = event.message(Message.self) else { return }
    history.withLock { $0.merge(entries, of: member, now: Clock.unixNanoseconds) }
  }

  /// The peer may have restarted or been cut off. The members that are connected here send their own history.
  private func repeatHistory(to peer: NodeName) {
    guard let peers else { return }
    let (known, connected) = (history.withLock { $0 }, peers.connected)
    let absent: [NodeName] = known.nodes.filter { $0 != node && $0 != peer && !connected.contains($0) }
    // Encoding an hour must not hold up the router.
    Task.detached { [node] in
      for member in ([node, peer] + absent).prefix(Self.largestRepeatedCount) {
        let entries: [TrafficHistory.Entry] = known.entries(of: member)
        for start in stride(from: 0, to: entries.count, by: Self.largestBatchCount) {
          peers.send(
            Message.trafficSteps(of: member, Array(entries[start...].prefix(Self.largestBatchCount))), to: peer)
        }
      }
    }
  }

  package func addRoutes(to table: any RouteTable, _ agent: any RunningAgent) {
    table.get(ClusterTraffic.endpoint) { [self] _ in
      // A member that is not connected has the lowest level too.
      let missing: [NodeName] =
        peers.map(\.link).map { link in link.peers.filter { link.level(of: $0) < .numbered } } ?? []
      return ClusterTraffic(
        stepMilliseconds: TrafficHistory.stepLength.milliseconds,
        points: history.withLock { $0 }.points(started: started, now: Clock.unixNanoseconds),
        missing: missing.map(\.text).sorted())
    }
  }
}
