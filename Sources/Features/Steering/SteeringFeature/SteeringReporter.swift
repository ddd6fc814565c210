// Turns the children's status into this member's report.

internal import AgentKit
internal import Control
internal import Kernel
internal import Primitives

struct SteeringReporter {
  /// The gate, the tunnel and the elector follow a start or a reload one after the other.
  private static let settleTime = TimeSpan.seconds(2)
  private static let routeInterval = TimeSpan.milliseconds(500)
  /// A longer text is cut.
  private static let maximumProblemBytes = 600

  private var accepted: [String: RecentCount] = [:]
  private var completed: [String: RecentCount] = [:]
  /// By VIP: the last time at which this member's SYNs included those for ports without a listener.
  private var heldAt: [String: Instant] = [:]
  private var sources: [IPAddress] = []
  private var routesDueAt = Instant(nanoseconds: 0)
  private var throttled = RecentCount()
  private var problemSince: Instant?

  /// Nil on a node that steers nothing.
  mutating func report(_ plan: ClusterPlan, _ view: NodeView, now: Instant) -> SteeringReport? {
    guard let elector = view.elector, let status = elector.steering else {
      self = Self()
      return nil
    }
    var report = SteeringReport()
    report.voters = Array(plan.voterNames.prefix(VIPSteering.maximumMemberCount))
    report.unreachable = status.unreachable
    report.isThrottled = throttled.growth(to: status.counters["throttled"] ?? 0, now: now) > 0
    let problem = Self.problem(plan, view.gate, status)
    problemSince = problem == nil ? nil : problemSince ?? now
    if let problem, let problemSince, now - problemSince >= Self.settleTime {
      report.problem = String(decoding: problem.utf8.prefix(Self.maximumProblemBytes), as: UTF8.self)
    }
    accepted = accepted.filter { status.vips[$0.key] != nil }
    completed = completed.filter { status.vips[$0.key] != nil }
    heldAt = heldAt.filter { now - $0.value <= RecentCount.window }
    if now >= routesDueAt {
      routesDueAt = now + Self.routeInterval
      sources = TunnelSources.find(
        towards: plan.cluster.members.filter { $0.role == .voter && $0.name != plan.node }.flatMap(\.addresses),
        except: plan.cluster.members.flatMap(\.addresses) + plan.cluster.vips.flatMap(\.addresses).map(\.address))
    }
    report.sources = sources.isEmpty ? nil : sources
    for vip in plan.cluster.vips where vip.servers.areSteered {
      let (election, seen) = (elector.vips.first { $0.name == vip.name }, status.vips[vip.name] ?? .init())
      var one = SteeringReport.VIP()
      one.steers = election?.role == .holder || seen.sharesRoute
      one.targets = report.mask(of: seen.ready.isEmpty ? [election?.holder].compactMap { $0 } : seen.ready)
      one.accepted = UInt32(clamping: accepted[vip.name, default: .init()].growth(to: seen.acceptedCount, now: now))
      let listeners = Self.listeners(at: vip, plan, view)
      one.connections = UInt32(clamping: listeners.reduce(0) { $0 + $1.connections })
      if election?.role == .holder { heldAt[vip.name] = now }
      let total = listeners.reduce(0) { $0 + $1.accepted + $1.refused }
      let growth = completed[vip.name, default: .init()].growth(to: total, now: now)
      let isComparable =
        completed[vip.name]?.hasRestarted(now: now) == false && view.balancer?.lacksDescriptors == false
      if isComparable, vip.steering?.hasDirectMembers == false, election?.role == .holder || heldAt[vip.name] == nil {
        one.completed = UInt32(clamping: growth)
      }
      report.vips[vip.name] = one
    }
    separateSharedListeners(in: &report, plan, view)
    return report
  }

  /// A listener counts the connections of all its addresses, so those of a healthy VIP would hide another VIP's failures.
  private func separateSharedListeners(in report: inout SteeringReport, _ plan: ClusterPlan, _ view: NodeView) {
    let vips = plan.cluster.vips.filter { heldAt[$0.name] == nil && report.vips[$0.name]?.completed != nil }
    for group in Dictionary(grouping: vips, by: { Self.listeners(at: $0, plan, view).map(\.name) }).values {
      let total = group.reduce(0) { $0 + Int(report.vips[$1.name]?.accepted ?? 0) }
      for vip in group {
        guard let one = report.vips[vip.name], let completed = one.completed else { continue }
        // Some of the other VIPs' SYNs fail too. If more fail than this VIP has got, only the busiest VIP is judged.
        let left = Int(completed) - (total - Int(one.accepted)) * 9 / 10
        let isBusiest = group.allSatisfy { report.vips[$0.name]?.accepted ?? 0 <= one.accepted }
        report.vips[vip.name]?.completed = left >= 0 || isBusiest ? UInt32(clamping: left) : nil
      }
    }
  }

  private static func problem(_ plan: ClusterPlan, _ gate: GateView?, _ status: SteeringStatus) -> String? {
    let bare = plan.cluster.vips.first { $0.handover == .offers && status.vips[$0.name] == nil }
    return gate?.steeringProblem ?? bare.map { "the kernel gate does not guard VIP \($0.name)" }
      ?? (status.hasTunnel ? nil : "the device \(SteeringTunnel.device) is missing or down")
  }

  /// The kernel's table would tell a listener's addresses apart, but is too large to read all the time.
  private static func listeners(at vip: VIPConfiguration, _ plan: ClusterPlan, _ view: NodeView) -> [ListenerStatus] {
    let listeners = (plan.balancer?.listeners ?? []).filter { $0.receives(at: vip) }.map(\.name)
    return (view.balancer?.listeners ?? []).filter { listeners.contains($0.name) }
  }
}

extension ClusterPlan {
  var voterNames: [NodeName] { cluster.members.filter { $0.role == .voter }.map(\.name) }
}
