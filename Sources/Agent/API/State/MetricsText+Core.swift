// GET /metrics: everything that has a number, in the text format of Prometheus (version 0.0.4). Names and labels are a contract:
// they may be added, not changed. Times are in seconds, sizes in bytes; histograms have a bound per doubling.

internal import APIModel
package import AgentKit
package import Control
internal import Primitives

extension MetricsText {
  static let contentType = "text/plain; version=0.0.4; charset=utf-8"
  /// Bounds of histograms: those of every eighth latency bucket, from 128 µs to 67 s.
  private static let bounds = (2...21).map { $0 * 8 }

  package init(_ sources: APISources, _ figures: BalancerFigures?) {
    self.init()
    node(sources)
    cluster(sources)
    guard let figures else { return }
    listeners(figures)
    routes(figures)
    pools(figures)
    servers(figures, sources.view.balancer?.pools ?? [])
    accessLog(figures.accessLog)
    one(
      "illegal_events_total", .counter, "Connections that the balancer reset after an internal error.", [],
      "\(figures.illegalEvents ?? 0)")
  }

  // MARK: Samples

  private static func seconds(microseconds: UInt64) -> String { "\(Double(microseconds) / 1e6)" }

  private mutating func histogram<Item>(
    _ name: String, _ help: String, _ items: [Item], _ labels: (Item) -> [(String, String)],
    _ figures: (Item) -> LatencyFigures
  ) {
    if items.isEmpty { return }
    family(name, .histogram, help)
    for item in items {
      let (labels, figures) = (labels(item), figures(item))
      let counts = figures.counts
      var sum: UInt64 = 0
      var next = 0
      for bound in Self.bounds {
        while next < bound {
          sum += counts[next]
          next += 1
        }
        let le = Self.seconds(microseconds: LatencyBuckets.start(bound))
        sample("\(name)_bucket", labels + [("le", le)], "\(sum)")
      }
      sample("\(name)_bucket", labels + [("le", "+Inf")], "\(figures.count)")
      sample("\(name)_sum", labels, Self.seconds(microseconds: figures.sumMicroseconds))
      sample("\(name)_count", labels, "\(figures.count)")
    }
  }

  private mutating func responses<Item>(
    _ name: String, _ help: String, _ items: [Item], _ labels: (Item) -> [(String, String)],
    _ counts: (Item) -> [UInt64]
  ) {
    if items.isEmpty { return }
    family(name, .counter, help)
    for item in items {
      for (digit, count) in counts(item).enumerated() {
        sample(name, labels(item) + [("class", "\(digit + 1)xx")], "\(count)")
      }
    }
  }

  private mutating func bytes<Item>(
    _ name: String, _ help: String, _ items: [Item], _ labels: (Item) -> [(String, String)],
    _ traffic: (Item) -> TrafficFigures
  ) {
    if items.isEmpty { return }
    family(name, .counter, help)
    for item in items {
      sample(name, labels(item) + [("direction", "in")], "\(traffic(item).bytesIn)")
      sample(name, labels(item) + [("direction", "out")], "\(traffic(item).bytesOut)")
    }
  }

  // MARK: Node and cluster

  private mutating func node(_ sources: APISources) {
    let status = sources.status
    one(
      "build_info", .gauge, "Version and node name as labels; always 1.",
      [("version", sources.shown.version), ("node", sources.node.text)],
      "1")
    one(
      "start_time_seconds", .gauge, "When the agent was started.", [],
      "\(Double((sources.shown.started ?? sources.now).unixNanoseconds / 1_000_000) / 1_000)")
    family("verdict", .gauge, "1 for the current verdict of `afloat status`, 0 for the other verdicts.")
    for verdict in [APIVerdict.ok, .degraded, .noQuorum, .critical] {
      sample("verdict", [("verdict", verdict.rawValue)], status.verdict == verdict ? "1" : "0")
    }
    let counts = Dictionary(grouping: status.conditions) {
      [$0.code.rawValue, $0.severity.rawValue, $0.subject.rawValue]
    }
    each(
      "condition", .gauge, "Conditions in `afloat status`.", counts.sorted { $0.key.lexicographicallyPrecedes($1.key) },
      { Array(zip(["code", "severity", "subject"], $0.key)) }, { $0.value.count })
    one("warnings", .gauge, "Warnings in `afloat status`.", [], "\(status.warnings.count)")
    each(
      "process_up", .gauge, "Whether the Afloat process is up and ready.", status.processes,
      { [("process", $0.name)] }, { $0.state == "running" ? 1 : 0 })
    each(
      "process_restarts_total", .counter, "Restarts of a process since the agent was started.", status.processes,
      { [("process", $0.name)] }, { $0.restarts })
    each(
      "drain_active", .gauge, "Nodes that are being drained, or are drained.", status.drains,
      { [("node", $0.node), ("phase", $0.phase.rawValue)] }, { _ in 1 })
  }

