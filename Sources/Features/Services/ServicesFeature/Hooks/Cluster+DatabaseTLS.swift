// The only exception to TLS between the databases: a server that release 0.3.0 has set up with `ssl = off`.

internal import APIModel
internal import AgentKit
internal import Control
internal import Primitives

extension Cluster {
  /// The exception needs a fresh report from the member's own agent, so another machine at a dead member's address never gets it.
  func membersWithoutTLS(in service: String) -> [NodeName] {
    guard ProtocolLevel.floor < .numbered else { return [] }
    return freshReports.filter { node, report in
      guard let database: DatabaseDetails = report.services?.first(where: { $0.name == service })?.database,
        peers.link.connected.contains(node)
      else { return false }
      return peers.link.level(of: node) < .numbered ? database.hasTLS == false : database.access.awaitsTLS == true
    }.keys.sorted()
  }
}
