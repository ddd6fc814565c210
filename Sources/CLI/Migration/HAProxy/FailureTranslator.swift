// A backend's behaviour towards servers that are slow, full or away: time-outs, the queue and retries. HAProxy's defaults differ
// from Afloat's in most of these, so the values are written out.

struct FailureTranslator {
  /// Without `timeout connect`, the kernel gives up after about this long.
  private static var kernelConnect: YAML { "2m" }

  let backend: Section
  let servers: [Server]

  func keys() -> Mapping {
    let connect = backend.timeout("connect")
    var pool = Mapping()
    pool["timeouts"] = .of([
      "connect": connect ?? Self.kernelConnect, "response": backend.isHTTP ? backend.timeout("server") ?? "24h" : nil,
    ])
    let wait = backend.timeout("queue", hours: 1)
    if servers.contains(where: { $0.options["maxconn"] ?? "0" != "0" }) {
      let usual = YAML.word(min(connect?.milliseconds ?? .max, 3_600_000).asDuration)
      pool["queue"] = .of(["size": "100000", "timeout": wait ?? usual])
    }
    noteServerQueues()
    pool["retry"] = retry(pause: min(connect?.milliseconds ?? 1000, 1000))
    pool["when_unreachable"] = backend.isHTTP ? "error 503" : nil
    pool["slow_start"] = servers.shared("slowstart") { $0.duration("slowstart") }
    let resetsByDefault: Bool = !backend.isHTTP && servers.count > 1 && servers.contains { $0.options.has("backup") }
    let onDown: YAML? = servers.shared("on-marked-down") { $0.has("on-marked-down") ? "reset" : nil }
    let onFailback: YAML? = onFailback()
    pool["on_down"] = onDown ?? (resetsByDefault && onFailback != nil ? "finish" : nil)
    pool["on_failback"] = onFailback ?? (resetsByDefault ? "finish" : nil)
    if resetsByDefault, onDown != nil, onFailback != nil {
      servers.flatMap { $0.options.all("on-marked-down") }.first?.line.note(
        .changed, "on-marked-down: a drain that hands the clients to a backup now ends the server's sessions too.")
    }
    for server in servers where backend.isHTTP {
      server.options.all("on-marked-down").last?.line
        .note(
          .changed,
          "on-marked-down: when the server goes down, Afloat resets only upgraded connections "
            + "(such as WebSockets) and gRPC calls. Other requests may finish.")
    }
    let observing = servers.compactMap { $0.options.all("observe").last?.line }
    for line in observing {
      line.note(
        .changed,
        "`observe` becomes a passive check: Afloat ejects any server of this pool for 30 s after five "
          + "failures in a row. To change these values, set `passive:` in the pool.")
    }
    pool["passive"] = observing.isEmpty ? "none" : .of(["require_proof": "no"])
    return pool
  }

  /// `balance: one` resets a former writer's connections, and retries until the queue's time is over.
  func keysOfOneWriter() -> Mapping {
    for server in servers {
      _ = server.options.has("on-marked-down")
      for name in ["slowstart", "observe", "on-marked-up", "maxqueue"] {
        server.options.all(name).last?.line.note(.changed, "\(name): this option is ignored with `balance: one`.")
      }
    }
    for line in [
      backend.take("retries"), backend.take("option", "redispatch"),
      backend.take("option", "allbackups"),
    ] {
      line?.note(.needless, "With `balance: one`, clients wait for the writer until `queue.timeout`.")
    }
    return Mapping([
      "timeouts": .of(["connect": backend.timeout("connect")]),
      "queue": .of(["timeout": backend.timeout("queue", hours: 1)]),
    ])
  }

  /// HAProxy ignores `on-marked-up` on a backup.
  private func onFailback() -> YAML? {
    let asking: [Server] = servers.filter { $0.options.has("on-marked-up") }
    guard asking.contains(where: { !$0.options.has("backup") }) else { return nil }
    for server in asking where backend.isSticky {
      server.line.note(
        .changed, "on-marked-up: sticky clients of a backup server now also move when a regular server returns.")
    }
    return servers.filter { !$0.options.has("backup") }
      .shared("on-marked-up") { $0.has("on-marked-up") ? "reset" : nil }
  }

