// Passes the agent's orders about writers to the workers, and collects their confirmations.

internal import Control

struct WriterDispatch {
  /// See `BalancerStatus.writers`.
  private(set) var names: [String: String] = [:]
  /// By worker: the last serial that it has confirmed.
  private var serials: [Int: UInt64] = [:]

  /// An order for an unknown pool or server gives no lease. The agent repeats its orders, so a reload needs no step here.
  mutating func pass(_ orders: [WriterOrder], serial: UInt64, to plane: DataPlane) {
    var leases: [WriterLease] = []
    names = [:]
    for order in orders {
      guard let pool: Int = plane.configuration.pools.firstIndex(where: { $0.name == order.pool }),
        let server: Int = plane.configuration.pools[pool].servers.firstIndex(where: { $0.authority == order.server })
      else { continue }
      names[order.pool] = plane.configuration.pools[pool].servers[server].name
      leases.append(
        WriterLease(
          pool: PoolSlot(plane.layout.pools[pool]), server: ServerSlot(plane.layout.servers[pool][server]),
          until: order.until))
    }
    for mailbox in plane.mailboxes { mailbox.post(.writers(leases, serial: serial)) }
  }

  /// Nil until all workers have confirmed this serial.
  mutating func confirm(_ serial: UInt64, by worker: Int, _ plane: DataPlane) -> BalancerReport? {
    serials[worker] = serial
    return serials.values.count { $0 == serial } == plane.mailboxes.count ? .writersTaken(serial: serial) : nil
  }
}
