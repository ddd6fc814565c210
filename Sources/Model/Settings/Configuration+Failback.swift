// The backups of tcp pools. A TCP session may last for days, and write to a backup beside the regular server all that time.

import Control
import Primitives

extension Configuration {
  /// See `References.unsetEndings`.
  mutating func fenceBackups(of unset: [String: (onFailback: Bool, onDown: Bool)]) {
    let (tcp, http): (Set<String>, Set<String>) = (poolsReached(in: .tcp), poolsReached(in: .http))
    var (atFailback, atFailover): ([String], [String]) = ([], [])
    for (place, pool) in pools.enumerated() {
      // `afloat switch` can point a tcp listener to a pool that is not in use.
      let isSpare: Bool = !tcp.isEmpty && !http.contains(pool.name) && !directPools.contains(pool.name)
      guard let keys = unset[pool.name], tcp.contains(pool.name) || isSpare else { continue }
      if keys.onFailback {
        pools[place].onFailback = .reset
        atFailback.append(pool.name)
      }
      if keys.onDown, pools[place].onFailback == .reset {
        pools[place].onDown = .reset
        atFailover.append(pool.name)
      }
    }
    for (names, key, event) in [
      (atFailback, "on_failback", "a backup's sessions are reset when a regular server returns"),
      (
        atFailover, "on_down",
        "a server's sessions are reset when it fails, or when a drain hands its clients to a backup"
      ),
    ] where !names.isEmpty {
      let note: String =
        "pool \(names.shortList): in mode tcp, \(event) "
        + "(confirm that with `\(key): reset`, or keep the sessions with `\(key): finish`)"
      advice.append(note)
      warnings.append(note)
    }
  }

  /// A check that selects one server, `balance: one` or `balance: first` leaves the other backups without clients.
  var backupAdvice: [String] {
    let tcp: Set<String> = poolsReached(in: .tcp)
    return pools.filter { pool in
      tcp.contains(pool.name) && pool.servers.count(where: \.isBackup) > 1 && ![.first, .one].contains(pool.balance)
        && pool.mostPassing != 1
    }.map {
      "pool \($0.name): its backups all become active together, so a database would be written at several places "
        + "(for a single writer, set `balance: one`)"
    }
  }

  private func poolsReached(in mode: ProxyMode) -> Set<String> {
    Set(listeners.filter { $0.mode == mode }.flatMap(\.pools).flatMap { pools.standIns(behind: $0) }.map(\.name))
  }
}
