// Translates between the module Drains, the members' reports and the API.

package import APIModel
internal import Control
package import Drains
package import Primitives

extension DrainProgress {
  package init(
    of node: NodeName, sinceUnixNanoseconds: Int64?, members: [ClusterMember],
    reports: [NodeName: NodeReport.Received], now: Instant
  ) {
    func isSomewhere(_ phase: ServiceView.Phase, _ service: String) -> Bool {
      reports.values.contains { received in
        now - received.at <= Self.freshFor
          && received.report.services?.contains { $0.name == service && $0.phase == phase } ?? false
      }
    }
    func digest(_ received: NodeReport.Received, isOwn: Bool) -> Report {
      let whole: NodeReport = received.report
      var report: Report = Report(at: received.at, followsDrain: whole.draining.contains(node), servers: whole.servers)
      report.sinceUnixNanoseconds = whole.clock?.drains.first { $0.node == node }?.sinceUnixNanoseconds
      guard isOwn else { return report }
      (report.vipsHeld, report.clientCount) = (whole.vipsHeld, whole.clientConnections)
      report.otherClients = whole.otherClients ?? [:]
      report.duties = (whole.vipsRouted ?? [:]).sorted(by: <).map { DrainBlocker(.vip, $0.key, on: node, $0.value) }
      if let cause = whole.siteDuties?.obstacle {
        report.duties.append(DrainBlocker(.node, node.text, on: node, cause))
      }
      for service in whole.services ?? [] {
        let cause: String? = service.obstacle(toDrainOf: node) { isSomewhere($0, service.name) }
        if let cause { report.duties.append(DrainBlocker(.service, service.name, on: node, cause)) }
      }
      return report
    }
    let all: [Member] = members.map { member in
      Member(
        member.name, isAlive: member.alive, report: reports[member.name].map { digest($0, isOwn: member.name == node) })
    }
    self.init(of: node, sinceUnixNanoseconds: sinceUnixNanoseconds, members: all, now: now)
  }
}

extension APIBlocker {
  package init(_ one: DrainBlocker) {
    self.init(
      kind: Kind(rawValue: one.kind.rawValue) ?? .node, name: one.name, node: one.member.text,
      connections: one.connections, detail: one.detail)
  }
}

extension Risk {
  package init(_ objection: DrainObjection) {
    let kind: RiskKind =
      switch objection.kind {
      case .limit: .drainLimit
      case .noSuccessor: .noSuccessor
      case .noMajority: .noMajority
      case .lastServer: .lastServer
      case .memberUnaware: .memberUnaware
      }
    self.init(kind, objection.cause, remedy: objection.remedy, price: objection.price)
  }
}
