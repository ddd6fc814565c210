// The members' reports, as the API shows them.

package import APIModel
package import BGP
internal import Control
package import Primitives

package struct BGPStatus {
  /// BGP allows no shorter hold time.
  private static let shortestHoldSeconds = 3
  private static let exportRemedy = "compare the daemon's configuration with afloat bgp setup"

  private let reports: [(key: NodeName, value: MemberReport)]
  /// The VIPs that every ready member announces.
  private let shared: Set<String>

  package init(reports: [NodeName: MemberReport], shared: Set<String> = []) {
    self.shared = shared
    self.reports = reports.sorted { $0.key < $1.key }
  }

  private func members(_ vip: String, _ exports: MemberReport.Export?...) -> [String] {
    reports.filter { exports.contains($0.value.exports[vip]) }.map(\.key.text)
  }

  package func reach(of vip: String, holder: NodeName?) -> APIReach {
    let targets = members(vip, .announced, .partial, .stray)
    let isComplete =
      shared.contains(vip)
      ? targets.contains { $0 == holder?.text } && members(vip, .pending, .missing).isEmpty : targets == [holder?.text]
    let isConfirmed = isComplete && members(vip, .stray).isEmpty
    let isKnown = holder.map { members(vip, .missing).contains($0.text) } ?? true
    let summary =
      if !targets.isEmpty {
        "VIP \(vip) is announced by BGP from \(targets.joined(separator: ", "))"
      } else if let holder, !isKnown {
        "\(holder) has not confirmed that it announces VIP \(vip) by BGP"
      } else {
        "VIP \(vip) is not announced by BGP"
      }
    return APIReach(
      kind: "bgp", targets: targets.isEmpty && !isKnown ? nil : targets, confirmed: isConfirmed, summary: summary)
  }

  package func conditions(of vip: String, holder: NodeName?) -> [Condition] {
    // An outage lasts while the VIP passes from one failing daemon to the next.
    let isSuspect = !members(vip, .failed).isEmpty && members(vip, nil).isEmpty
    let isCovered = shared.contains(vip) && !members(vip, .announced, .partial).isEmpty
    return reports.compactMap { node, report in
      func failing(_ message: String, _ remedy: String?) -> Condition {
        Condition(.bgpFailing, .vip(vip), message, remedy: remedy, nodes: [node.text])
      }
      let (export, problem) = (report.exports[vip], report.problem(of: vip))
      if node == holder, !isCovered, export == .missing || export == .pending && (isSuspect || problem != nil) {
        return Condition(
          .bgpOutage, .vip(vip),
          "\(node) holds VIP \(vip), but does not announce it: \(problem ?? "its daemon does not export the route")",
          remedy: report.sessions.contains(where: \.isEstablished) ? Self.exportRemedy : nil, nodes: [node.text])
      }
      if export == .stray {
        return failing(
          "\(node) announces VIP \(vip) without \(shared.contains(vip) ? "serving" : "holding") it",
          "export only the routes through \(RouteFuse.device)")
      }
      if let problem {
        return failing(
          "\(node) cannot announce VIP \(vip): \(problem)",
          export == .failed ? "\(Self.exportRemedy), then run afloat reload on \(node)" : nil)
      }
      if export == .missing, shared.contains(vip) {
        return failing("\(node) serves VIP \(vip), but its daemon does not export the route", Self.exportRemedy)
      }
      guard export == .partial else { return nil }
      return failing(
        "\(node) announces VIP \(vip) to only some sessions",
        "\(Self.exportRemedy), or list only the routers in bgp.sessions")
    }
  }

  package func probeConditions(of vip: String, addresses: [IPAddress], holder: NodeName) -> [Condition] {
    let standbys = reports.filter { $0.key != holder }.map(\.value)
    let (reached, lost) = (standbys.flatMap { $0.reached ?? [] }, standbys.flatMap { $0.unreached ?? [] })
    let silent = Set(lost + standbys.flatMap { $0.neverReached ?? [] }).subtracting(reached)
    return addresses.filter(silent.contains).map { address in
      // A firewall may hide an address from the members only, so one that has never responded is just a warning.
      let isLost = lost.contains(address)
      let finding =
        isLost ? "the standbys no longer reach \(address)" : "no standby has reached \(address) through the routers"
      return Condition(
        isLost ? .bgpFailing : .bgpUnverified, .vip(vip),
        "\(holder) announces VIP \(vip), but \(finding)",
        remedy: "check the routers' import filters and prefix limits, and the firewall of \(holder)",
        nodes: [holder.text])
    }
  }

  package var sessionConditions: [Condition] {
    let down = reports.flatMap { node, report in
      report.sessions.filter { !$0.isEstablished }.map {
        Condition(
          .bgpFailing, .node(node.text), "BGP session \($0.name) of \(node) is down: \($0.stateWithCause)")
      }
    }
    let leaks = reports.compactMap { node, report in
      report.leak.map {
        Condition(
          .bgpFailing, .node(node.text),
          "\(node) announces \($0), which takes the traffic of the address beside the VIP",
          remedy: "deny that prefix in FRR's outbound policies on every voter, or remove `redistribute connected`")
      }
    }
    let up = sessions.filter(\.established)
    let slow = up.filter { !$0.bfd && !(1...Self.shortestHoldSeconds).contains($0.holdSeconds ?? 1) }
    let holds = slow.compactMap(\.holdSeconds)
    let time = holds.contains(0) ? "for ever" : "for up to \(holds.max() ?? 0) s"
    let delayed = up.filter { one in
      reports.contains { $0.key.text == one.node && $0.value.sessions.contains(where: \.delaysUpdates) }
    }
    return down + leaks
      + warning(slow, "have no BFD, so a dead host attracts traffic \(time)", "enable BFD, or set the hold time to 3 s")
      + warning(
        up.filter(\.gracefulRestart), "use graceful restart, so routers keep a dead host's routes", "turn it off")
      + warning(delayed, "delay announcements, so a move drops traffic", "set FRR's advertisement-interval to 0")
  }

  private func warning(_ sessions: [APIBGPSession], _ message: String, _ remedy: String) -> [Condition] {
    let nodes = Set(sessions.map(\.node)).sorted()
    let text = "BGP sessions of \(nodes.joined(separator: ", ")) \(message)"
    return nodes.isEmpty ? [] : [Condition(.bgpSlow, .cluster, text, remedy: remedy, nodes: nodes)]
  }

  package var sessions: [APIBGPSession] {
    reports.flatMap { node, report in
      report.sessions.map { one in
        var shown = APIBGPSession(node: node.text, name: one.name, established: one.isEstablished, state: one.state)
        shown.families = one.families.map { "ipv\($0.rawValue)" }.sorted()
        (shown.bfd, shown.holdSeconds, shown.gracefulRestart) = (one.hasBFD, one.holdSeconds, one.restartsGracefully)
        return shown
      }
    }
  }
}

extension Session {
  var stateWithCause: String { lastError.map { "\(state), after \"\($0)\"" } ?? state }
}
