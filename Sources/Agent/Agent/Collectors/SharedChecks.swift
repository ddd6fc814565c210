// The member's checks behind a lock, because their collectors run on several threads. Each call gets a current view of the cluster.

internal import APIModel
internal import AgentKit
internal import Control
internal import Grading
internal import Kernel
internal import Primitives
internal import Synchronization

final class SharedChecks: ClusterReading, Sendable {
  private struct State {
    var checks: MemberChecks
    var plan: ClusterPlan
    var binds: [Endpoint]?
  }

  let cluster: Cluster
  private let state: Mutex<State>

  init(_ cluster: Cluster) {
    self.cluster = cluster
    state = Mutex(State(checks: MemberChecks(CheckPlan(cluster.plan, binds: nil)), plan: cluster.plan, binds: nil))
  }

  /// `work` must not block for more than a moment.
  func withView<Value: Sendable>(_ work: (inout MemberChecks, CheckView) -> Value) -> Value {
    let (plan, binds, view): (ClusterPlan, [Endpoint]?, CheckView) = (plan, bindsOfVIPs, view)
    return state.withLock { state in
      if state.plan != plan || state.binds != binds {
        (state.plan, state.binds) = (plan, binds)
        state.checks.follow(CheckPlan(plan, binds: binds))
      }
      return noticingChanges(of: &state.checks) { work(&$0, view) }
    }
  }

  /// As `withView`, for work that needs no view.
  func withState<Value: Sendable>(_ work: (inout MemberChecks) -> Value) -> Value {
    state.withLock { noticingChanges(of: &$0.checks, work) }
  }

  /// The step grades the collectors' observations, so a new one must not wait for an idle member's next step.
  private func noticingChanges<Value>(of checks: inout MemberChecks, _ work: (inout MemberChecks) -> Value) -> Value {
    let before: HostObservations = checks.host
    defer { if checks.host != before { cluster.steps.post() } }
    return work(&checks)
  }

  private var view: CheckView {
    let (node, seen, reports): (NodeName, NodeView, [NodeName: NodeReport]) = (plan.node, controls.view, freshReports)
    var view: CheckView = CheckView(now: Clock.monotonic)
    (view.elector, view.balancer, view.keptVIPs) = (seen.elector, seen.balancer, seen.keptVIPs)
    (view.sights, view.otherAddresses) = (reports.compactMapValues(\.network), cluster.state.otherAddresses)
    let probes: [ServiceView.LeaderPorts] = reports.values.flatMap { $0.services ?? [] }.compactMap(\.leaderPorts)
      .filter { $0.leader == node }
    view.closedServicePorts = Set(probes.flatMap(\.closed)).subtracting(probes.flatMap(\.responding))
    return view
  }

  static func networks(on interface: String) -> [AddressPrefix] { NetlinkConnection.ownNetworks()[interface] ?? [] }
}

extension CheckPlan {
  fileprivate init(_ plan: ClusterPlan, binds: [Endpoint]?) {
    self.init(
      cluster: plan.cluster, balancer: plan.balancer, binds: binds, services: plan.services, paths: plan.paths,
      cloud: plan.cloud, directBinds: plan.directBinds)
  }
}
