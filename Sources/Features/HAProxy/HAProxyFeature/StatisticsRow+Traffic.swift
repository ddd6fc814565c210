// The columns of frontends, backends and servers that describe their traffic.

internal import Control
internal import Primitives
internal import RuntimeAPI

extension StatisticsRow {
  mutating func fillFrontend(_ listeners: [ListenerFigures], _ counts: ProxyFigures.Frontend, mode: ProxyMode) {
    (self["status"], self["mode"]) = ("OPEN", mode.rawValue)
    let requests: ProxyFigures.Rate = mode == .http ? counts.requestRate : ProxyFigures.Rate()
    add([
      "smax": counts.highestConnections, "dreq": counts.denied, "ereq": counts.invalid, "dresp": 0, "rate_lim": 0,
      "rate": counts.connectionRate.current, "rate_max": counts.connectionRate.highest,
      "conn_rate": counts.connectionRate.current, "conn_rate_max": counts.connectionRate.highest,
      "req_rate": requests.current, "req_rate_max": requests.highest,
      // The listeners count only valid requests.
      "req_tot": mode == .http ? counts.invalid : 0,
    ])
    for listener in listeners {
      let compression: CompressionFigures = listener.compression ?? CompressionFigures()
      add([
        "scur": UInt64(clamping: listener.connections), "stot": listener.accepted, "conn_tot": listener.accepted,
        "req_tot": mode == .http ? listener.requests : 0, "bin": listener.traffic.bytesIn,
        "bout": listener.traffic.bytesOut, "comp_in": compression.bytes["in"] ?? 0,
        "comp_out": compression.bytes["out"] ?? 0, "comp_rsp": compression.responses.values.reduce(0, &+),
      ])
      if mode == .http { addResponses([0] + listener.traffic.responses) }
    }
  }

  /// `pool` is the backend's first, and nil for a backend without servers.
  mutating func fillBackend(
    _ servers: [Proxies.Server], _ counts: ProxyFigures.Upstream, pool: PoolConfiguration?, mode: ProxyMode
  ) {
    let usable: [Proxies.Server] = servers.filter(\.takesClients)
    let active: [Proxies.Server] = usable.filter { !$0.isBackup }
    // The backups of one pool serve together.
    let serving: [Proxies.Server] = active.isEmpty ? usable.filter { $0.pool.name == usable[0].pool.name } : active
    let weight: UInt64 = UInt64(serving.reduce(0) { $0 + $1.figures.weight })
    self["status"] = usable.isEmpty && pool != nil ? "DOWN" : "UP"
    self["algo"] = pool?.algorithm ?? "roundrobin"
    if case .cookie(let name, _, _, _)? = pool?.affinity { self["cookie"] = name }
    add([
      "act": UInt64(active.count), "bck": UInt64(usable.count - active.count), "weight": weight, "uweight": weight,
      "scur": UInt64(clamping: servers.reduce(0) { $0 + $1.figures.connections }),
    ])
    fillUpstream(counts, mode: mode)
    // A request that finds no server does not count here.
    self["lastsess"] = "\(servers.compactMap(\.counts.secondsSinceSession).min() ?? -1)"
  }

  mutating func fillServer(_ server: Proxies.Server, effectiveWeight: Int, mode: ProxyMode) {
    add([
      "act": server.isBackup ? 0 : 1, "bck": server.isBackup ? 1 : 0, "weight": UInt64(effectiveWeight),
      "uweight": UInt64(server.figures.weight),
      "srv_iweight": UInt64(server.initialWeight), "scur": UInt64(clamping: server.figures.connections),
    ])
    if let limit: Int = server.configured?.maximumConnections { add(limit, to: "slim") }
    if let endpoint: Endpoint = server.check?.endpoint {
      (self["addr"], self["srv_addr"]) = (endpoint.description, endpoint.address.description)
      add(endpoint.port, to: "srv_port")
    }
    if let name: String = server.configured?.hostName ?? server.pool.discovery?.name { self["srv_fqdn"] = name }
    if server.configured?.tls ?? server.pool.discovery?.tls != nil { add(1, to: "srv_use_ssl") }
    fillUpstream(server.counts, mode: mode)
    self["lastsess"] = "\(server.counts.secondsSinceSession ?? -1)"
    fillState(of: server)
  }

  private mutating func fillUpstream(_ counts: ProxyFigures.Upstream, mode: ProxyMode) {
    self["mode"] = mode.rawValue
    add([
      "qcur": counts.waiting, "qmax": counts.highestWaiting, "smax": counts.highestConnections, "stot": counts.sessions,
      "bin": counts.bytesIn, "bout": counts.bytesOut, "dresp": 0, "econ": counts.connectErrors,
      "eresp": counts.responseErrors, "wretr": counts.retries, "wredis": counts.redispatches, "lbtot": counts.balanced,
      "rate": counts.rate.current, "rate_max": counts.rate.highest, "cli_abrt": counts.clientAborts,
      "srv_abrt": counts.serverAborts,
    ])
    for (index, column) in ["qtime", "ctime", "rtime", "ttime"].enumerated() {
      let time: ProxyFigures.Time? = index < counts.times.count ? counts.times[index] : nil
      add(time?.average ?? 0, to: column)
      add(time?.highest ?? 0, to: column + "_max")
    }
    guard mode == .http else { return }
    addResponses(counts.responses)
    add(counts.responses.reduce(0, &+), to: "req_tot")
  }

  /// By the first digit of the status; 0 stands for no response.
  private mutating func addResponses(_ counts: [UInt64]) {
    for digit in 0...5 {
      add(digit < counts.count ? counts[digit] : 0, to: digit == 0 ? "hrsp_other" : "hrsp_\(digit)xx")
    }
  }
}

extension PoolConfiguration {
  /// HAProxy's word for the choice of a server.
  fileprivate var algorithm: String {
    switch balance {
    case _ where affinity == .source: "source"
    case .roundRobin: "roundrobin"
    case .leastConnections: "leastconn"
    case .randomTwo: "random"
    case .first, .one: "first"
    case .hash(.source): "source"
    case .hash(.uri): "uri"
    case .hash(.header): "hdr"
    case .hash(.cookie): "hash"
    }
  }
}
