// The backups of tcp pools. A TCP session may last for days, and write to a backup beside the regular server all that time.

import Control
import Primitives

extension Configuration {
  /// `unset` are the pools with backups and without `on_failback`.
  mutating func fenceBackups(of unset: Set<String>) {
    let (tcp, http): (Set<String>, Set<String>) = (poolsReached(in: .tcp), poolsReached(in: .http))
    for place in pools.indices where unset.contains(pools[place].name) {
      let name: String = pools[place].name
      // `afloat switch` can point a tcp listener to a pool that is not in use.
      let isSpare: Bool = !tcp.isEmpty && !http.contains(name) && !directPools.contains(name)
      if tcp.contains(name) || isSpare { pools[place].onFailback = .reset }
    }
    let names: [String] = pools.filter { $0.onFailback == .reset && unset.contains($0.name) }.map(\.name)
    if names.isEmpty { return }
    let note: String =
      "pool \(names.shortList): in mode tcp, a backup's sessions are reset when a regular server returns "
      + "(confirm that with `on_failback: reset`, or keep the sessions with `on_failback: finish`)"
    advice.append(note)
    warnings.append(note)
  }

  /// A check that selects one server, or `balance: first`, leaves the other backups without clients.
  var backupAdvice: [String] {
    let tcp: Set<String> = poolsReached(in: .tcp)
    return pools.filter { pool in
      tcp.contains(pool.name) && pool.servers.count(where: \.isBackup) > 1 && pool.balance != .first && pool.mostPassing != 1
    }.map {
      "pool \($0.name): its backups all become active together, so a database would be written at several places "
        + "(to use one backup at a time, set `balance: first`)"
    }
  }

  private func poolsReached(in mode: ProxyMode) -> Set<String> {
    Set(listeners.filter { $0.mode == mode }.flatMap(\.pools).flatMap { pools.standIns(behind: $0) }.map(\.name))
  }
}
