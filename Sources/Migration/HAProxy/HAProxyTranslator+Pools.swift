// A backend becomes a pool: its servers, the choice among them, and retries.

import Primitives

struct Server {
  let line: Directive
  let name: String
  let host: String
  let port: Int
  /// `same`, `+N` or `-N` where the port follows the client's.
  let portRule: String?
  let options: Options
}

extension HAProxyTranslator {
  /// Returns the pool's name, or nil for a backend without a usable server.
  func addPool(_ backend: Section) -> String? {
    var servers = servers(of: backend)
    guard let first = servers.first else { return nil }
    let options = servers.map(\.options)
    defer { for each in options { each.noteTheRest() } }
    var pool = Mapping(["servers": "", "port": first.portRule.map(YAML.word)], comment: backend.head.origin)
    pool["check"] = CheckTranslator(backend: backend, servers: servers, draft: draft).check()
    pool.merge(behaviour(backend, servers))
    if servers.count == 1, first.line[0] == "server-template", IPAddress(first.host) == nil {
      pool["servers"] = .of(["dns": .text(first.host), "port": .number(first.port)])
      pool["tls"] = tls(first)
      return draft.pools.add(backend.name, .map(pool))
    }
    // HAProxy uses one backup at a time and Afloat all together, so each further backup stands in as a pool of its own.
    let usesAll = backend.lines.take("option", "allbackups") != nil
    let later = usesAll ? [] : Array(servers.filter { $0.options.has("backup") }.dropFirst())
    servers.removeAll { server in later.contains { $0.line === server.line } }
    let name = draft.pools.add(backend.name, "")
    for server in later.reversed() {
      pool["servers"] = entries([server], of: backend)
      pool["when_all_down"] = .of(["pool": .text(draft.pools.add("\(name)-\(server.name)", .map(pool)))])
    }
    pool["servers"] = entries(servers, of: backend)
    draft.pools[name] = .map(pool)
    return name
  }

  private func servers(of backend: Section) -> [Server] {
    var defaults: [(line: Directive, start: Int)] = []
    var servers: [Server] = []
    for line in backend.lines {
      if line[0] == "default-server" { defaults.append((line, 1)) }
      guard let place = ["dispatch": 1, "server": 2, "server-template": 3][line[0]] else { continue }
      let options = Options(defaults + [(line, place + 1)])
      guard let server = server(line, address: line[place], options, backend) else {
        line.note(.missing, "A server needs an IP address or a host name, and a TCP port. Afloat reads no SRV records.")
        continue
      }
      if let twin = servers.first(where: { $0.host == server.host && $0.port == server.port }) {
        line.note(.missing, "Server \(twin.name) has this address already. Raise its weight instead.")
      } else if let first = servers.first, first.portRule != server.portRule {
        line.note(.missing, "Either all servers of a pool follow the client's port alike, or none. Give each a port.")
      } else {
        servers.append(server)
      }
    }
    return servers
  }

  private func server(_ line: Directive, address text: String, _ options: Options, _ backend: Section) -> Server? {
    guard var address = SocketAddress(text) else { return nil }
    if address.host == "*", address.port.port != nil {
      address.host = "127.0.0.1"
      line.note(.changed, "HAProxy connects to the address that the client used. Afloat connects to 127.0.0.1.")
    }
    guard IPAddress(address.host)?.isHost ?? (HostName.isValid(address.host) && !address.host.hasPrefix("_")) else {
      return nil
    }
    var (port, rule) = (address.port.port, String?.none)
    if address.port.isEmpty || "+-".contains(address.port.prefix(1)) {
      guard let offset = address.port.isEmpty ? 0 : Int32(address.port) else { return nil }
      rule = offset == 0 ? "same" : address.port
      let own = SocketAddress(backend.lines.all("bind").first?[1] ?? backend.head[2]).flatMap { Bind.ports($0.port) }
      port = options["port"]?.port ?? "\((own?.lowerBound ?? 80) + Int(offset))".port ?? 80
    }
    return port.map {
      Server(line: line, name: line[1], host: address.host.lowercased(), port: $0, portRule: rule, options: options)
    }
  }

