// Derives shares and conditions from the members' reports, so that every node shows the same ones.

package import APIModel
package import Control
internal import Fitness
internal import Kernel
package import Primitives

package struct SteeringSurvey {
  /// So many new connections show the shares well, however many older ones are open.
  private static let sampleSize = 100.0
  /// Fewer SYNs say nothing about a member's handshakes.
  private static let handshakeSampleSize: UInt32 = 30

  private let reports: [NodeName: SteeringReport]
  /// By VIP.
  private let holders: [String: NodeName]
  /// The members that are blamed for broken links of the tunnel, each with the other ends.
  private var blocked: [NodeName: [NodeName]] = [:]

  package init(reports: [NodeName: SteeringReport], holders: [String: NodeName]) {
    (self.reports, self.holders) = (reports, holders)
    // A probe needs both directions, so a member behind a firewall accuses all others. Blame as few members as possible.
    var links = Set(reports.flatMap { node, report in report.unreachable.map { Set([node, $0]) } })
    func rank(_ node: NodeName) -> (Int, Int, Int, Int, NodeName) {
      (
        reports[node]?.problem == nil ? 0 : 1, links.count { $0.contains(node) }, reports[node] == nil ? 1 : 0,
        holders.values.contains(node) ? 0 : 1, node
      )
    }
    while let node = Set(links.joined()).max(by: { rank($0) < rank($1) }) {
      let own = links.filter { $0.contains(node) }
      blocked[node] = own.joined().filter { $0 != node }.sorted()
      links.subtract(own)
    }
  }

  // MARK: Shares

  /// The members that get new connections.
  package func ready(for vip: String) -> Set<NodeName> {
    let passed = reports.values.filter { $0.vips[vip]?.steers == true }.flatMap { $0.targets(of: vip) }
    guard passed.isEmpty, let holder = holders[vip] else { return Set(passed) }
    // The holder has not reported. The members that reach it have the same view.
    return Set(reports.values.map { $0.targets(of: vip) }.filter { $0.contains(holder) }.joined()).union([holder])
  }

  package func shares(of vip: String, among voters: [NodeName]) -> [APIMemberShare] {
    let (ready, counts) = (ready(for: vip), voters.map { reports[$0]?.vips[vip] ?? .init() })
    let (accepted, open) = (counts.map { Double($0.accepted) }, counts.map { Double($0.connections) })
    let (acceptedSum, openSum) = (accepted.reduce(0, +), open.reduce(0, +))
    let even: [Double] = voters.map { ready.contains($0) ? 1 : 0 }
    let weights = acceptedSum > min(openSum, Self.sampleSize) ? accepted : openSum > 0 ? open : even
    let sum = max(1, weights.reduce(0, +))
    return voters.enumerated().map { index, node in
      APIMemberShare(
        node: node.text, ready: ready.contains(node), share: (weights[index] / sum * 1_000).rounded() / 1_000,
        connections: Int(counts[index].connections))
    }
  }

  // MARK: The way back to clients

  /// A flood of SYNs hits all members, so one of them must do well. The holder also counts SYNs for other ports.
  package func failsHandshakes(_ node: NodeName, at vip: String) -> Bool {
    let all = reports.compactMapValues { $0.vips[vip] }
    guard let own = all[node], let completed = own.completed, own.accepted >= Self.handshakeSampleSize,
      ready(for: vip).contains(node)
    else { return false }
    let samples = all.values.filter { $0.accepted >= Self.handshakeSampleSize / 3 }
    let best = samples.map { Double($0.completed ?? 0) / Double($0.accepted) }.max() ?? 0
    if node == holders[vip] { return best > 0.5 && completed == 0 }
    if completed < own.accepted / 3 { return best > 0.5 }
    // A rule may cover only one address or port. The holder's ratio may include other VIPs' connections.
    let standbys = all.filter { $0.key != node && $0.key != holders[vip] }.values
    return best > 0.9 && Self.failsPartly(own) && own.accepted - completed >= Self.handshakeSampleSize
      && !standbys.contains { $0.accepted >= Self.handshakeSampleSize / 3 && Self.failsPartly($0, share: 0.15) }
  }

  private static func failsPartly(_ counts: SteeringReport.VIP, share: Double = 1.0 / 3) -> Bool {
    Double(counts.completed ?? counts.accepted) < Double(counts.accepted) * (1 - share)
  }

  // MARK: Giving up a share

  package func fault(of node: NodeName, for vip: String) -> ShareFault? {
    reports[node]?.vips[vip]?.fault.flatMap(ShareFault.init)
  }

  /// Strangers can make handshakes fail, so those count only on a minority of standbys.
  package func countsFault(of node: NodeName, for vip: String) -> Bool {
    let limit: ShareLimit = fault(of: node, for: vip) == .failingHandshakes ? .minority : .half
    return (limit == .half || node != holders[vip])
      && limit.admits(node, faults: reports.compactMapValues { $0.vips[vip]?.fault }, serving: ready(for: vip))
  }

  // MARK: The tunnel

  package func lacksTunnel(_ node: NodeName) -> Bool { blocked[node] != nil || reports[node]?.problem != nil }

  /// Two other members reach each other and not this one, so either of them is a better holder.
  package func isIsolated(_ node: NodeName) -> Bool { (blocked[node] ?? []).count { !lacksTunnel($0) } >= 2 }

  /// An isolated holder loses its own connections if it hands the VIP over, and otherwise those of the members beyond its reach.
  package func isCheaperToMove(_ vip: String, from node: NodeName, ownCount: Int = 0) -> Bool {
    func count(_ node: NodeName) -> Int { Int(reports[node]?.vips[vip]?.connections ?? 0) }
    return (blocked[node] ?? []).filter { !lacksTunnel($0) }.map(count).reduce(0, +) > max(count(node), ownCount)
  }

  private func isBroken(_ one: NodeName, _ other: NodeName) -> Bool {
    blocked[one]?.contains(other) == true || blocked[other]?.contains(one) == true
  }

  /// The standbys that the holder reaches, and `node` does not.
  private func standbys(beyond node: NodeName, holder: NodeName) -> [NodeName] {
    Set(reports.keys).union(blocked.keys).filter { $0 != holder && isBroken(node, $0) && !isBroken(holder, $0) }
      .sorted()
  }

  /// Either end of a broken link would reset the other's connections as the holder, or as the routers' next hop.
  package func linkFault(of node: NodeName, for vip: String) -> ShareFault? {
    guard let holder = holders[vip], !isBroken(node, holder) else { return nil }
    let ends = standbys(beyond: node, holder: holder)
    if ends.contains(where: { blocked[node]?.contains($0) == true }) { return .brokenLink }
    return ends.contains { reports[$0]?.vips[vip]?.connections ?? 0 > 0 } ? .otherEndOfLink : nil
  }

  /// The member whose connections a move to `node` would reset. The probes of the `settled` members have had time to fail.
  package func memberCutOff(
    byMoving vip: String, to node: NodeName, servers: VIPConfiguration.Servers, settled: Set<NodeName>
  )
    -> NodeName?
  {
    guard let holder = holders[vip] else { return nil }
    if servers.areSteered { return isBroken(holder, node) ? holder : standbys(beyond: node, holder: holder).first }
    // A BGP cluster need not open the port.
    let hasTunnel =
      settled.contains(holder) && settled.contains { $0 != holder && !isBroken(holder, $0) && !lacksTunnel($0) }
    return hasTunnel && isBroken(holder, node) ? holder : nil
  }

  /// Unless `isRequired`, the tunnel only keeps connections during planned moves.
  package func conditions(isRequired: Bool) -> [Condition] {
    let severity: Condition.Severity = isRequired ? .degraded : .warning
    let effect = isRequired ? "" : ", so moves of BGP VIPs to or from it do not keep connections"
    let failing = Set(reports.keys).union(blocked.keys).sorted().compactMap { node -> Condition? in
      if let problem = reports[node]?.problem {
        return Condition(
          as: severity, .steeringFailing, .node(node.text), "\(node) cannot use the tunnel\(effect): \(problem)",
          remedy: "run afloat doctor on that node")
      }
      guard let others = blocked[node]?.map(\.text).joined(separator: ", ") else { return nil }
      return Condition(
        as: severity, .steeringFailing, .node(node.text), "\(node) responds to no tunnel probe from \(others)\(effect)",
        remedy:
          "open UDP port \(SteeringTunnel.port) in both directions, check the MTU and the routes' source addresses, "
          + "or give all members the same version and configuration")
    }
    return failing
      + reports.filter(\.value.isThrottled).keys.sorted().map {
        Condition(
          .steeringThrottled, .node($0.text),
          "\($0) gets too many segments of unknown connections, so connections may stall after a change of members",
          remedy: "look for a flood at the VIPs")
      }
  }
}