  /// `maxqueue` refuses nobody, so it is not `queue.size`. It sends clients that are bound to a full server to another one.
  private func noteServerQueues() {
    let algorithm = backend.all("balance").last?[1] ?? ""
    let isFree = !backend.isSticky && (algorithm.isEmpty || algorithm.isOne(of: "roundrobin static-rr first leastconn"))
    for server in servers {
      guard let option = server.options.all("maxqueue").last, option.value != "0" else { continue }
      if server.options["maxconn"] ?? "0" == "0" || isFree && algorithm != "leastconn" {
        option.line.note(
          .needless, "maxqueue: no client waits for one particular server here, so it had no effect in HAProxy either.")
      } else {
        option.line.note(
          isFree ? .changed : .incomplete,
          "maxqueue: Afloat has one queue per pool, and no limit per server. Limit the wait with the pool's `queue`.")
      }
    }
  }

  private func retry(pause: Int) -> YAML? {
    let written = backend.take("retries").flatMap { $0.number($0[1], 0...7, beyond: .incomplete) }?.integer
    let line = backend.take("retry-on").flatMap { backend.isHTTP ? $0 : nil }
    let all = "conn-failure empty-response response-timeout 500 502 503 504".fields
    let causes = line?.words.flatMap { $0 == "all-retryable-errors" ? all : [$0] } ?? ["conn-failure"]
    let attempts = causes.contains("none") ? 0 : written ?? 3
    let staying = attemptsOnTheSameServer(of: attempts)
    guard attempts > 0 else { return .of(["attempts": "0"]) }
    line?.note(
      causes.contains { $0.isOne(of: "401 403 404 421 429") } ? .incomplete : .changed,
      "`retry-on` becomes the pool's `retry`. Unlike HAProxy, Afloat resends only idempotent requests, "
        + "and sends them to another server. The pool's `retry.budget` limits the share of retries. "
        + "Only statuses of 500 and above can cause a retry."
    )
    // HAProxy lets the client repeat a request that met a closed idle connection, and Afloat does so itself.
    let names = [("conn-failure", "connect"), ("empty-response", "lost_connection"), ("response-timeout", "timeout")]
    let events = names.filter { causes.contains($0.0) }.map(\.1) + ["reused_connection"]
    let statuses = causes.compactMap { Int($0) }.filter { (500...599).contains($0) }.distinct
    return .of([
      "attempts": .number(attempts), "same_server": staying > 0 ? .number(staying) : nil,
      "pause": staying == 0 || pause < 1000 ? .word(pause.asDuration) : nil,
      "on": backend.isHTTP ? .list(events.map(YAML.word)) : nil,
      "status": statuses.isEmpty ? nil : .list(statuses.map(YAML.number)),
    ])
  }

  /// HAProxy leaves a server only with `option redispatch`, and takes no backup while checks pass.
  private func attemptsOnTheSameServer(of attempts: Int) -> Int {
    let backups = servers.filter { $0.options.has("backup") }
    guard let line = backend.take("option", "redispatch") ?? backend.last(of: "redispatch redisp"),
      line[2] != "0", servers.count - backups.count > 1
    else { return attempts }
    let algorithm = Sample(backend.all("balance").last?[1] ?? "").name
    let isHash = !algorithm.isEmpty && !algorithm.isOne(of: "roundrobin static-rr random leastconn first")
    // A hash over a map finds the same server again.
    if isHash, backend.all("hash-type").last?[1] != "consistent" { return attempts }
    for backup in backups {
      backup.line.note(
        .changed,
        "Unlike in HAProxy, a retry may reach this backup server before health checks have marked the "
          + "other servers down.")
    }
    if !isHash && !backend.isSticky { return 0 }
    if !isHash {
      line.note(
        .changed,
        "Afloat retries the same server before it tries another one. "
          + "HAProxy did that only for clients with a sticky session.")
    }
    let interval = Int(Int32(line[2]) ?? -1)
    return min(max(interval > 0 ? interval - 1 : attempts + interval, 0), attempts)
  }
}
