// The end of a drain that is forced: once its deadline has passed, what is left is reset. The drained node ends the clients that
// are connected to VIPs which it has handed over; each node ends what its own balancer still has on the drained node's servers.
// A VIP that nobody else can take stays, and so do its clients: they would come back to the same node.
// The clients of a listener with `timeouts.drain` are reset earlier, and in any drain.

internal import APIModel
internal import AgentKit
internal import Control
internal import Dispatch
internal import Drains
internal import Intents
internal import Kernel
internal import Primitives

/// Counts of connections that were reset, and the time of the next look.
struct EndingOfConnections {
  static let interval = TimeSpan.seconds(1)

  /// By drained node.
  var counts: [String: Int] = [:]
  var next = Instant(nanoseconds: 0)
  var isUnderWay = false
  /// The last refusal, which is told once.
  var fault: String?
}

extension DrainTracker {
  /// The ends of connections by which a node is still in use.
  private struct Left: Sendable {
    var node: NodeName
    var clients: [ConnectionReset.End] = []
    /// Ended when no client is left: a client takes the connection to its server along.
    var servers: [ConnectionReset.End] = []
  }

  func endWhatIsLeft(_ drains: [NodeName: DrainIntent], _ now: Instant) {
    ending.counts = ending.counts.filter { count in drains.contains { $0.key.text == count.key } }
    let forced = cluster.drainClock.forced(drains, now: now)
    let elapsed: TimeSpan = drains[plan.node] == nil ? .zero : cluster.drainClock.elapsed(of: plan.node, now: now)
    let latePorts: Set<UInt16> = Set(
      (plan.balancer?.listeners ?? []).filter { $0.timeouts.drain.map { elapsed >= $0 } == true }.flatMap(\.bind).map(
        \.port))
    guard !forced.isEmpty || !latePorts.isEmpty, !ending.isUnderWay, now >= ending.next else { return }
    ending.next = now + EndingOfConnections.interval
    let servers = serverEnds(of: forced)
    let isForced: Bool = forced.contains(plan.node)
    let clients: [ConnectionReset.End] = clientEnds.filter { isForced || latePorts.contains($0.port ?? 0) }
    let left = forced.union([plan.node]).sorted().map {
      Left(node: $0, clients: $0 == plan.node ? clients : [], servers: servers[$0] ?? [])
    }
    .filter { !$0.clients.isEmpty || !$0.servers.isEmpty }
    guard !left.isEmpty else { return }
    ending.isUnderWay = true
    resetting.async {
      let results = left.map { left in
        let result = Result { () throws(SystemError) in
          let count = try ConnectionReset.reset(left.clients)
          if count > 0 { return count }
          return try ConnectionReset.reset(left.servers)
        }
        return (left.node, result)
      }
      Task { await self.noteEnded(results, forced: forced) }
    }
  }

  private var clientEnds: [ConnectionReset.End] {
    if let ends = plan.balancer?.followingEndpoints, !ends.isEmpty {
      let isNamed = freshReports[plan.node]?.isNamedByDNS ?? true
      return isNamed ? [] : ends.map { ConnectionReset.End($0.address, port: $0.port) }
    }
    let kept = keptVIPs
    // Other programs may serve the same addresses: their clients are theirs.
    let ports = plan.listenerPorts
    return plan.cluster.vips.filter { kept.contains($0.name) }.flatMap(\.addresses).flatMap { address in
      ports.map { ConnectionReset.End(address.address, port: $0) }
    }
  }

  private func serverEnds(of nodes: Set<NodeName>) -> [NodeName: [ConnectionReset.End]] {
    let view = controls.view
    // Other programs may talk to the same servers.
    let balancer = view.processes.first { $0.name == "balancer" }?.pid
    guard let user = balancer.flatMap(ConnectionReset.owner) else { return [:] }
    var ends: [NodeName: [ConnectionReset.End]] = [:]
    for pool in plan.balancer?.pools ?? [] {
      let seen = view.balancer?.pools.first { $0.name == pool.name }?.servers ?? []
      let inUse = Set(seen.filter { $0.connections > 0 }.map(\.name))
      for server in pool.servers where inUse.contains(server.name) {
        guard let node = server.member, nodes.contains(node) else { continue }
        ends[node, default: []].append(
          .init(
            server.endpoint.address, port: pool.portOffset == nil ? server.endpoint.port : nil, isRemote: true,
            user: user))
      }
    }
    return ends
  }

  private func noteEnded(_ results: [(NodeName, Result<Int, SystemError>)], forced: Set<NodeName>) {
    ending.isUnderWay = false
    for (node, result) in results {
      switch result {
      case .success(0): break
      case .success(let count):
        ending.counts[node.text, default: 0] += count
        controls.record(
          "connections_ended", subject: node.text,
          cause:
            "\(forced.contains(node) ? "the drain deadline" : "a listener's timeouts.drain") has passed: \(DrainProgress.count(count, "connection")) reset"
        )
      case .failure(let error):
        guard ending.fault != "\(error)" else { continue }
        ending.fault = "\(error)"
        controls.record(
          "warning", subject: node.text, cause: "cannot reset the connections left at the drain's deadline: \(error)")
      }
    }
    cluster.steps.post()
  }
}
