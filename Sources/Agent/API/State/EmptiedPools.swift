// Pools that a reload would leave without a server while clients use them. More often than not a label is mistyped,
// or the file is cut short.

internal import APIModel
package import AgentKit
package import Control
package import Primitives
package import Settings

package struct EmptiedPools {
  /// These had a server, and clients were sent there.
  private var emptied: [String] = []
  private var remedy = "add servers first"
  package private(set) var warnings: [String] = []

  /// The pools of both configurations have the zone's servers.
  package init(
    from before: Configuration, to after: Configuration, switches: [RouteSwitch], orders: [ServerOrder],
    drained: Set<NodeName> = [], isStart: Bool = false
  ) {
    let ordered: [[String]: [ServerOrder]] = Dictionary(grouping: orders) { [$0.pool, $0.server] }
    func used(_ one: Configuration) -> Set<String> {
      Set(switches.applied(to: one.listeners, one.pools).flatMap(\.pools) + one.directPools)
    }
    func isEmpty(_ name: String, in one: Configuration) -> Bool {
      one.pools.standIns(behind: name).allSatisfy { pool in
        pool.discovery == nil
          && !pool.servers.contains { server in
            let order = ordered[[pool.name, server.name]]?.first
            return server.administration(under: order) == .ready && order?.weight ?? server.weight > 0
              && server.member.map(drained.contains) != true
          }
      }
    }
    if before.hasListeners, !after.hasListeners {
      let words = "the file has no listeners, so this node would serve no client"
      warnings.append(words)
      emptied.append(words)
      remedy = "check that the file is complete"
    }
    let (wasUsed, isUsed) = (used(before), used(after))
    for pool in after.pools where isUsed.contains(pool.name) && isEmpty(pool.name, in: after) {
      let cause =
        pool.servers.isEmpty
        ? pool.labelled.map { ": no server has the label \($0.label)" } ?? ""
        : ": its servers are drained, in maintenance or set to weight 0"
      let words = "pool \(pool.name) would have no server, so its clients would not be served\(cause)"
      warnings.append(words)
      guard wasUsed.contains(pool.name), !isEmpty(pool.name, in: before) else { continue }
      if emptied.isEmpty, let node: NodeName = pool.servers.compactMap(\.member).first(where: drained.contains) {
        remedy = "run afloat undrain \(node) first"
      }
      emptied.append(words)
    }
    // A start has no --force.
    if isStart { return }
    // With `core: yes` or a fallback, a mistyped label leaves a few servers with the load of all.
    for pool in after.pools where isUsed.contains(pool.name) && !isEmpty(pool.name, in: after) {
      guard let label = pool.labelled?.label, pool.joinedServers.allSatisfy(drained.contains),
        before.pools.contains(where: {
          $0.name == pool.name && $0.labelled?.label != label && !$0.joinedServers.allSatisfy(drained.contains)
        })
      else { continue }
      let first: NodeName? = pool.joinedServers.first
      let words =
        "pool \(pool.name) would lose all its joined servers: no \(first == nil ? "" : "undrained ")server has the label \(label)"
      warnings.append(words)
      if emptied.isEmpty { remedy = first.map { "run afloat undrain \($0) first" } ?? "correct the label" }
      emptied.append(words)
    }
  }

  package var risks: [Risk] { emptied.map { Risk(.poolEmptied, $0, remedy: remedy) } }
}

extension PoolConfiguration {
  fileprivate var joinedServers: [NodeName] { servers.compactMap(\.member).filter { labelled?.isMember($0) == false } }
}
