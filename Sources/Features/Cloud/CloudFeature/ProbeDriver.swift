// `reach: {probe: PORT}`. A load balancer does not say where it sends traffic, so its probes stand in for reads.

internal import Cloud
internal import Control
internal import Kernel
internal import Primitives
internal import Synchronization

final class ProbeDriver: ReachDriver {
  /// A load balancer needs several failed probes to give a node up.
  static let departure = TimeSpan.seconds(30)
  private static let longestProbeInterval = TimeSpan.seconds(60)

  private struct State {
    var vip = ""
    var members: Set<IPAddress> = []
    var endpoints: Set<Endpoint> = []
    var ports: [Endpoint: ProbePort] = [:]
    var heldSince: Instant?
    var heldAt: Instant?
    var probedAt: Instant?
    var probedPeers: Set<NodeName> = []
  }

  private let node: NodeName
  private let state = Mutex(State())

  init(node: NodeName) { self.node = node }

  func configure(_ vip: VIPConfiguration, port: UInt16, members: [MemberConfiguration]) {
    let endpoints = Set(vip.addresses.map { Endpoint(address: $0.address.family == .v4 ? .anyV4 : .anyV6, port: port) })
    state.withLock { state in
      (state.vip, state.endpoints) = (vip.name, endpoints)
      state.members = Set(members.flatMap(\.addresses) + vip.addresses.map(\.address))
      state.ports = state.ports.filter { endpoints.contains($0.key) }
    }
  }

  func hear(_ reports: [String: ReachReport], from peer: NodeName) {
    state.withLock { state in
      state.probedPeers.remove(peer)
      if reports[state.vip]?.placement?.isOnly(peer) == true { state.probedPeers.insert(peer) }
    }
  }

  func advance(_ holding: (String) -> Holding, isLeaving: Bool, now: Instant) -> [String: ReachState] {
    state.withLock { state in
      let isHeld = holding(state.vip).holder == node
      var report = ReachReport()
      do throws(SystemError) { try Self.serve(&state, isHeld: isHeld, now: now) } catch {
        report.error = "the probe port is not usable: \(error)"
      }
      if isHeld {
        (state.heldSince, state.heldAt) = (state.heldSince ?? now, now)
        let isProbed = state.probedAt.map { now - $0 < Self.longestProbeInterval } ?? false
        report.placement = isProbed ? Placement(members: [node]) : Placement(hasGaps: true)
        report.heldFor = state.heldSince.map { now - $0 }
      } else {
        (state.heldSince, state.probedAt) = (nil, nil)
      }
      let getsTraffic = state.heldAt.map { now - $0 < Self.departure } ?? false
      if !getsTraffic, !state.probedPeers.isEmpty { state.heldAt = nil }
      let blocker: String? =
        getsTraffic
        ? "the cloud's load balancer may send clients here for 30 s"
        : state.heldAt.map { _ in "the cloud's load balancer has not probed the new holder" }
      return [state.vip: ReachState(report: report, problem: report.error, blocker: blocker, getsTraffic: getsTraffic)]
    }
  }

  private static func serve(_ state: inout State, isHeld: Bool, now: Instant) throws(SystemError) {
    for endpoint in state.endpoints {
      if state.ports[endpoint] == nil { state.ports[endpoint] = try ProbePort(endpoint) }
      // An operator's test from a member proves nothing about the load balancer.
      for source in try state.ports[endpoint]?.serve(isOpen: isHeld, now: now) ?? []
      where !source.isLoopback && !state.members.contains(source) {
        state.probedAt = now
      }
    }
  }
}
