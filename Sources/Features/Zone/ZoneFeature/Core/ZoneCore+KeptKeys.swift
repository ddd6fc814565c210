// Servers that have only a kept key. Operators' orders wait for their return, and end with the key.

internal import APIModel
internal import AgentKit
internal import Control
internal import Intents
internal import Primitives
internal import Zone

extension ZoneCore {
  func keptServer(_ node: NodeName) -> KeptServer? {
    let register: ZoneRegister = zone.register
    guard register[node] == nil, !plan.cluster.members.contains(where: { $0.name == node }) else { return nil }
    return register.keptRecord(of: node).map { KeptServer(labels: $0.labels.value, drain: $0.drain.value) }
  }

  /// A pool may name the server's last address in the file. That entry belongs to no node now, so the drain would miss it.
  func risks(ofKeptServer node: NodeName) -> [Risk] {
    guard let address: IPAddress = zone.register.keptRecord(of: node)?.kept?.address else { return [] }
    let pools: [PoolConfiguration] = plan.balancer?.pools ?? []
    let states: [ServerName: ServerIntent] = intents.servers(in: pools)
    var found: [Risk] = []
    for pool in pools {
      for server in pool.servers where server.member == nil && server.endpoint.address == address {
        guard states[ServerName(pool: pool.name, server: server.name)] != ServerIntent.maint else { continue }
        let name: String = "\(pool.name)/\(server.name)"
        found.append(
          Risk(
            .memberUnaware, "it is cut off, and \(name) would still send clients to its last address",
            remedy: "first run afloat server \(name) maint"))
      }
    }
    return found
  }

  /// A new machine must not inherit the states and weights of a name that has no key any more.
  func endOrders(of names: [NodeName]) async throws {
    let register: ZoneRegister = zone.register
    try await Self.clearOrders(of: names.filter { register.knownRecord(of: $0) == nil }, cluster)
  }

  static func clearOrders(of names: [NodeName], _ cluster: Cluster) async throws {
    let pools: Set<String> = Set((cluster.plan.balancer?.pools ?? []).filter { $0.labelled != nil }.map(\.name))
    let ordered: [ServerOrder] = DrainOrders.serverOrders(cluster.overrides.intents).filter { order in
      pools.contains(order.pool) && names.contains { $0.text == order.server }
    }
    let keys: [IntentKey] = try ordered.flatMap {
      [try IntentKey.server($0.server, of: $0.pool), try .weight(of: $0.server, of: $0.pool)]
    }
    try await cluster.overrides.update { [author = cluster.plan.node] intents in
      for key in keys where intents.value(of: key) != nil { try intents.set(key, to: nil, author: author) }
    }
  }

  /// Nil says that a run has handled these servers.
  func setMissedRun(_ run: String?, of serials: [Serial]) {
    let register: ZoneRegister = zone.register
    var records: [ServerRecord] = serials.compactMap { register.kept[$0] ?? register.records[$0] }
    records.removeAll { $0.missedRun == run }
    guard !records.isEmpty else { return }
    for index in records.indices { records[index].setMissedRun(run, zoneStamp) }
    let spread = record(RegisterPart(records: records))
    Task { _ = await spread() }
  }

  /// For the servers that have returned.
  var missedRuns: [Condition] {
    let servers: [ServerRecord] = zone.register.servers.filter { $0.missedRun != nil }.sorted { $0.name < $1.name }
    return Dictionary(grouping: servers) { $0.missedRun ?? "" }.sorted { $0.key < $1.key }.map { run, servers in
      let names: [String] = servers.map(\.name.text)
      return Condition(
        .zoneWarning, .zone,
        "\(names.shortList) \(names.count == 1 ? "was cut off, and has" : "were cut off, and have") missed \(run)",
        remedy:
          "repeat it \(names.count == 1 ? "with" : "for each, as in") afloat rolling --node \(names[0]) -- COMMAND",
        nodes: Array(names.prefix(APIZoneSummary.maximumNamedCount)))
    }
  }
}
