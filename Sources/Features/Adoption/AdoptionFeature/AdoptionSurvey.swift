// The members' reports side by side: the picture for operators, and the decision whether a run may begin.

package import APIModel
internal import AgentKit
package import Control
internal import Fitness
package import Primitives

package struct AdoptionSurvey: Sendable {
  package struct Preflight: Sendable {
    package var homes: [String: NodeName] = [:]
    package var obstacles: [String] = []
    /// Obstacles that `--force` overrides.
    package var doubts: [String] = []
  }

  package var order: AdoptionOrder
  package var members: [NodeName]
  package var vips: [VIPConfiguration]
  package var reports: [NodeName: AdoptionReport]
  /// By VIP, as the elector knows them.
  package var holders: [String: NodeName] = [:]
  /// Members whose heartbeats do not arrive here.
  package var unheard: [NodeName] = []

  package init(order: AdoptionOrder, members: [NodeName], vips: [VIPConfiguration], reports: [NodeName: AdoptionReport])
  {
    self.order = order
    self.members = members
    self.vips = vips
    self.reports = reports
  }

  var absent: [NodeName] { members.filter { reports[$0] == nil } }

  private func keepalivedHolders(_ vip: String) -> [NodeName] {
    members.filter { reports[$0]?.foreignVIPs.contains(vip) == true }
  }

  private func forecast(_ vip: VIPConfiguration) -> NodeName? {
    let fit = members.filter { reports[$0].map { $0.mayHold && $0.unfit[vip.name] == nil } ?? false }
    if vip.failback == .never, let holder = keepalivedHolders(vip.name).first(where: fit.contains) { return holder }
    let all: [Contender] = fit.map {
      Contender($0, priority: Preference.priority(vip: vip.name, node: $0, prefer: vip.prefer), isHealthy: true)
    }
    return Placement(holder: nil, all).successors.first
  }

  package var shown: APIAdoption {
    var shown = APIAdoption(phase: order.phase)
    shown.vips = vips.map { vip in
      .init(
        name: vip.name, keepalived: keepalivedHolders(vip.name).map(\.text),
        afloat: (order.phase == .watching ? forecast(vip) : holders[vip.name])?.text)
    }
    shown.failures = order.failure.map { [$0] } ?? []
    for name in members {
      guard let report = reports[name] else {
        shown.nodes.append(.init(name: name.text, keepalived: .unknown, notes: ["its agent is not reporting"]))
        if !order.phase.isRest {
          shown.waiting.append(
            "\(name): its agent is not reporting (start the agent; if that machine is off, repeat the command with --force)"
          )
        }
        continue
      }
      var notes = report.unfit.map { "VIP \($0.key) has an unmet requirement: \($0.value)" }.sorted()
      if let cause = report.listenersWait { notes.append("the listeners are not open: \(cause)") }
      shown.nodes.append(.init(name: name.text, keepalived: report.keepalivedRuns ? .running : .stopped, notes: notes))
      if let work = report.order == order ? report.waiting : "its agent has not started the current step" {
        shown.waiting.append("\(name): \(work)")
      }
      if let failure = report.failure { shown.failures.append("\(name): \(failure)") }
    }
    return shown
  }

  package func adopting() -> Preflight {
    var found = Preflight()
    for name in members { found.doubts += (reports[name]?.losses ?? []).map { "\(name): \($0)" } }
    for vip in vips {
      let nodes = keepalivedHolders(vip.name)
      found.homes[vip.name] = nodes.first
      if nodes.isEmpty {
        found.doubts.append(
          "no member currently holds VIP \(vip.name) "
            + "(make sure that no machine outside the cluster holds this VIP)")
      } else if nodes.count > 1 {
        found.obstacles.append(
          "\(nodes.map(\.text).joined(separator: " and ")) have addresses of VIP \(vip.name) "
            + "(only one node may hold a VIP: fix keepalived's split brain, or define a separate VIP for each vrrp_instance)"
        )
      }
      if forecast(vip) == nil {
        found.doubts.append("no member meets the requirements of VIP \(vip.name) (see afloat vips)")
      }
    }
    return completed(found)
  }

  package func undoing(to chosen: NodeName?) -> Preflight {
    var found = Preflight()
    for vip in vips {
      guard let home = chosen ?? order.homes[vip.name], members.contains(home) else {
        found.doubts.append(
          "no member held VIP \(vip.name) before the adoption, so the undo may leave it without a holder (choose one with --to NODE)"
        )
        continue
      }
      found.homes[vip.name] = home
      if reports[home]?.canStartKeepalived == false {
        found.obstacles.append(
          "\(home) has no record of how keepalived was started, so the undo cannot restart it for VIP \(vip.name) "
            + "(choose another node with --to NODE)"
        )
      }
    }
    return completed(found)
  }

  /// Adds the conditions of both directions.
  private func completed(_ preflight: Preflight) -> Preflight {
    var found = preflight
    found.obstacles += absent.map {
      "\($0) is not reporting "
        + "(start its agent with `cluster.adopt` set, or remove the node from `cluster.members`)"
    }
    found.obstacles += unheard.filter { reports[$0] != nil }.map {
      "heartbeats cannot be exchanged with \($0) (see afloat doctor)"
    }
    if Set(reports.values.map(\.vipsDigest)).count > 1 {
      found.obstacles.append(
        "the members' configuration files list different VIPs "
          + "(copy the same file to every member, then run afloat reload --all)")
    }
    let homes = Set(found.homes.values).sorted()
    for home in homes {
      if reports[home]?.mayHold == false {
        found.obstacles.append("\(home) cannot hold VIPs: it is drained, starting or not a voter (see afloat members)")
      }
      if homes.count > 1, reports[home]?.hasGate == false {
        found.obstacles.append(
          "\(home) has no kernel gate (eBPF filter), which the handover needs when several nodes hold VIPs "
            + "(stop keepalived on all holders but one; with --undo, use --to NODE)"
        )
      }
    }
    return found
  }
}
