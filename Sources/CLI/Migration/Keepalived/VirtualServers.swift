// keepalived's virtual servers (IPVS) become listeners: in mode direct for direct routing and UDP, else in mode tcp.

import Primitives

struct VirtualServers {
  /// The top-level blocks of all files.
  let blocks: [Directive]
  let draft: Draft

  func translate() {
    var seen: [[String]: [String]] = [:]
    for block in blocks.all("virtual_server") {
      let transport = block.children.take("protocol")?[1].uppercased() ?? "TCP"
      guard transport.isOne(of: "TCP UDP") else {
        block.noteBlock(
          .incomplete,
          "Afloat balances only TCP and UDP, so this service stops when keepalived stops. "
            + "To keep the service, configure it in IPVS with ipvsadm."
        )
        continue
      }
      switch seen[block.words + [transport]] {
      case nil:
        seen[block.words + [transport]] = block.content
        add(block, isUDP: transport == "UDP")
      case block.content?:
        block.noteBlock(.needless, "This block is left out, because it duplicates an earlier virtual_server block.")
      default:
        block.noteBlock(
          .incomplete,
          "This block is left out, but it differs from the earlier one for its address, which now applies on all nodes. "
            + "If each node balanced only to itself, remove the listener, and let the VIP require the server's port.")
      }
    }
  }

  private func add(_ block: Directive, isUDP: Bool) {
    let lines = block.children
    let places =
      block[1] == "group"
      ? (blocks.take("virtual_server_group", block[2])?.children ?? []).map { ($0, 0) } : [(block, 1)]
    let binds = places.compactMap { line, start -> Bind? in
      guard let host = IPAddress(line[start])?.description, let port = line[start + 1].port else { return nil }
      return draft.claim(isUDP ? host + "/udp" : host, port...port, for: line.take())
        ? Bind(host: host, ports: port...port) : nil
    }
    if addDirect(block, binds, isUDP: isUDP) { return }
    guard let port = binds.first?.ports.lowerBound, let servers = servers(lines, port: port) else {
      return block.noteBlock(
        .incomplete,
        "This block is left out: it needs an IP address (not a range), a port and a real_server. Firewall marks have no equivalent."
      )
    }
    block.note(
      .open,
      "This virtual_server becomes a TCP proxy. Servers now see the node's address instead of the client's, "
        + "so their rules on source addresses stop working. "
        + "To pass on the client's address, set `proxy_protocol` on the pool's servers."
    )
    if let kind = lines.take("lb_kind") ?? lines.take("lvs_method"), kind[1] != "NAT" {
      kind.note(
        .changed,
        "Proxying replaces direct routing or tunnelling, so responses now pass through Afloat. "
          + "Servers must listen on their own addresses, and no longer need the VIP.")
    }
    var pool = Mapping(["servers": servers, "check": check(lines), "balance": balance(lines)], comment: block.origin)
    pool["affinity"] = affinity(lines)
    // keepalived removes its sorry server when a real one returns, which ends that server's connections.
    pool["on_failback"] = lines.all("sorry_server").isEmpty ? nil : "reset"
    let name = draft.pools.add("lvs-\(block[1])-\(block[2])", .map(pool))
    let listener = Mapping(
      ["bind": .list(binds.map(\.yaml)), "mode": "tcp", "pool": .text(name)], comment: block.origin)
    draft.listeners.add(name, .map(listener))
  }

  func affinity(_ lines: [Directive]) -> YAML? {
    guard let line = lines.take("persistence_timeout"), line[1] != "0" else { return nil }
    line.note(
      .changed,
      "`persistence_timeout` becomes `affinity: source`: "
        + "Afloat picks the server by a hash of the client's address. The timeout is ignored.")
    return "source"
  }

  func servers(_ lines: [Directive], port: Int, isDirect: Bool = false) -> YAML? {
    var servers = Mapping()
    var seen: Set<String> = []
    for line in lines.all("real_server") + lines.all("sorry_server") {
      let address = line[1].withPort(isDirect ? port : line[2].port ?? port)
      guard IPAddress(line[1])?.isHost == true, seen.insert(address).inserted else {
        line.noteBlock(
          .incomplete,
          "This server is left out: it needs a valid IP address and port that no other server of the pool uses.")
        continue
      }
      let weight = line.take().children.take("weight").flatMap { $0.number($0[1], 0...1000) } ?? "1"
      servers.add(
        line[1],
        .map(Mapping(["address": .text(address), "weight": weight, "backup": line[0] == "sorry_server" ? "yes" : nil])))
    }
    return servers.value
  }

