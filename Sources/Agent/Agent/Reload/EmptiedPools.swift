// Pools that a reload would leave without a server while clients use them. More often than not a label is mistyped,
// or the file is cut short.

internal import AgentKit
internal import Control
internal import Primitives
internal import Settings

struct EmptiedPools {
  /// These had a server, and clients were sent there.
  private var emptied: [String] = []
  private var remedy = "add servers first"
  private(set) var warnings: [String] = []

  /// The pools of both configurations have the zone's servers.
  init(from before: Configuration, to after: Configuration, switches: [RouteSwitch], orders: [ServerOrder]) {
    func used(_ one: Configuration) -> Set<String> {
      Set(switches.applied(to: one.listeners, one.pools).flatMap(\.pools))
    }
    func isEmpty(_ name: String, in one: Configuration) -> Bool {
      one.pools.standIns(behind: name).allSatisfy { pool in
        pool.discovery == nil
          && !pool.servers.contains { server in
            let order = orders.first { $0.pool == pool.name && $0.server == server.name }
            return order?.administration ?? .ready == .ready && order?.weight ?? server.weight > 0
          }
      }
    }
    if !before.listeners.isEmpty, after.listeners.isEmpty {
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
      if wasUsed.contains(pool.name), !isEmpty(pool.name, in: before) { emptied.append(words) }
    }
  }

  var refusal: Refusal? {
    emptied.isEmpty
      ? nil
      : Refusal(
        .conflict, "\(emptied.shortList) (\(remedy), or override with \(Reload.override))", override: Reload.override)
  }
}
