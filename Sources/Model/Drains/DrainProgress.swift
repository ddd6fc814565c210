// What a drain still waits for. A node is drained only when that was observed: every living member has freshly reported that it
// follows the drain and no longer uses the node, and a drained member that it holds no VIP and serves no client.

package import Control
package import Primitives

/// A server of a drained node, as one member's balancer sees it. Members send this to each other.
package struct ServerUse: Codable, Equatable, Sendable {
  package var pool: String
  package var server: String
  package var member: NodeName
  package var state: ServerState
  package var connections: Int
  /// How long neither a connection nor a new request has been seen on it.
  package var quiet: TimeSpan
  /// Its checks call it up, and the last one passed at most this long ago. Nil otherwise.
  package var passedAgo: TimeSpan?

  package init(
    pool: String, server: String, member: NodeName, state: ServerState, connections: Int, quiet: TimeSpan = .seconds(60)
  ) {
    (self.pool, self.server, self.member) = (pool, server, member)
    (self.state, self.connections, self.quiet) = (state, connections, quiet)
  }
}

package struct DrainBlocker: Equatable, Sendable {
  /// The raw values are those of the API.
  package enum Kind: String, Sendable { case vip, server, listener, service, node }

  package var kind: Kind
  package var name: String
  /// The member that has reported it.
  package var member: NodeName
  package var connections: Int
  package var detail: String

  package init(_ kind: Kind, _ name: String, on member: NodeName, connections: Int = 0, _ detail: String) {
    (self.kind, self.name, self.member, self.connections, self.detail) = (kind, name, member, connections, detail)
  }

  package var text: String { "\(name)\(kind == .node ? "" : " on \(member)"): \(detail)" }
}

package struct DrainProgress: Sendable {
  /// A report older than this proves nothing. Reports come at least every second.
  package static let freshFor: TimeSpan = .seconds(3)
  /// A sticky client may send its next request a moment later, so a server counts as empty only after this long without use.
  /// After `sticky_grace`, such clients go elsewhere.
  package static let quietFor: TimeSpan = .seconds(2)

  /// One member's last report, as far as it concerns this drain.
  package struct Report: Sendable {
    package var at: Instant
    /// The member has acted on a drain of the node.
    package var followsDrain: Bool
    /// The start of that drain, if the member has told it.
    package var sinceUnixNanoseconds: Int64?
    /// Nil while its balancer does not report.
    package var servers: [ServerUse]?
    /// This and the further fields count only in the drained member's own report. Nil while its elector does not report.
    package var vipsHeld: [String]? = []
    /// Routes, DNS names and services that still lead to it.
    package var duties: [DrainBlocker] = []
    package var clientCount: Int = 0
    /// The clients among them that the balancer does not serve, by endpoint.
    package var otherClients: [String: Int] = [:]

    package init(at: Instant, followsDrain: Bool, servers: [ServerUse]?) {
      (self.at, self.followsDrain, self.servers) = (at, followsDrain, servers)
    }
  }

  package struct Member: Sendable {
    package var name: NodeName
    /// False only if its heartbeats have ended.
    package var isAlive: Bool
    package var report: Report?

    package init(_ name: NodeName, isAlive: Bool, report: Report?) {
      (self.name, self.isAlive, self.report) = (name, isAlive, report)
    }
  }

  package let node: NodeName
  package var vipsWithoutRelief: [String] = []
  private let since: Int64?
  /// The members whose word is needed, with their fresh reports.
  let witnesses: [(name: NodeName, report: Report?)]

  /// `sinceUnixNanoseconds` is the start of the node's present drain.
  package init(of node: NodeName, sinceUnixNanoseconds: Int64?, members: [Member], now: Instant) {
    (self.node, since) = (node, sinceUnixNanoseconds)
    witnesses = members.compactMap { member in
      let fresh: Report? = member.report.flatMap { now - $0.at <= Self.freshFor ? $0 : nil }
      // A member counts as dead only if its agent is silent too. The drained node never does, because its state must be observed.
      return member.isAlive || fresh != nil || member.name == node ? (member.name, fresh) : nil
    }
  }

  /// Empty once the node is drained.
  package var blockers: [DrainBlocker] {
    witnesses.flatMap { member, report -> [DrainBlocker] in
      func lack(_ detail: String) -> [DrainBlocker] { [DrainBlocker(.node, member.text, on: member, detail)] }
      guard let report else { return lack("no status from its agent") }
      var all: [DrainBlocker] = isCurrent(report) ? [] : lack("has not learned of the drain yet")
      all += report.servers?.compactMap { blocker(for: $0, on: member) } ?? lack("no status from its balancer")
      guard member == node else { return all }
      all += report.vipsHeld?.map(blocker(forVIP:)) ?? lack("no status from its elector")
      return all + report.duties + clients(in: report)
    }
  }

  /// A report may still describe the node's previous drain.
  func isCurrent(_ report: Report) -> Bool { report.followsDrain && report.sinceUnixNanoseconds ?? since == since }

  private func blocker(for use: ServerUse, on member: NodeName) -> DrainBlocker? {
    let isInPool: Bool = use.state == .up || use.state == .starting
    guard use.member == node, isInPool || use.connections > 0 || use.quiet < Self.quietFor else { return nil }
    let detail: String =
      isInPool
      ? "not out of the pool yet"
      : use.connections > 0 ? Self.count(use.connections, "connection") : "had traffic a moment ago"
    return DrainBlocker(.server, "\(use.pool)/\(use.server)", on: member, connections: use.connections, detail)
  }

  private func blocker(forVIP vip: String) -> DrainBlocker {
    DrainBlocker(.vip, vip, on: node, vipsWithoutRelief.contains(vip) ? "no other node can take it" : "still held")
  }

  private func clients(in report: Report) -> [DrainBlocker] {
    let others: [(String, Int)] = report.otherClients.sorted { $0.key < $1.key }.map { ($0.key, $0.value) }
    let rest: Int = others.reduce(report.clientCount) { $0 - $1.1 }
    return ((rest > 0 ? [("VIP addresses", rest)] : []) + others).map { name, count in
      DrainBlocker(.listener, name, on: node, connections: count, Self.count(count, "client connection"))
    }
  }

  package static func count(_ count: Int, _ what: String) -> String { "\(count) \(what)\(count == 1 ? "" : "s")" }
}
