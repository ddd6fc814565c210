// The end of a drain that is forced: once its deadline has passed, what is left is reset. The drained node ends the clients that
// are connected to VIPs which it has handed over; each node ends what its own balancer still has on the drained node's servers.
// A VIP that nobody else can take stays, and so do its clients: they would come back to the same node.

internal import Control
internal import Dispatch
internal import Intents
internal import Kernel
internal import Primitives

/// Counts of connections that were reset, and the time of the next look.
struct EndingOfConnections {
  /// After the deadline, a drain that is forced has so long to become empty before it counts as failed.
  static let time = TimeSpan.seconds(10)
  static let interval = TimeSpan.seconds(1)

  /// By drained node.
  var counts: [String: Int] = [:]
  var next = Instant(nanoseconds: 0)
  var isUnderWay = false
  /// The last refusal, which is told once.
  var fault: String?
}

extension ClusterRequests {
  /// The ends of connections by which a node is still in use.
  private struct Left: Sendable {
    var node: NodeName
    var clients: [ConnectionReset.End] = []
    /// Ended when no client is left: a client takes the connection to its server along.
    var servers: [ConnectionReset.End] = []
  }

  func endWhatIsLeft(_ drains: [NodeName: DrainIntent], _ now: Instant) {
    ending.counts = ending.counts.filter { count in drains.contains { $0.key.text == count.key } }
    let forced = drainClock.forced(drains, now: now)
    guard !forced.isEmpty, !ending.isUnderWay, now >= ending.next else { return }
    ending.next = now + EndingOfConnections.interval
    let left = forced.sorted().map { ends(of: $0) }.filter { !$0.clients.isEmpty || !$0.servers.isEmpty }
    guard !left.isEmpty else { return }
    ending.isUnderWay = true
    disk.async {
      let results = left.map { left in
        let result = Result { () throws(SystemError) in
          let count = try ConnectionReset.reset(left.clients)
          if count > 0 { return count }
          return try ConnectionReset.reset(left.servers)
        }
        return (left.node, result)
      }
      Task { await self.noteEnded(results) }
    }
  }

  private func ends(of node: NodeName) -> Left {
    let view = controls.view
    var left = Left(node: node)
    if node == plan.node {
      let kept = plan.cluster.vips.filter { view.keptVIPs.contains($0.name) }
      // Other programs may serve the same addresses: their clients are theirs.
      let ports = Set((plan.balancer?.listeners ?? []).flatMap(\.bind).map(\.port))
      left.clients = kept.flatMap(\.addresses).flatMap { address in
        ports.map { ConnectionReset.End(address.address, port: $0) }
      }
    }
    // Other programs may talk to the same servers.
    let balancer = view.processes.first { $0.name == "balancer" }?.pid
    guard let user = balancer.flatMap(ConnectionReset.owner) else { return left }
    for pool in plan.balancer?.pools ?? [] {
      let inUse = view.balancer?.pools.first { $0.name == pool.name }?.servers.filter { $0.connections > 0 } ?? []
      for server in pool.servers where server.member == node && inUse.contains(where: { $0.name == server.name }) {
        left.servers.append(
          ConnectionReset.End(server.endpoint.address, port: server.endpoint.port, isRemote: true, user: user))
      }
    }
    return left
  }

  private func noteEnded(_ results: [(NodeName, Result<Int, SystemError>)]) {
    ending.isUnderWay = false
    for (node, result) in results {
      switch result {
      case .success(0): break
      case .success(let count):
        ending.counts[node.text, default: 0] += count
        controls.record(
          "connections_ended", subject: node.text,
          cause: "the deadline of its drain has passed: \(DrainProgress.count(count, "connection")) reset")
      case .failure(let error):
        guard ending.fault != "\(error)" else { continue }
        ending.fault = "\(error)"
        controls.record(
          "warning", subject: node.text, cause: "what is left at the deadline of its drain cannot be ended: \(error)")
      }
    }
    step()
  }
}
