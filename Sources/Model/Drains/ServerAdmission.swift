// The objections to the drain of a joined server: the shares of its labels, and the pools that it would leave empty.

package import Control
package import Primitives

package struct ServerAdmission: Sendable {
  package struct Server: Sendable {
    let name: NodeName
    let labels: [String]
    let isDrained: Bool

    package init(_ name: NodeName, labels: [String], isDrained: Bool) {
      (self.name, self.labels, self.isDrained) = (name, labels, isDrained)
    }
  }

  /// The servers that `max_draining` counts, and the one in question.
  package var servers: [Server]
  package var shares: [String: DrainShare]
  /// Holds for each label of a server that has none with a share, and among the servers without labels.
  package var usualLimit: Int
  /// The server asks by itself, and learns no names of others.
  package var isOwnRequest: Bool = false
  /// Set while the deciding member reaches no majority.
  package var isolation: String?

  package init(servers: [Server], shares: [String: DrainShare], usualLimit: Int) {
    (self.servers, self.shares, self.usualLimit) = (servers, shares, usualLimit)
  }

  package func objections(to name: NodeName, losses: @autoclosure () -> [PoolLoss]) -> [DrainObjection] {
    if let isolation {
      let remedy: String =
        isOwnRequest
        ? "this server cannot reach any member on the majority side: fix that"
        : "run this on a member on the majority side"
      return [DrainObjection(.memberUnaware, isolation, remedy: remedy)]
    }
    let labels = servers.first { $0.name == name }?.labels ?? []
    let shared = labels.filter { shares[$0] != nil }
    let groups: [String?] = labels.isEmpty ? [nil] : shared.isEmpty ? labels : shared
    for label in groups {
      let group = servers.filter { server in label.map { server.labels.contains($0) } ?? server.labels.isEmpty }
      let drained = group.filter(\.isDrained).map(\.name.text).sorted()
      let share = label.flatMap { shares[$0] } ?? .count(usualLimit)
      guard drained.count >= share.limit(of: group.count) else { continue }
      return [
        DrainObjection(
          .limit,
          "\(drained.count) of \(group.count) servers \(label.map { "with label \($0)" } ?? "without labels") "
            + "\(drained.count == 1 ? "is" : "are") draining or drained already\(isOwnRequest ? "" : " (\(drained.shortList))"), and "
            + "cluster.max_draining allows \(share)",
          remedy: "wait until one of them is undrained, or see afloat status on a member")
      ]
    }
    return losses().compactMap(\.objection)
  }
}