  private mutating func cluster(_ sources: APISources) {
    let members = sources.members
    each(
      "member_alive", .gauge, "Whether this node considers the member alive.", members, { [("member", $0.name)] },
      { [.dead, .starting].contains($0.state) ? 0 : 1 })
    let measured = members.filter { !$0.isSelf }
    func seconds(_ milliseconds: Double?) -> String? { milliseconds.map { "\($0 / 1_000)" } }
    func perMember(_ name: String, _ help: String, _ value: (APIMember) -> String?) {
      let known = measured.compactMap { member in value(member).map { (member.name, $0) } }
      each(name, .gauge, help, known, { [("member", $0.0)] }, { $0.1 })
    }
    perMember("member_round_trip_seconds", "Round trip of heartbeats.") { seconds($0.rttMilliseconds) }
    perMember("member_loss_in_ratio", "Share of the member's heartbeats that this node misses.") {
      $0.lossIn.map { "\($0)" }
    }
    perMember("member_loss_out_ratio", "Share of our heartbeats that the member misses.") { $0.lossOut.map { "\($0)" } }
    perMember("member_detection_seconds", "Time without heartbeats after which the member counts as dead.") {
      seconds($0.detectionMilliseconds)
    }
    let paths = measured.flatMap { member in member.paths.map { (member: member.name, path: $0) } }
    each(
      "member_heard", .gauge, "Whether the member's heartbeats arrive on the interface.", paths,
      { [("member", $0.member), ("interface", $0.path.interface)] }, { $0.path.heard == true ? 1 : 0 })
    if let own = members.first(where: \.isSelf), let stall = seconds(own.worstStallMilliseconds) {
      one("elector_worst_stall_seconds", .gauge, "Longest stall of the elector.", [], stall)
    }
    let vips = sources.vips
    each(
      "vip_held", .gauge, "Whether the virtual IP has a holder, as far as this node knows.", vips,
      { [("vip", $0.name)] }, { $0.holder == nil ? 0 : 1 })
    each(
      "vip_held_here", .gauge, "Whether this node holds the virtual IP.", vips, { [("vip", $0.name)] },
      { $0.holder == sources.node.text ? 1 : 0 })
    each(
      "vip_eligible_here", .gauge, "Whether this node is eligible for the virtual IP.", vips, { [("vip", $0.name)] },
      { $0.ineligible == nil ? 1 : 0 })
    each(
      "vip_failovers_total", .counter, "Times that this node took the virtual IP from a holder that had failed.",
      sources.view.elector?.vips ?? [], { [("vip", $0.name)] }, { Double($0.failovers) })
    let since = vips.compactMap { vip in vip.since.map { (vip.name, $0) } }
    each(
      "vip_since_seconds", .gauge, "When the holder of the virtual IP last changed.", since, { [("vip", $0.0)] },
      { Double($0.1.unixNanoseconds / 1_000_000) / 1_000 })
  }

  // MARK: Balancer

  private mutating func listeners(_ figures: BalancerFigures) {
    let all = figures.listeners
    let labels = { (listener: ListenerFigures) in [("listener", listener.name)] }
    each("listener_connections", .gauge, "Open connections of clients.", all, labels) { $0.connections }
    each("listener_accepted_total", .counter, "Connections that were accepted.", all, labels) { $0.accepted }
    each("listener_requests_total", .counter, "Requests, or connections in TCP mode.", all, labels) { $0.requests }
    each("listener_refused_total", .counter, "Requests and connections that were refused.", all, labels) { $0.refused }
    responses("listener_responses_total", "Responses by status class.", all, labels) { $0.traffic.responses }
    bytes("listener_bytes_total", "Bytes from and to clients.", all, labels) { $0.traffic }
    each("listener_spliced_bytes_total", .counter, "Bytes forwarded with splice(2), in and out.", all, labels) {
      $0.splicedBytes
    }
    family("listener_endings_total", .counter, "Requests that did not end with a server's complete response, by cause.")
    for listener in all {
      for (cause, count) in listener.endings.sorted(by: { $0.key < $1.key }) {
        sample("listener_endings_total", labels(listener) + [("cause", cause)], "\(count)")
      }
    }
    func counts(_ name: String, _ help: String, by label: String, _ values: (ListenerFigures) -> [String: UInt64]?) {
      family(name, .counter, help)
      for listener in all {
        for (key, count) in (values(listener) ?? [:]).sorted(by: { $0.key < $1.key }) {
          sample(name, labels(listener) + [(label, key)], "\(count)")
        }
      }
    }
    counts("listener_tls_handshakes_total", "Completed TLS handshakes, full or resumed.", by: "kind", \.handshakes)
    counts("listener_auth_total", "Requests that needed authentication, by result.", by: "result", \.auth)
    counts(
      "listener_compressed_total", "Responses that the balancer compressed.", by: "coding", \.compression?.responses)
    counts(
      "listener_compression_skipped_total", "Responses left uncompressed at a limit.", by: "limit",
      \.compression?.skipped)
    counts(
      "listener_compression_bytes_total", "Bytes before and after compression.", by: "direction", \.compression?.bytes)
    each(
      "listener_unknown_clients_total", .counter, "Requests of trusted proxies that named no valid client.",
      all.filter { $0.unknownClients != nil }, labels
    ) { $0.unknownClients ?? 0 }
    histogram("listener_first_byte_seconds", "Time from the request to the first response byte.", all, labels) {
      $0.traffic.firstByte
    }
    histogram("listener_duration_seconds", "Total time of a request or TCP connection.", all, labels) {
      $0.traffic.total
    }
  }

