// The servers that one pool loses by the drain of a node.

internal import Primitives

package struct PoolLoss: Equatable, Sendable {
  package var pool: String
  /// All servers of the pool.
  package var total: Int
  /// Servers of other members, or of none, that take new clients.
  package var left: Int
  /// Why each of the others takes none: `n1 is down (connection refused)`.
  package var missing: [String]
  /// The pool that takes its clients when it has no server, if one can.
  package var standIn: String?
  /// See `PoolConfiguration.sentinelRemedy`.
  package var remedy: String?

  package init(
    pool: String, total: Int, left: Int, missing: [String] = [], standIn: String? = nil, remedy: String? = nil
  ) {
    self.pool = pool
    self.total = total
    self.left = left
    self.missing = missing
    self.standIn = standIn
    self.remedy = remedy
  }

  /// The node has all its servers that work.
  package var isOutage: Bool { left == 0 && standIn == nil }

  /// With a single server a pool has no better moment to wait for, so that is no reason.
  package var objection: DrainObjection? {
    guard isOutage, !missing.isEmpty else { return nil }
    return DrainObjection(
      .lastServer, "pool \(pool) has no other working server: \(missing.shortList)",
      remedy: "\(remedy ?? "restore a server") first",
      price: "the clients of pool \(pool) will not be served")
  }

  /// For the steps of a drain; nil while enough is left.
  package var warning: String? {
    guard left == 0 else { return nil }
    let what = missing.isEmpty ? "has no other server" : "has no other working server (\(missing.shortList))"
    return "warning: pool \(pool) \(what): its clients "
      + (standIn.map { "go to fallback pool \($0)" } ?? "are not served")
  }

  /// `pool app would have 1 of 3 servers`.
  package var price: String { "pool \(pool) would have \(left) of \(total) servers" }
}
