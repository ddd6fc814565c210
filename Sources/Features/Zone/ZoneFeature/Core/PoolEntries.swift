// The places of joined servers in the pools, with the balancer's verdicts.

internal import Control
internal import Intents
internal import Primitives
internal import Zone

struct PoolEntries {
  struct Entry {
    let name: ServerName
    let isChecked: Bool
    /// Nil until the balancer reports it.
    let status: ServerStatus?

    var isDown: Bool { status.map { $0.failsChecks || $0.state == .down } ?? false }
  }

  private var entries: [NodeName: [Entry]] = [:]

  init(of names: Set<NodeName>, in pools: [PoolConfiguration], _ status: BalancerStatus?) {
    for pool in pools {
      let owned: [ServerConfiguration] = pool.servers.filter { $0.member.map(names.contains) ?? false }
      guard !owned.isEmpty else { continue }
      let wanted: Set<String> = Set(owned.map(\.name))
      var seen: [String: ServerStatus] = [:]
      for server in status?.pools.first(where: { $0.name == pool.name })?.servers ?? []
      where wanted.contains(server.name) {
        seen[server.name] = server
      }
      for server in owned {
        guard let owner: NodeName = server.member else { continue }
        entries[owner, default: []].append(
          Entry(
            name: ServerName(pool: pool.name, server: server.name), isChecked: pool.check.kind != .none,
            status: seen[server.name]))
      }
    }
  }

  subscript(name: NodeName) -> [Entry] { entries[name] ?? [] }

  /// Pools without checks have a say only if no other has the server.
  func health(of name: NodeName) -> ServerLife.Health {
    let checked: [Entry] = self[name].filter(\.isChecked)
    guard !checked.isEmpty else {
      return self[name].allSatisfy { $0.status?.exclusion == .agentUnreachable } ? .unused : .unknown
    }
    if checked.allSatisfy({ $0.status?.failsChecks == true }) { return .failing }
    return checked.compactMap { $0.status?.passedAt }.max().map { .passing(at: $0) } ?? .unknown
  }
}