  private func entries(_ servers: [Server], of backend: Section) -> YAML? {
    let weights = servers.map { server -> YAML in
      let weight = server.options.number("weight", 0...1000) ?? "1"
      guard server.options.has("disabled") else { return weight }
      server.line.note(.changed, "The server has weight 0. `afloat server` sets a weight or maintenance at run time.")
      return "0"
    }
    let host = backend.lines.last { $0.fixedHost != nil }?.take().fixedHost
    var entries = Mapping()
    for (server, weight) in zip(servers, weights) {
      if server.line[0] == "server-template" {
        server.line.note(
          .changed, "This is one server. A pool with servers: {dns, port} alone uses all addresses of a name.")
      }
      let options = server.options
      let address = YAML.text(server.host.withPort(server.port))
      var entry = Mapping(["address": address, "host": host.map(YAML.text), "tls": tls(server)])
      if weights.distinct.count > 1 || weight == "0" { entry["weight"] = weight }
      if options["maxconn"] != "0" { entry["max_connections"] = options.number("maxconn", 1...1_000_000) }
      if options.has("backup"), servers.count > 1 { entry["backup"] = "yes" }
      if options.has("send-proxy") { entry["proxy_protocol"] = "v1" }
      if options.has("send-proxy-v2") { entry["proxy_protocol"] = "v2" }
      if options.has("send-proxy-v2-ssl") || options.has("send-proxy-v2-ssl-cn") {
        entry["proxy_protocol"] = "v2"
        server.line.note(
          .changed, "The PROXY header holds addresses only. X-Forwarded-Proto and Client-Cert tell of TLS.")
      }
      entries.add(server.name, entry.entries.count == 1 ? address : .map(entry))
    }
    return entries.value
  }

  private func tls(_ server: Server) -> YAML? {
    let (options, line) = (server.options, server.line)
    let verifies = options["verify"] ?? global.take("ssl-server-verify")?[1] != "none"
    guard options.has("ssl") else { return nil }
    let fixed = options["sni"]?.after("str(")?.before(")")
    let name = options["verifyhost"] ?? fixed
    if options.has("sni") && fixed == nil || verifies && name == nil {
      line.note(
        .changed, "Afloat sends and verifies one name, by default that of the address. Set tls: {name} for another.")
    }
    let authorities = options["ca-file"].flatMap { verifies && $0 != "@system-ca" ? $0 : nil }
    return .of([
      "verify": verifies ? "yes" : "no", "name": name.map(YAML.text),
      "ca": authorities.map { .text(path($0, base: "ca-base", for: line)) },
      "certificate": options["crt"].map { .text(path($0, base: "crt-base", for: line)) },
    ])
  }

  // MARK: Behaviour

  private func behaviour(_ backend: Section, _ servers: [Server]) -> Mapping {
    var pool = Mapping(["balance": balance(backend), "affinity": affinity(backend)])
    if pool["affinity"] != nil { for server in servers { _ = server.options["cookie"] } }
    pool["timeouts"] = .of([
      "connect": backend.timeout("connect"), "response": backend.isHTTP ? backend.timeout("server") : nil,
    ])
    pool["queue"] = .of(["timeout": backend.timeout("queue", hours: 1)])
    pool["retry"] = retry(backend)
    pool["slow_start"] = servers.shared("slowstart") { $0.duration("slowstart") }
    pool["on_down"] = servers.shared("on-marked-down") { $0.has("on-marked-down") ? "reset" : nil }
    if servers.shared("observe", { $0.has("observe") ? "yes" : nil }) == nil { pool["passive"] = "none" }
    guard backend.isHTTP else { return pool }
    // With both names in `alpn` a server may speak either, so HTTP/1.1 stays and the option is reported.
    pool["protocol"] = servers.shared("proto") { $0.takes("proto", "h2") || $0.takes("alpn", "h2") ? "h2" : nil }
    let closing = backend.option(among: "httpclose forceclose http-server-close http-keep-alive")
    if backend.lines.take("http-reuse")?[1] == "never" || closing?[1].hasSuffix("close") == true {
      pool["reuse"] = "never"
    }
    if closing?[1].isOne(of: "httpclose forceclose") == true {
      closing?.note(.changed, "reuse: never closes the connections to servers. Clients keep theirs.")
    }
    return pool
  }

  private func balance(_ backend: Section) -> YAML? {
    guard let line = backend.lines.take("balance") else { return nil }
    let sample = Sample(line[1] == "hash" ? line[2] : line[1])
    switch sample.name {
    case "", "roundrobin", "static-rr": return nil
    case "leastconn": return "least_connections"
    case "random": return "random_two"
    case "source", "src": return .of(["hash": "source"])
    case "uri" where backend.isHTTP:
      if line.words(from: 2) != ["whole"] { line.note(.changed, "Afloat hashes the whole target, with its query.") }
      return .of(["hash": "uri"])
    case let name where name.isOne(of: "hdr cook") && backend.isHTTP && sample.argument.isToken:
      return .of(["hash": .of([name == "hdr" ? "header" : "cookie": .text(sample.argument)])])
    case "first":
      line.note(.missing, "All servers take turns. To use one at a time, give the others backup: yes.")
      return nil
    default:
      line.note(
        .changed, "Afloat cannot hash this, so it hashes the source. Headers, cookies and the URI are possible too.")
      return .of(["hash": "source"])
    }
  }

