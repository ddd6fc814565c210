// Pools with `balance: one`: their defaults, and the settings that would give them a second writer.

import Control
import Primitives

extension Reader {
  /// Clients wait in the queue during a failover, which includes the checks' time to notice it.
  private static let writerQueueTimeout: TimeSpan = .seconds(30)
  /// A former master acknowledges writes until a check learns of its successor, and those writes are lost.
  private static let sentinelInterval: TimeSpan = .milliseconds(250)

  func completeWriterPool(_ pool: inout PoolConfiguration, _ fields: Fields, _ references: References) {
    func refuse(_ field: Field?, _ cause: String, _ remedy: String = "remove it") {
      if let field { add(field.keyPosition, "\(field.path) cannot be used with `balance: one`: \(cause)", remedy) }
    }
    if pool.serverSource != nil || pool.ofService != nil {
      refuse(
        fields["servers"], "all members need the same fixed servers", "list them, or write {members: yes, port: PORT}")
    } else if pool.servers.count > WriterOrder.maximumServerCount {
      refuse(
        fields["servers"], "it has \(pool.servers.count) servers", "list at most \(WriterOrder.maximumServerCount)")
    }
    for server in pool.servers where server.site != nil {
      refuse(fields["servers"]?[server.name]?["site"], "all members of the cluster share the writer")
    }
    let isLocal: Bool = pool.servers.contains { $0.endpoint.address.isLoopback || $0.hostName == "localhost" }
    if isLocal, pool.servers.allSatisfy({ $0.member == nil }), references.members.count > 1 {
      refuse(
        fields["servers"], "a loopback address is another server on each member",
        "write the servers' own addresses, or {members: yes, port: PORT}")
    }
    if pool.affinity != .none { refuse(fields["affinity"], "all clients get the same server") }
    if pool.slowStart > .zero { refuse(fields["slow_start"], "the writer gets all clients at once") }
    if pool.standIn != nil { refuse(fields["when_all_down"], "the fallback pool would be a second writer") }
    if pool.onDown == .finish { refuse(fields["on_down"], "a failed writer always loses its connections") }
    if pool.passive != nil { refuse(fields["passive"], "only health checks replace the writer") }
    (pool.onDown, pool.onFailback, pool.passive) = (.reset, .finish, nil)
    if fields["queue"]?["timeout"] == nil { pool.queue.timeout = Self.writerQueueTimeout }
    guard pool.check.login?.sentinels != nil else { return }
    if fields["check"]?["every"] == nil { pool.check.every = Self.sentinelInterval }
    if fields["check"]?["down"] == nil { pool.check.down = pool.check.every }
    if fields["check"]?["fast"] == nil { pool.check.fast = min(pool.check.fast, pool.check.every) }
    if fields["check"]?["rise"] == nil { pool.check.rise = 1 }
  }

  func checkWriterCount(_ pools: [PoolConfiguration], _ field: Field) {
    let count: Int = pools.count { $0.balance == .one }
    guard count > WriterOrder.maximumPoolCount else { return }
    add(
      field.keyPosition, "\(count) pools have `balance: one`", "at most \(WriterOrder.maximumPoolCount) are supported")
  }
}

extension Configuration {
  /// The servers may be each site's own, and each pool may serve other tables, so these are no errors.
  var writerAdvice: [String] {
    let writers: [PoolConfiguration] = pools.filter { $0.balance == .one }
    let shared: [String] = writers.enumerated().compactMap { place, pool in
      let own: Set<String> = Set(pool.servers.map(\.authority))
      return writers[..<place].first { !own.isDisjoint(with: $0.servers.map(\.authority)) }.map {
        "pools \($0.name) and \(pool.name) share servers, but choose a writer each "
          + "(let all listeners that write the same data use one pool)"
      }
    }
    guard dns?.sites.count ?? 0 > 1, cluster?.spansSites != true else { return shared }
    return shared
      + writers.map {
        "pool \($0.name): each site chooses its own writer, so servers that several sites use may get two "
          + "(give each site its own servers, or let one cluster span the sites)"
      }
  }
}
