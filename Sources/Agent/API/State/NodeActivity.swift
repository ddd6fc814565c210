// The answer of GET /v1/activity. Only a VIP's holder sees its traffic and the times of its takeover, so every member is asked.

package import APIModel
package import Control

package struct ClusterActivity: Encodable, Sendable {
  /// By the clock of the node that answers.
  package var time: APITime
  package var nodes: [NodeActivity]
  /// Members that gave no answer.
  package var missing: [String]

  package init(time: APITime, nodes: [NodeActivity], missing: [String]) {
    self.time = time
    self.nodes = nodes
    self.missing = missing
  }
}

package struct NodeActivity: Codable, Equatable, Sendable {
  /// Older transitions are left out.
  package static let maximumEventCount = 20
  /// Longer causes are cut.
  static let maximumCauseByteCount = 1_000
  /// Further pools and servers are left out, and `complete` says so.
  package static let maximumPoolCount = 256
  package static let maximumServerCount = 2_000
  /// The kinds of events that only the acting node records begin like this.
  private static let transitions = [
    "vip_gained", "vip_lost", "vip_address_failed", "handover_", "service_", "process_ended", "process_failed",
    "agent_started", "reload",
  ]

  /// The counters of a pool or a server since the balancer's start.
  package struct Counts: Codable, Equatable, Sendable {
    /// `POOL` or `POOL/SERVER`.
    package var name: String
    package var requests: UInt64
    /// Answers with a status of 500 or more.
    package var errors: UInt64
    package var connections: Int
    /// Only pools have buckets.
    package var firstByte: LatencyFigures

    init(_ name: String, _ servers: [ServerFigures], _ traffic: TrafficFigures) {
      self.name = name
      requests = servers.reduce(0) { $0 &+ $1.requests }
      errors = traffic.responses.last ?? 0
      connections = servers.reduce(0) { $0 + $1.connections }
      firstByte = traffic.firstByte
    }

    enum CodingKeys: String, CodingKey {
      case name, requests, errors, connections
      case firstByte = "first_byte"
    }
  }

  package var node: String
  /// By that node's monotonic clock; null while its balancer gives no figures.
  @OrNull package var takenMilliseconds: Int64? = nil
  package var complete: Bool
  package var events: [APIEvent]
  /// Both omit entries that have had no request.
  package var pools: [Counts] = []
  package var servers: [Counts] = []
  /// `POOL/SERVER` of the servers that are neither up nor a backup there. Absent without any.
  package var notUp: [String]?

  package init(node: String, events: [APIEvent], figures: BalancerFigures?) {
    self.node = node
    complete = figures != nil
    let newest = events.filter { event in Self.transitions.contains { event.kind.utf8.starts(with: $0.utf8) } }
    self.events = newest.suffix(Self.maximumEventCount).map { event in
      var event = event
      event.cause = String(decoding: event.cause.utf8.prefix(Self.maximumCauseByteCount), as: UTF8.self)
      return event
    }
    takenMilliseconds = figures.map { $0.taken / 1_000_000 }
    for pool in figures?.pools ?? [] {
      add(notUp: pool.servers.filter { $0.state != .up && $0.state != .backup }.map { "\(pool.name)/\($0.name)" })
      let used = pool.servers.filter { $0.requests > 0 || $0.connections > 0 }
      if !used.isEmpty { pools.append(Counts(pool.name, used, pool.traffic)) }
      for server in used {
        var counts = Counts("\(pool.name)/\(server.name)", [server], server.traffic)
        counts.firstByte.buckets = []
        servers.append(counts)
      }
    }
    limit()
  }

  /// Pieces that each fit into a frame of the agents' channel. `append` joins them again.
  package var parts: [NodeActivity] {
    func part(events: [APIEvent] = [], pools: ArraySlice<Counts> = [], servers: ArraySlice<Counts> = []) -> Self {
      var part = self
      (part.events, part.pools, part.servers, part.notUp) = (events, Array(pools), Array(servers), nil)
      return part
    }
    func slices<Item>(of all: [Item], each count: Int) -> [ArraySlice<Item>] {
      stride(from: 0, to: all.count, by: count).map { all[$0...].prefix(count) }
    }
    var parts = [part(events: events)]
    parts += slices(of: pools, each: 10).map { part(pools: $0) }
    parts += slices(of: servers, each: 100).map { part(servers: $0) }
    for names in slices(of: notUp ?? [], each: 100) {
      parts.append(part())
      parts[parts.count - 1].notUp = Array(names)
    }
    return parts
  }

  package mutating func append(_ part: NodeActivity) {
    pools += part.pools
    servers += part.servers
    add(notUp: part.notUp ?? [])
    limit()
  }

  /// Names beyond `maximumServerCount` are left out.
  private mutating func add(notUp names: [String]) {
    if !names.isEmpty { notUp = Array(((notUp ?? []) + names).prefix(Self.maximumServerCount)) }
  }

  private mutating func limit() {
    guard pools.count > Self.maximumPoolCount || servers.count > Self.maximumServerCount else { return }
    complete = false
    pools = Array(pools.prefix(Self.maximumPoolCount))
    servers = Array(servers.prefix(Self.maximumServerCount))
  }

  enum CodingKeys: String, CodingKey {
    case node, complete, events, pools, servers
    case takenMilliseconds = "taken_ms"
    case notUp = "not_up"
  }
}