  private func affinity(_ backend: Section) -> YAML? {
    func ofServer(_ name: String) -> YAML? { .of(["cookie": .of(["name": .text(name), "set_by": "server"])]) }
    if backend.isHTTP, let line = backend.last(of: "cookie appsession"), line[1].isToken {
      line.note(
        .changed,
        line.words(from: 2).contains("prefix")
          ? "Existing sessions end at the change, since Afloat does not remove HAProxy's prefix from their cookies."
          : "Afloat marks cookies with values of its own, so clients get a server anew at the change.")
      guard line.words.contains("insert") else { return ofServer(line[1]) }
      for word in line.words where word.isOne(of: "domain maxidle postonly preserve") {
        line.note(.missing, "\(word): the cookie has only name, max_age, secure and same_site.")
      }
      let text = line.words(from: 2).joined(separator: " ").lowercased()
      let site = ["strict", "lax", "none"].first { text.contains("samesite=\($0)") }
      let cookie = YAML.of([
        "name": .text(line[1]), "secure": text.contains("secure") || site == "none" ? "yes" : nil,
        "same_site": site.map(YAML.word),
        "max_age": line.words.value(after: "maxlife").flatMap {
          line.duration(Int($0) == nil ? $0 : $0 + "s", 1000...35_996_400_000)
        },
      ])
      return .of(["cookie": cookie])
    }
    let rules = backend.lines.all("stick")
    for sample in rules.map({ Sample($0[2]) }) {
      let isCookie = backend.isHTTP && sample.name.isOne(of: "cook cookie res.cook") && sample.argument.isToken
      guard isCookie || sample.name == "src" else { continue }
      for rule in rules {
        rule.note(
          .changed,
          "\(isCookie ? "A mark in the cookie" : "A hash of the source") replaces the table, for every request.")
      }
      return isCookie ? ofServer(sample.argument) : "source"
    }
    for rule in rules {
      rule.note(
        .incomplete,
        Sample(rule[2]).name.isOne(of: "dst dst_port int str be_id be_name always_true")
          ? "HAProxy kept all clients on one server; now all servers get some. Mark all but one as backup, and import again."
          : "Clients no longer stay with a server. The nearest equals are affinity by source or cookie, and balance: {hash}."
      )
    }
    return nil
  }

  private func retry(_ backend: Section) -> YAML? {
    var retry = Mapping(["attempts": backend.lines.take("retries").flatMap { $0.number($0[1], 0...7) }])
    guard let line = backend.lines.take("retry-on") else { return retry.value }
    let causes = line.words.flatMap { $0 == "all-retryable-errors" ? "response-timeout 500 502 503 504".fields : [$0] }
    let statuses = causes.compactMap { Int($0) }.filter { (500...599).contains($0) }.distinct
    if causes.contains("none") { retry["attempts"] = "0" }
    if causes.contains("response-timeout") { retry["timeout"] = "yes" }
    if !statuses.isEmpty { retry["status"] = .list(statuses.map(YAML.number)) }
    line.note(
      .changed, "Afloat repeats only idempotent requests, after lost connections, time-outs and statuses from 500 on.")
    return retry.value
  }
}

extension [Server] {
  /// An option of each server in HAProxy, and of the pool in Afloat. The first value wins.
  func shared(_ name: String, _ read: (Options) -> YAML?) -> YAML? {
    let values = map { read($0.options) }
    let chosen = values.compactMap { $0 }.first
    for (server, value) in zip(self, values) where value != chosen {
      server.line.note(.changed, "\(name): the first value in the backend holds for all servers of the pool.")
    }
    return chosen
  }
}

extension Directive {
  /// The name of `http-request set-header Host NAME` without a condition.
  var fixedHost: String? {
    let setsHost =
      words.count == 4 && words.starts(with: ["http-request", "set-header"]) && self[2].lowercased() == "host"
    return setsHost && self[3].isMade(of: ".-_:") ? self[3] : nil
  }
}
