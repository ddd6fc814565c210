// Makes this member ineligible for the VIPs on a dead link, with or without `serve: all`.

internal import AgentKit
internal import Control
internal import Primitives

actor LinkController: AgentPart, ClusterReading {
  /// When a whole network fails or returns, the members notice that within this time and one heartbeat.
  private static let delay = TimeSpan.milliseconds(800)

  nonisolated let cluster: Cluster
  private let children: any ChildControls
  private var links = DeadLinks()
  private var toldProblems: [String: String] = [:]

  init(_ cluster: Cluster, _ children: any ChildControls) { (self.cluster, self.children) = (cluster, children) }

  func step(_ step: inout ClusterStep) {
    let plan = plan
    guard plan.cluster.interfaces.count > 1 || !toldProblems.isEmpty else { return }
    let paths: DeadLinks.Paths = (controls.view.elector?.members ?? []).filter { $0.state != .dead }
      .reduce(into: [:]) { $0[$1.name] = $1.paths.map(\.isHeard) }
    if case let lost = DeadLinks.accusations(paths), !lost.isEmpty { step.report.lostPaths = lost }
    let accused = Set(freshReports.values.flatMap { $0.lostPaths?[plan.node] ?? [] })
    links.follow(paths, accused: accused, delay: Self.delay + plan.cluster.heartbeat, now: step.now)
    var problems: [String: String] = [:]
    for vip in plan.cluster.vips.filter(\.isConditional)
    where vip.usesARP && !plan.services.contains(where: { $0.vip == vip.name }) {
      guard let path = plan.cluster.interfaces.firstIndex(of: vip.interface), DeadLinks.isSilent(path, in: paths),
        links.dead.contains(path) || hasLostAllServers
      else {
        continue
      }
      problems[vip.name] = "no heartbeats pass on \(vip.interface), and other members are better connected"
    }
    if exchange(&toldProblems, with: problems) != problems { children.setReachProblems(problems, of: "link") }
  }

  /// In a cluster of two, only the servers can show which end of a silent path is cut off.
  private var hasLostAllServers: Bool {
    let all = freshReports.compactMapValues(\.network?.serving)
    let pools = (plan.balancer?.pools ?? []).filter { !$0.servers.contains { $0.endpoint.address.isLoopback } }
    let remote = Set(pools.map(\.name))
    guard let own = all[plan.node], remote.isDisjoint(with: own.livePools) else { return false }
    return !remote.intersection(own.deadPools).isDisjoint(with: all.values.flatMap(\.livePools))
  }
}
