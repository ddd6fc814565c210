// What a drain still waits for, from the reports of all nodes: a pure function, so that "drained" can be tested. A node is
// drained only when that was observed: every living node has said freshly that it follows the drain and that nothing is
// left, and the node itself that it holds no VIP and serves nobody behind one.

package import APIModel
internal import Control
package import Primitives

package struct DrainProgress: Sendable {
  /// A report older than this proves nothing. Reports come at least every second.
  package static let freshFor = TimeSpan.seconds(3)
  /// A server without an open connection may get the next request of a sticky client a moment later; only one that nobody
  /// has used for this long counts as empty. (After `sticky_grace` sticky clients go elsewhere, so this comes to its end.)
  package static let quietFor = TimeSpan.seconds(2)

  package struct Member: Equatable, Sendable {
    package var name: NodeName
    /// False only where the elector says that it is dead.
    package var alive: Bool
    /// Voters may hold VIPs; witnesses and observers never do.
    package var mayHold: Bool

    package init(name: NodeName, alive: Bool, mayHold: Bool) {
      self.name = name
      self.alive = alive
      self.mayHold = mayHold
    }
  }

  package struct Received: Equatable, Sendable {
    package var report: NodeReport
    package var at: Instant

    package init(report: NodeReport, at: Instant) {
      self.report = report
      self.at = at
    }
  }

  package var members: [Member]
  package var reports: [NodeName: Received]
  package var now: Instant
  package var vipsWithoutRelief: [String] = []

  package init(members: [Member], reports: [NodeName: Received], now: Instant) {
    self.members = members
    self.reports = reports
    self.now = now
  }

  /// Empty: `node` is drained.
  package func blockers(of node: NodeName) -> [APIBlocker] {
    var blockers: [APIBlocker] = []
    for member in members {
      // Death is believed only of a member whose agent is silent too, and never of the node itself: drained means observed.
      let isFresh = reports[member.name].map { now - $0.at <= Self.freshFor } ?? false
      guard member.alive || isFresh || member.name == node else { continue }
      func block(_ kind: APIBlocker.Kind, _ name: String, _ connections: Int, _ detail: String) {
        blockers.append(
          APIBlocker(kind: kind, name: name, node: member.name.text, connections: connections, detail: detail))
      }
      guard let received = reports[member.name], now - received.at <= Self.freshFor else {
        block(.node, member.name.text, 0, "no status from its agent")
        continue
      }
      let report = received.report
      if !report.draining.contains(node) { block(.node, member.name.text, 0, "has not learned of the drain yet") }
      if let servers = report.servers {
        for server in servers where server.member == node {
          let name = "\(server.pool)/\(server.server)"
          if server.state == .up || server.state == .starting {
            block(.server, name, server.connections, "not out of the pool yet")
          } else if server.connections > 0 {
            block(.server, name, server.connections, Self.count(server.connections, "connection"))
          } else if server.quiet < Self.quietFor {
            block(.server, name, 0, "had traffic a moment ago")
          }
        }
      } else {
        block(.node, member.name.text, 0, "no status from its balancer")
      }
      guard member.name == node else { continue }
      if let held = report.vipsHeld {
        for vip in held {
          block(.vip, vip, 0, vipsWithoutRelief.contains(vip) ? "no other node can take it" : "still held")
        }
      } else {
        block(.node, member.name.text, 0, "no status from its elector")
      }
      for (vip, cause) in (report.vipsRouted ?? [:]).sorted(by: <) { block(.vip, vip, 0, cause) }
      if let obstacle = report.siteDuties?.obstacle { block(.node, node.text, 0, obstacle) }
      for service in report.services ?? [] {
        let obstacle = service.obstacle(toDrainOf: node) { isSomewhere($0, service.name) }
        if let obstacle { block(.service, service.name, 0, obstacle) }
      }
      let others = (report.otherClients ?? [:]).sorted { $0.key < $1.key }
      let rest = others.reduce(report.clientConnections) { $0 - $1.value }
      for (name, count) in (rest > 0 ? [("VIP addresses", rest)] : []) + others.map({ ($0.key, $0.value) }) {
        block(.listener, name, count, Self.count(count, "client connection"))
      }
    }
    return blockers
  }

  /// Set if the drain had to kill a service's unit.
  package func error(of node: NodeName) -> String? {
    let errors: [String] = (reports[node]?.report.services ?? []).compactMap(\.drainError)
    return errors.isEmpty ? nil : errors.joined(separator: "; ")
  }

  private func isSomewhere(_ phase: ServiceView.Phase, _ service: String) -> Bool {
    reports.values.contains { received in
      now - received.at <= Self.freshFor
        && received.report.services?.contains { $0.name == service && $0.phase == phase } ?? false
    }
  }

  package static func count(_ count: Int, _ what: String) -> String { "\(count) \(what)\(count == 1 ? "" : "s")" }
}