  private func balance(_ lines: [Directive]) -> YAML? {
    guard let line = lines.take("lb_algo") ?? lines.take("lvs_sched") else { return "least_connections" }
    if line[1].isOne(of: "rr wrr") { return nil }
    if line[1].isOne(of: "sh mh") { return .of(["hash": "source"]) }
    if !line[1].isOne(of: "lc wlc sed") {
      line.note(.incomplete, "Afloat does not have this scheduler, so the pool uses `least_connections` instead.")
    }
    return "least_connections"
  }

  func check(_ lines: [Directive], isUDP: Bool = false) -> YAML {
    let common: [Directive] = lines.filter { $0[0] != "real_server" }
    let checks = lines.all("real_server").flatMap { server in
      server.children.filter { $0[0].hasSuffix("_CHECK") || $0[0].hasSuffix("_GET") }
        .map { (checker: $0, value: check($0.take(), outer: common + server.children, isUDP: isUDP)) }
    }
    let interval = lines.take("delay_loop")
    guard var check = checks.first?.value else { return "none" }
    for (checker, other) in checks where other != check {
      let testsSame = ["tcp", "udp", "http", "host", "expect", "tls", "port"].allSatisfy { other[$0] == check[$0] }
      checker.note(
        testsSame ? .changed : .incomplete,
        "This check is ignored: a pool has only one health check, "
          + "so the first check in this virtual_server applies to all servers.")
    }
    check["every"] = interval.flatMap { $0.duration($0[1]) }
    return .map(check)
  }

  /// The checker inherits settings from `outer`: the lines of its virtual_server, then those of its real_server.
  private func check(_ checker: Directive, outer: [Directive], isUDP: Bool) -> Mapping {
    let lines = outer + checker.children
    let host = lines.take("virtualhost")
    var check = Mapping(["tcp": "yes"])
    if checker[0].hasSuffix("_GET"), let url = lines.all("url").first?.take().children {
      let path = url.take("path")?[1] ?? "/"
      check = Mapping(["http": .text(path.hasPrefix("/") ? path : "/" + path)])
      check["host"] = (url.take("virtualhost") ?? host).map { .text($0[1]) }
      check["expect"] = .of([
        "status": .oneOrList(url.take("status_code")?.words(from: 1) ?? ["200-299"]),
        "body_regex": url.take("regex").map { .text($0[1]) },
      ])
      url.take("digest")?.note(
        .incomplete,
        "The health check no longer compares the body's digest. "
          + "To test for text in the body, set `check.expect.body_contains`.")
      for other in lines.all("url").dropFirst() {
        other.noteBlock(
          .incomplete,
          "This url is no longer checked: an HTTP check requests only one path. To test more, use `check: {script: PATH}`."
        )
      }
    } else if checker[0] == "SMTP_CHECK" {
      check["tcp"] = .of(["expect": .text("220")])
    } else if checker[0].isOne(of: "UDP_CHECK DNS_CHECK") || isUDP && checker[0] != "TCP_CHECK" {
      check = Mapping(["udp": DatagramCheck(checker: checker).yaml])
    } else if checker[0] != "TCP_CHECK" {
      checker.noteBlock(
        .incomplete,
        "The check now only opens a TCP connection. "
          + "For a custom check, use `check: {script: PATH}`; the script gets each server's address and port.")
    }
    if checker[0] == "SSL_GET" { check["tls"] = .of(["verify": "no"]) }
    check["port"] = lines.take("connect_port").flatMap { $0.number($0[1], 1...65_535) }
    if let udp = check["udp"]?.mapping, udp["expect"] == nil {
      lines.take("connect_timeout")?.note(.changed, "The check waits 4 s, because a shorter one misses a dead host.")
    } else {
      // keepalived waits 5 s. Afloat's 1 s suffices only for a handshake, which needs no response from the application.
      let usual: YAML? = check["tcp"] == "yes" ? nil : "5s"
      check["timeout"] = lines.take("connect_timeout").flatMap { $0.duration($0[1]) } ?? usual
    }
    check["fast"] = lines.take("delay_before_retry").flatMap { $0.duration($0[1]) }
    check["fall"] = lines.filter { $0[0].isOne(of: "retry nb_get_retry") }.map { $0.take() }.last.flatMap { line in
      line.number(Int32(line[1]).map { "\(Int($0) + 1)" } ?? line[1], 1...100)
    }
    return check
  }
}
