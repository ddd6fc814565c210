// The core's parts on a member of a cluster, and the loops that drive all parts there.

package import AgentKit

package struct ClusterParts: Sendable {
  package let drains: DrainController
  /// Those of the core and of the features, in the order in which they step.
  package let parts: [any AgentPart]
  private let cluster: Cluster
  private let reportLoop: ReportLoop
  private let monitor: NetworkMonitor

  /// Has the children know the stored overrides and votes, so call it before they start.
  package init(
    _ cluster: Cluster, features: [any AgentPart], directory: String, events: any EventSource,
    isFallback: @escaping @Sendable () -> Bool
  ) {
    let view = DrainView(cluster, registry: features.first(offering: (any ServerRegistry).self))
    let services = features.first(offering: (any ServiceControl).self)
    let voters = VotersPart(cluster, services: services, directory: directory)
    let tracker = DrainTracker(view, features: features, directory: directory)
    self.cluster = cluster
    let handovers = HandoverRisks(view: view, features: features)
    drains = DrainController(view, services: services, tracker: tracker, parts: features + [handovers])
    let checks: SharedChecks = SharedChecks(cluster)
    monitor = NetworkMonitor(checks, files: features.compactMap { $0 as? any FileWatching }, isFallback: isFallback)
    let core: [any AgentPart] = [
      cluster.overrides, voters, monitor,
      PeerRequests(cluster: cluster, events: events, flows: features.first(offering: (any FlowCounting).self)),
      ConditionRelay(cluster), MoveRecorder(cluster),
      handovers, PathCollector(checks), ClientCollector(checks),
    ]
    // A report that names a drain promises that every feature has heard of it, so the tracker comes last.
    let stepping = core + features + [drains, tracker]
    reportLoop = ReportLoop(cluster, parts: stepping, tracker: tracker, directory: directory)
    // The last part stops first, so a drill returns its VIP while everything still runs.
    parts = stepping + [reportLoop, DrillController(cluster)]
  }

  /// Until the task is cancelled. `receivers` hear the peers besides `parts`. The caller closes the channel after the parts' stop.
  package func run(with receivers: [any AgentPart] = []) async throws {
    try cluster.peers.link.start()
    await withTaskGroup(of: Void.self) { group in
      group.addTask { await PeerRouter(cluster, parts: parts + receivers).run() }
      group.addTask { await reportLoop.serve() }
      group.addTask { await monitor.probeListeners() }
      group.addTask { await monitor.watchFirewall() }
    }
  }

  package func closeChannel() { cluster.peers.link.stop() }
}
