// Members probe the ports of each service's leader, because a leader behind a closed firewall passes its own checks. A port may be
// UDP, or admit only certain clients, so it counts as closed only if it has accepted a probe before, on any leader.

internal import APIModel
internal import Dispatch
internal import Kernel
internal import Primitives
internal import Synchronization

final class LeaderProbes: Sendable {
  /// The configuration limits a round to 32 services with 16 ports each.
  struct Target: Sendable {
    var service: String
    var ports: [UInt16]
    var leader: NodeName
    var address: IPAddress
    var vip: IPAddress?
    /// The address at which a pool of this member expects the leader.
    var pooled: Endpoint?
  }

  private struct ServicePort: Hashable, Sendable {
    var service: String
    var number: UInt16
  }

  private struct State: Sendable {
    var nextRound = Instant(nanoseconds: .min)
    var openAt: [ServicePort: Instant] = [:]
    /// The ports without a response in the last round, with their leader.
    var dropped: [ServicePort: NodeName] = [:]
    var results: [String: ServiceView.LeaderPorts] = [:]
    /// By service: the rounds in a row without a response at `Target.pooled`.
    var poolFailures: [String: Int] = [:]
  }

  private static let interval = TimeSpan.seconds(3)
  private static let timeout = TimeSpan.seconds(2)
  /// A VIP needs time to follow its leader.
  private static let poolFailureLimit: Int = 2
  /// A port that has been closed for longer is taken to admit only certain clients.
  private static let openLifetime = TimeSpan.seconds(3_600)

  private let queue = DispatchQueue(label: "leader probes")
  private let state = Mutex(State())

  /// By service.
  var results: [String: ServiceView.LeaderPorts] { state.withLock { $0.results } }

  /// Starts a round in the background, unless one runs or has just ended.
  func probeIfDue(_ targets: [Target], now: Instant) {
    let isDue = state.withLock { state -> Bool in
      guard now >= state.nextRound else { return false }
      state.nextRound = .distantFuture
      return true
    }
    if isDue { queue.async { [self] in probe(targets) } }
  }

  private func probe(_ targets: [Target]) {
    let hasVIPs = targets.contains { $0.vip != nil }
    let networks: [AddressPrefix] = hasVIPs ? Array(NetlinkConnection.ownNetworks().values.joined()) : []
    let endpoints = targets.map { target -> [Endpoint] in
      var address = target.address
      // Clients use the VIP, but a probe of a VIP in another network would leave by a router.
      if let vip = target.vip, networks.contains(where: { $0.contains(vip) }) { address = vip }
      return target.ports.map { Endpoint(address: address, port: $0) }
    }
    let outcomes = PortProbe.run(
      Array(Set(endpoints.joined()).union(targets.compactMap(\.pooled))), timeout: Self.timeout)
    let now = Clock.monotonic
    state.withLock { state in
      let droppedBefore = state.dropped
      state.dropped = [:]
      let leadersBefore: [String: NodeName] = exchange(&state.results, with: [:]).mapValues(\.leader)
      let failuresBefore: [String: Int] = exchange(&state.poolFailures, with: [:])
      state.openAt = state.openAt.filter { now - $0.value < Self.openLifetime }
      for (target, probed) in zip(targets, endpoints) {
        var result = ServiceView.LeaderPorts(leader: target.leader)
        for endpoint in probed {
          guard let outcome = outcomes[endpoint] else { continue }
          let port = ServicePort(service: target.service, number: endpoint.port)
          if outcome == .open { state.openAt[port] = now }
          if outcome != .unreachable {
            result.responding.append(port.number)
          } else if state.openAt[port] != nil {
            state.dropped[port] = target.leader
            // One round alone may have met a handover.
            if droppedBefore[port] == target.leader { result.closed.append(port.number) }
          }
        }
        if let pooled: Endpoint = target.pooled, outcomes[pooled] != .open,
          leadersBefore[target.service] == target.leader
        {
          let count: Int = failuresBefore[target.service, default: 0] + 1
          state.poolFailures[target.service] = count
          if count >= Self.poolFailureLimit { result.isPoolCutOff = true }
        }
        state.results[target.service] = result
      }
      state.nextRound = now + Self.interval
    }
  }
}
