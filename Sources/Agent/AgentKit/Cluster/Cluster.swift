// This member's knowledge of its cluster, which the core and the features share: the plan, the members' reports, the operators'
// overrides and the channel. It decides nothing. Election and data plane never wait for anything here.

internal import APIModel
package import Control
package import Drains
package import Intents
internal import Kernel
package import Primitives
internal import Synchronization

package final class Cluster: Sendable {
  /// Each group of fields has one writer.
  package struct State: Sendable {
    // The reloader.
    package fileprivate(set) var plan: ClusterPlan
    /// The pools that the balancer is about to get.
    package fileprivate(set) var comingPools: [PoolConfiguration] = []
    /// Changes with the present and the coming pools.
    package fileprivate(set) var poolsRevision: UInt64 = 0

    // The peer router, and the report loop for this member's own entry.
    package var reports: [NodeName: NodeReport.Received] = [:]
    package var clockSkews = ClockSkews()

    // The drain tracker. Reports of peers correct its ages.
    package var drainClock = DrainClock()

    // The network monitor.
    package var networkFaults = NetworkFaults()
    /// By member: its closed ports, also if they have not lasted yet.
    package var suspicions: [NodeName: String] = [:]
    package var otherAddresses: [NodeName: [IPAddress]] = [:]
  }

  package let controls: any NodeControls
  package let peers: PeerChannel
  package let overrides: OverrideStore
  package let steps: StepRequests
  private let poolChanges = AsyncStream.makeStream(of: Void.self, bufferingPolicy: .bufferingNewest(1))
  private let shared: Mutex<State>

  /// Reads the overrides. Throws if this node is no member or the channel cannot be set up.
  package init(_ plan: ClusterPlan, controls: any NodeControls, directory: String) throws {
    guard let settings = plan.link else {
      throw ChannelFault.unexpected("\(plan.node) is not among the members of cluster \(plan.cluster.clusterName)")
    }
    let (store, node, version) = (IntentsStore(directory: directory), plan.node, plan.version)
    let peers = try PeerChannel(settings) {
      ChannelHello(node: node, version: version, intentsDigest: store.intents.digest)
    }
    self.controls = controls
    self.peers = peers
    steps = StepRequests()
    overrides = OverrideStore(store, node: node, controls: controls, peers: peers, steps: steps)
    shared = Mutex(State(plan: plan))
  }

  package var state: State { shared.withLock { $0 } }
  package var plan: ClusterPlan { shared.withLock { $0.plan } }
  package var reports: [NodeName: NodeReport.Received] { shared.withLock { $0.reports } }
  package var drainClock: DrainClock { shared.withLock { $0.drainClock } }
  package var time: ClusterTime { shared.withLock { $0.clockSkews }.time(at: .now) }

  /// The reports that still prove something, this member's own among them.
  package var freshReports: [NodeName: NodeReport] {
    let now = Clock.monotonic
    return reports.compactMapValues { now - $0.at <= NodeReport.freshFor ? $0.report : nil }
  }

  package func update(_ change: (inout State) -> Void) { shared.withLock { change(&$0) } }

  // MARK: Other plans

  /// Goes on with other members, addresses, keys or pools. The node and the cluster stay the same.
  package func take(_ next: ClusterPlan) {
    update { state in
      precondition(next.node == state.plan.node, "a node does not change its name while it runs")
      (state.plan, state.comingPools) = (next, [])
      state.poolsRevision += 1
      state.reports = state.reports.filter { report in next.cluster.members.contains { $0.name == report.key } }
    }
    if let settings = next.link { peers.link.update(settings) }
  }

  /// The balancer has other servers in its pools.
  package func take(pools: [PoolConfiguration]) async {
    update { $0.plan.balancer?.pools = pools }
    await expect(pools: [])
  }

  /// Call before the balancer gets these pools, so that a drained server enters them drained. An empty list ends the expectation.
  package func expect(pools: [PoolConfiguration]) async {
    update {
      $0.comingPools = pools
      $0.poolsRevision += 1
    }
    await steps.perform()
  }

  /// The zone's servers, or the owners of servers' addresses, have changed.
  package func refillPools() { poolChanges.continuation.yield() }

  /// Yields after `refillPools`, for one reader.
  package var refills: AsyncStream<Void> { poolChanges.stream }
}

package struct ClusterMember: Equatable, Sendable {
  package var name: NodeName
  /// False only where the elector says that it is dead.
  package var alive: Bool
  /// Voters may hold VIPs; witnesses and observers never do.
  package var mayHold: Bool

  package init(name: NodeName, alive: Bool, mayHold: Bool) {
    (self.name, self.alive, self.mayHold) = (name, alive, mayHold)
  }
}

/// Short names for the types that work on a cluster.
package protocol ClusterReading {
  var cluster: Cluster { get }
}

extension ClusterReading {
  package var plan: ClusterPlan { cluster.plan }
  package var controls: any NodeControls { cluster.controls }
  package var peers: PeerChannel { cluster.peers }
  package var reports: [NodeName: NodeReport.Received] { cluster.reports }
  package var freshReports: [NodeName: NodeReport] { cluster.freshReports }
  package var intents: Intents { cluster.overrides.intents }

  package var members: [ClusterMember] {
    let plan = plan
    let states = Dictionary(
      (controls.view.elector?.members ?? []).map { ($0.name, $0.state) }, uniquingKeysWith: { $1 })
    return plan.cluster.members.map { member in
      ClusterMember(
        name: member.name, alive: member.name == plan.node || states[member.name] != .dead,
        mayHold: member.role == .voter)
    }
  }

  /// The listeners' addresses that get the clients of VIPs; nil while this node could hold none.
  package var bindsOfVIPs: [Endpoint]? {
    let vips = Set(plan.cluster.vips.flatMap { $0.addresses.map(\.address) })
    guard !vips.isEmpty, controls.view.adoption?.phase ?? .adopted == .adopted else { return nil }
    return (plan.balancer?.listeners ?? []).flatMap(\.bind).filter {
      $0.address.isUnspecified || vips.contains($0.address)
    }
  }
}
