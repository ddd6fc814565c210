// Opens and closes the probe port as a `ProbeTracker` decides, and tells it of the probes.

internal import Cloud
internal import Control
internal import Kernel
internal import Primitives
internal import Synchronization

final class ProbeDriver: ReachDriver {
  private struct State {
    var tracker: ProbeTracker
    var vip = ""
    var addresses: Set<IPAddress> = []
    var members: Set<IPAddress> = []
    var endpoints: Set<Endpoint> = []
    /// A probe counts once every address family has had one.
    var probed: Set<Endpoint> = []
    var ports: [Endpoint: ProbePort] = [:]
  }

  private let state: Mutex<State>

  init(node: NodeName) { state = Mutex(State(tracker: ProbeTracker(node: node))) }

  func configure(_ vip: VIPConfiguration, port: UInt16, members: [MemberConfiguration]) {
    let endpoints = Set(vip.addresses.map { Endpoint(address: $0.address.family == .v4 ? .anyV4 : .anyV6, port: port) })
    state.withLock { state in
      (state.vip, state.endpoints, state.addresses) = (vip.name, endpoints, Set(vip.addresses.map(\.address)))
      state.members = state.addresses.union(members.flatMap(\.addresses))
      state.ports = state.ports.filter { endpoints.contains($0.key) }
      state.tracker.hasQuorum = vip.servers == .leaseHolder
      state.tracker.retry()
    }
  }

  func hear(_ reports: [String: ReachReport], from peer: NodeName) {
    state.withLock { $0.tracker.hear(reports[$0.vip], from: peer, now: Clock.monotonic) }
  }

  func advance(_ holding: (String) -> Holding, isLeaving: Bool, now: Instant) -> [String: ReachState] {
    state.withLock { state in
      state.tracker.follow(holding(state.vip), now: now)
      var failure: String?
      do throws(SystemError) { try Self.serve(&state, now: now) } catch {
        failure = "the probe port is not usable: \(error)"
      }
      let tracker = state.tracker
      var report = tracker.report(now: now)
      report.error = failure ?? report.error
      (report.isLeaving, report.hasProblem) = (isLeaving, failure ?? tracker.problem != nil)
      return [
        state.vip: ReachState(
          report: report, problem: failure ?? tracker.problem, blocker: tracker.blocker,
          getsTraffic: tracker.getsTraffic(now: now))
      ]
    }
  }

  private static func serve(_ state: inout State, now: Instant) throws(SystemError) {
    for endpoint in state.endpoints {
      if state.ports[endpoint] == nil { state.ports[endpoint] = try ProbePort(endpoint) }
      // An operator's test from a member proves nothing about the load balancer.
      for (source, target) in try state.ports[endpoint]?.serve(isOpen: state.tracker.isOpen, now: now) ?? []
      where !source.isLoopback && !state.members.contains(source) {
        state.probed.insert(endpoint)
        guard state.probed.isSuperset(of: state.endpoints) else { continue }
        state.probed = []
        state.tracker.noteProbe(isAtVIP: target.map(state.addresses.contains), now: now)
      }
    }
  }
}
