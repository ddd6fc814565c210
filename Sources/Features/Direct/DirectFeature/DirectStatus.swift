// The conditions and metrics of direct mode on this node.

internal import APIModel
internal import AgentKit
internal import Control
internal import Direct
internal import Primitives

struct DirectStatus {
  /// An LRU map evicts before it is quite full.
  private static let fullPercent = 90

  /// By VIP: the reason why this node cannot pass its packets on.
  var failures: [String: String] = [:]
  var tables: [DirectTable.Key: DirectTable] = [:]
  /// Both by pool.
  var servers: [String: [ServerStatus]] = [:]
  var flows: [String: [String: Int]] = [:]
  var pins: [(name: String, count: Int, capacity: Int)] = []
  var counters: [DirectMaps.Counter: UInt64] = [:]
  /// By pool: the servers that complete no handshakes.
  var silent: [String: Set<String>] = [:]
  var lagging: PinTracker.Priority?
  var vips: [String] = []
  var hasUnsentPins = false
  var observed: [Condition] = []
  private(set) var figures = DirectFigures()

  mutating func show(_ counter: FlowCounter) {
    figures.live = counter.servers.mapValues { $0.mapValues(\.live) }
    figures.totals = counter.servers.mapValues { $0.mapValues(\.total) }
    figures.listeners = counter.listeners.sorted { $0.key < $1.key }.map { name, count in
      ListenerFigures(
        name: name, connections: count.live, accepted: count.total, requests: count.total, refused: 0, splicedBytes: 0,
        traffic: TrafficFigures(), endings: [:])
    }
  }

  /// The core drains only the servers that are listed by a member's first address.
  private func hasUndrainedFlows(on node: NodeName) -> Bool {
    tables.values.contains { table in
      table.servers.values.contains { $0.path == .member(node) && !$0.isDraining && flows[$0.pool]?[$0.name] != nil }
    }
  }

  func addBlockers(to report: inout NodeReport) {
    guard report.draining.contains(report.node), hasUnsentPins || hasUndrainedFlows(on: report.node) else { return }
    let cause = hasUnsentPins ? "are still being copied to the other voters" : "still use a server on \(report.node)"
    let blockers = vips.map { ($0, "direct flows \(cause)") }
    report.vipsRouted = (report.vipsRouted ?? [:]).merging(blockers) { first, _ in first }
  }

  func contribute(to sources: inout APISources) {
    for (index, pool) in (sources.view.balancer?.pools ?? []).enumerated() {
      guard let totals = figures.totals[pool.name] else { continue }
      for (place, server) in pool.servers.enumerated() {
        sources.view.balancer?.pools[index].servers[place].connections += flows[pool.name]?[server.name] ?? 0
        sources.view.balancer?.pools[index].servers[place].requests &+= totals[server.name] ?? 0
      }
    }
    sources.view.balancer?.listeners += figures.listeners.map {
      ListenerStatus(
        name: $0.name, connections: $0.connections, accepted: $0.accepted, requests: $0.requests, refused: 0)
    }
    sources.conditions += conditions(node: sources.node.text, sources.view)
    let node = sources.node.text
    let full = pins.filter { $0.count * 100 >= $0.capacity * Self.fullPercent }.map {
      "\(node) is at its limit of \($0.capacity) direct \($0.name.uppercased()) flows: idle ones may move when servers change"
    }
    sources.warn(.directPinsFull, .node(node), full)
  }

  /// The other members show these too.
  func conditions(node: String, _ view: NodeView) -> [Condition] {
    var all: [Condition] = []
    for (vip, cause) in failures.sorted(by: <) {
      let isHeld = view.elector?.vips.first { $0.name == vip }?.role == .holder
      all.append(
        Condition(
          as: isHeld ? .critical : .degraded, .directFailing, .vip(vip),
          "\(node) cannot serve the direct listeners of VIP \(vip): \(cause)", remedy: "run afloat doctor on \(node)",
          nodes: [node]))
    }
    if let lagging {
      let risk =
        lagging == .urgent ? "a failover would break some" : "idle ones may break if servers change after a failover"
      all.append(
        Condition(
          as: lagging == .urgent ? .degraded : .warning, .directPinsLagging, .node(node),
          "\(node) cannot copy its direct flows to the other voters fast enough: \(risk)",
          remedy: "use session: none for UDP without state, or spread the listeners over more VIPs", nodes: [node]))
    }
    for pool in Set(tables.keys.map(\.pool)).sorted() { all += conditions(of: pool, node: node) }
    for (pool, servers) in silent.sorted(by: { $0.key < $1.key }) {
      let names = servers.map { "\(pool)/\($0)" }.sorted().shortList
      all.append(
        Condition(
          .directServerSilent, .pool(pool),
          "\(node) passes new connections to \(names), but none gets established: the VIP may be missing there",
          remedy: "run the commands from afloat direct setup on the server, and check that it listens at the VIP",
          nodes: [node]))
    }
    return all + observed
  }

  /// The core reports a pool without healthy servers.
  private func conditions(of pool: String, node: String) -> [Condition] {
    let own = tables.filter { $0.key.pool == pool }.values
    let isOut = own.contains { $0.weights.isEmpty }
    let causes = Dictionary(grouping: own.flatMap(\.obstacles), by: \.value).map { obstacle, servers in
      (names: Set(servers.map(\.key)).sorted().shortList, text: Self.text(of: obstacle))
    }
    return causes.sorted { $0.text < $1.text }.map {
      Condition(
        as: isOut ? .critical : .degraded, .directServerUnusable, .pool(pool),
        "\(node) cannot pass packets to \($0.names): \($0.text.cause)", remedy: $0.text.remedy, nodes: [node])
    }
  }

  private static func text(of obstacle: DirectTable.Obstacle) -> (cause: String, remedy: String) {
    switch obstacle {
    case .offLink:
      ("the address is not on a directly connected network", "use an address on the VIP's link, or mode: tcp")
    case .needsIPv6: ("an IPv6 bind needs a server's IPv6 address", "list the servers by their IPv6 addresses")
    case .unlistedMember: ("the address belongs to a voter", "list the server by its first address in cluster.members")
    case .unreachableMember:
      ("the member does not respond in the tunnel", "start its agent, and open UDP port 7079 between the members")
    case .udpInIPv6:
      ("the members' tunnel loses large UDP datagrams over IPv6", "list IPv4 addresses first in cluster.members")
    case .tooMany: ("a direct pool uses at most \(DirectListener.maximumServersPerPool) servers", "split the pool")
    }
  }

  func add(to metrics: inout MetricsText) {
    let all = servers.sorted { $0.key < $1.key }.flatMap { pool, servers in servers.map { (pool, $0.name) } }
    metrics.each(
      "direct_flows", .gauge, "The server's live direct flows in the whole cluster.", all,
      { [("pool", $0.0), ("server", $0.1)] }, { flows[$0.0]?[$0.1] ?? 0 })
    metrics.each(
      "direct_pins", .gauge, "Pins that were used in the last ten minutes.", pins, { [("protocol", $0.name)] },
      { $0.count })
    metrics.one(
      "direct_balanced_total", .counter, "Flows for which this node has chosen a server.", [],
      "\(counters[.flows] ?? 0)")
    let drops: [(String, DirectMaps.Counter)] = [
      ("no_server", .noServer), ("unreachable_member", .unreachable), ("early_fragment", .earlyFragments),
    ]
    metrics.each(
      "direct_dropped_total", .counter, "Packets that reached no server, by cause.", drops, { [("cause", $0.0)] },
      { counters[$0.1] ?? 0 })
  }
}