  private mutating func routes(_ figures: BalancerFigures) {
    let labels = { (route: RouteFigures) in [("listener", route.listener), ("route", route.name)] }
    each("route_requests_total", .counter, "Finished requests that matched the route.", figures.routes, labels) {
      $0.requests
    }
    each("route_denied_total", .counter, "Requests over the route's rate limit.", figures.routes, labels) { $0.denied }
    responses("route_responses_total", "Responses by status class.", figures.routes, labels) { $0.responses }
  }

  private mutating func pools(_ figures: BalancerFigures) {
    let all = figures.pools
    let labels = { (pool: PoolFigures) in [("pool", pool.name)] }
    each("pool_waiting", .gauge, "Clients waiting for a server.", all, labels) { $0.waiting }
    each("pool_queued_total", .counter, "Clients that had to wait for a server.", all, labels) { $0.queued }
    each("pool_queue_full_total", .counter, "Clients rejected because the queue was full.", all, labels) {
      $0.queueFull
    }
    each("pool_queue_late_total", .counter, "Clients rejected because they waited too long.", all, labels) {
      $0.queueLate
    }
    each("pool_retries_total", .counter, "Requests sent again after a server failed them.", all, labels) { $0.retries }
    each("pool_outlier_ejections_total", .counter, "Ejections of the pool or its servers for 5xx.", all, labels) {
      $0.outlierEjections ?? 0
    }
    responses("pool_responses_total", "Responses of servers by status class.", all, labels) { $0.traffic.responses }
    bytes("pool_bytes_total", "Bytes from clients to servers and back.", all, labels) { $0.traffic }
    histogram("pool_first_byte_seconds", "Time from the request to the first response byte.", all, labels) {
      $0.traffic.firstByte
    }
    histogram("pool_duration_seconds", "Total time of a request or TCP connection.", all, labels) {
      $0.traffic.total
    }
  }

  private mutating func servers(_ figures: BalancerFigures, _ pools: [PoolStatus]) {
    let replicas: Set<[String]> = Set(
      pools.flatMap { pool in
        pool.servers.filter { $0.state == .down && $0.exclusion == .replica }.map { [pool.name, $0.name] }
      })
    let all = figures.pools.flatMap { pool in pool.servers.map { (pool: pool.name, server: $0) } }
    typealias Item = (pool: String, server: ServerFigures)
    let labels = { (item: Item) in [("pool", item.pool), ("server", item.server.name)] }
    each("server_up", .gauge, "Whether the server takes new clients.", all, labels) {
      $0.server.state.takesNewClients(weight: $0.server.weight) ? 1 : 0
    }
    each(
      "server_state", .gauge, "The server's state, in the `state` label; always 1.", all,
      {
        labels($0) + [("state", replicas.contains([$0.pool, $0.server.name]) ? "replica" : $0.server.state.rawValue)]
      },
      { _ in 1 })
    each("server_weight", .gauge, "The server's effective weight.", all, labels) { $0.server.weight }
    each("server_connections", .gauge, "Requests in flight and open tunnels.", all, labels) { $0.server.connections }
    each("server_requests_total", .counter, "Requests and connections sent to the server.", all, labels) {
      $0.server.requests
    }
    each("server_failures_total", .counter, "Requests and connections that failed on the server.", all, labels) {
      $0.server.failures
    }
    responses("server_responses_total", "Responses by status class.", all, labels) { $0.server.traffic.responses }
    bytes("server_bytes_total", "Bytes from clients to the server and back.", all, labels) { $0.server.traffic }
    histogram("server_first_byte_seconds", "Time from the request to the first response byte.", all, labels) {
      $0.server.traffic.firstByte
    }
    histogram("server_duration_seconds", "Total time of a request or TCP connection.", all, labels) {
      $0.server.traffic.total
    }
  }

  private mutating func accessLog(_ figures: AccessLogFigures) {
    one("access_log_lines_total", .counter, "Lines of the access log that were written.", [], "\(figures.written)")
    one("access_log_dropped_total", .counter, "Lines of the access log that were lost.", [], "\(figures.dropped)")
  }
}
