// A backend becomes a pool with its servers, and further pools for backups that cannot share it.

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
    let servers = servers(of: backend)
    guard !servers.isEmpty else { return nil }
    defer { for server in servers { server.options.noteTheRest() } }
    let name = draft.pools.add(backend.name, "")
    let writer: SingleWriter? = SingleWriter(backend, servers)
    let ranks = writer == nil ? ranks(of: servers, backend) : [servers]
    var fallback: YAML?
    for rank in ranks.dropFirst().reversed() {
      let pool = pool(of: rank, backend, fallback: fallback)
      let added = draft.pools.add("\(name)-\(rank[0].name)", pool)
      fallback = .of(["pool": .text(added)])
      nameServers.add(rank, of: added)
      noteNames(of: added, rank, backend)
      for server in rank {
        server.line.note(
          .changed,
          "This backup is now in the fallback pool \(added), so `afloat server` and the access log use that pool's name."
        )
      }
    }
    nameServers.add(ranks[0], of: name)
    draft.pools[name] = pool(of: ranks[0], backend, fallback: fallback, writer: writer)
    noteNames(of: name, ranks[0], backend)
    return name
  }

  private func noteNames(of pool: String, _ servers: [Server], _ backend: Section) {
    noteName(pool, of: "pools", formerly: backend.name)
    let entries: [Mapping.Entry] = draft.pools[pool]?.mapping?["servers"]?.mapping?.entries ?? []
    for (entry, server) in zip(entries, servers) where server.line[0] == "server" {
      noteName("\(pool)/\(entry.key)", of: "servers", formerly: server.name)
    }
  }

  /// HAProxy uses one backup at a time and Afloat all together, so each further backup stands in as a pool of its own. So does
  /// the first one if its port or check differs, since a pool has one of each.
  private func ranks(of servers: [Server], _ backend: Section) -> [[Server]] {
    func terms(_ server: Server) -> [String?] { [server.portRule, server.options["check"], server.options["port"]] }
    let backups = servers.filter { $0.options.has("backup") }
    let usesAll = backend.take("option", "allbackups") != nil
    let active = servers.filter { !$0.options.has("backup") }
    if active.contains(where: { $0.options.has("check") }) {
      backups.first?.line.note(
        .changed,
        "Unlike in HAProxy, this backup may get traffic just after startup, "
          + "until the other servers pass their first health check.")
    }
    var ranks = ([active] + (usesAll ? [backups] : backups.map { [$0] })).filter { !$0.isEmpty }
    if let first = active.first, ranks.count > 1, ranks[1].allSatisfy({ terms($0) == terms(first) }) {
      ranks.replaceSubrange(0...1, with: [ranks[0] + ranks[1]])
    }
    return ranks.map { rank in
      for server in rank where server.portRule != rank[0].portRule {
        server.line.note(
          .incomplete,
          "This server is left out: a pool cannot mix fixed ports, omitted ports and different port "
            + "offsets. Give each server a fixed port."
        )
      }
      return rank.filter { $0.portRule == rank[0].portRule }
    }
  }

  private func pool(of servers: [Server], _ backend: Section, fallback: YAML?, writer: SingleWriter? = nil) -> YAML {
    let first = servers[0]
    var pool = Mapping(["servers": "", "port": first.portRule.map(YAML.word)], comment: backend.head.origin)
    if servers.count == 1, first.line[0] == "server-template", IPAddress(first.host) == nil {
      pool["servers"] = .of(["dns": .text(first.host), "port": .number(first.port)])
      pool["tls"] = tls(first, of: backend, host: nil)
      for option in first.options.all("maxconn") where option.value != "0" {
        option.line.note(
          .missing,
          "maxconn: this limit is ignored, because Afloat cannot limit connections to servers discovered by DNS.")
      }
    } else {
      pool["servers"] = entries(servers, of: backend)
    }
    pool["check"] = CheckTranslator(backend: backend, servers: servers, global: global, draft: draft).check()
    pool["expect_up"] = pool["check"]?.mapping.flatMap { RoleCheck($0)?.expectedCount(of: servers.count) }.map(
      YAML.number)
    pool.merge(writer?.keys ?? ChoiceTranslator(backend: backend, servers: servers, siblings: siblings).keys())
    if pool["expect_up"] != nil {
      backend.head.note(
        .changed,
        "The check seems to select a database's role, so `expect_up` lets the other servers be down without a warning. "
          + "Remove that key if every server should pass.")
    }
    // HAProxy keeps sticky clients on a drained server for as long as they come.
    if pool["affinity"]?.mapping?["cookie"] != nil, RuntimeSockets(global: global).hasAdmin {
      pool["sticky_grace"] = "24h"
    }
    let failures: FailureTranslator = FailureTranslator(backend: backend, servers: servers)
    pool.merge(writer == nil ? failures.keys() : failures.keysOfOneWriter())
    if backend.isHTTP { pool.merge(connections(backend, servers)) }
    pool["when_all_down"] = fallback
    return .map(pool)
  }

  private func servers(of backend: Section) -> [Server] {
    var defaults: [(line: Directive, start: Int)] = []
    var servers: [Server] = []
    var names: [String: String] = [:]
    for line in backend.lines {
      if line[0] == "default-server" { defaults.append((line, 1)) }
      guard let place = ["dispatch": 1, "server": 2, "server-template": 3][line[0]] else { continue }
      let options = Options(defaults + [(line, place + 1)])
      guard let server = server(line, address: line[place], options, backend) else {
        line.note(
          .incomplete,
          "This server is left out: it needs an IP address or a host name, and a TCP port. SRV records are not supported."
        )
        continue
      }
      if let twin: String = names[server.host.withPort(server.port)] {
        line.note(
          .incomplete,
          "This server is left out, because \(twin) has the same address. Raise the weight of \(twin) instead."
        )
      } else {
        servers.append(server)
        names[server.host.withPort(server.port)] = server.name
      }
    }
    return servers
  }

  private func server(_ line: Directive, address text: String, _ options: Options, _ backend: Section) -> Server? {
    guard var address = SocketAddress(text) else { return nil }
    if address.host == "*", address.port.port != nil {
      address.host = "127.0.0.1"
      line.note(
        .incomplete,
        "HAProxy connects to the address that the client connected to, but Afloat connects to 127.0.0.1. "
          + "Set the server's real address.")
    }
    guard IPAddress(address.host)?.isHost ?? (HostName.isValid(address.host) && !address.host.hasPrefix("_")) else {
      return nil
    }
    var (port, rule) = (address.port.port, String?.none)
    if address.port.isEmpty || "+-".contains(address.port.prefix(1)) {
      guard let offset = address.port.isEmpty ? 0 : Int32(address.port) else { return nil }
      rule = offset == 0 ? "same" : address.port
      let own = SocketAddress(backend.all("bind").first?[1] ?? backend.head[2]).flatMap { Bind.ports($0.port) }
      port = options["port"]?.port ?? "\((own?.lowerBound ?? 80) + Int(offset))".port ?? 80
    }
    return port.map {
      Server(line: line, name: line[1], host: address.host.lowercased(), port: $0, portRule: rule, options: options)
    }
  }

  private func entries(_ servers: [Server], of backend: Section) -> YAML? {
    let weights: [YAML] = servers.map { $0.options.number("weight", 0...1000) ?? "1" }
    let host = backend.lines.last { $0.fixedHost != nil }?.take().fixedHost
    let names: [ObjectIdentifier: String] = Dictionary(
      zip(backend.all("server").map(ObjectIdentifier.init), siblings.serverNames(of: backend))
    ) { first, _ in first }
    let hasWeights: Bool = weights.distinct.count > 1
    var entries = Mapping()
    for (server, weight) in zip(servers, weights) {
      if server.line[0] == "server-template" {
        server.line.note(
          .incomplete,
          "This template becomes a single server. "
            + "To use all addresses of a DNS name, create a separate pool with `servers: {dns: NAME, port: PORT}`."
        )
      }
      let options = server.options
      let address = YAML.text(server.host.withPort(server.port))
      var entry = Mapping([
        "address": address, "host": host.map(YAML.text), "tls": tls(server, of: backend, host: host),
      ])
      if hasWeights || weight == "0" || hasTools && weight != "100" { entry["weight"] = weight }
      if options["maxconn"] != "0" { entry["max_connections"] = options.number("maxconn", 1...1_000_000) }
      if options.has("backup"), servers.count > 1 { entry["backup"] = "yes" }
      if options.has("disabled") { entry["maintenance"] = "yes" }
      if options.has("send-proxy") { entry["proxy_protocol"] = "v1" }
      if options.has("send-proxy-v2") { entry["proxy_protocol"] = "v2" }
      if options.has("send-proxy-v2-ssl") || options.has("send-proxy-v2-ssl-cn") {
        entry["proxy_protocol"] = "v2"
        server.line.note(
          .incomplete,
          "This server no longer gets TLS details in the PROXY header, only addresses. "
            + (backend.isHTTP
              ? "It can read Client-Cert, and X-Forwarded-Proto if the listener has `forwarded: {style: x-forwarded}`."
              : "If it needs them, pass TLS through, and let the server terminate it.")
        )
      }
      if entry["proxy_protocol"] != nil, backend.isHTTP, setsSources {
        server.line.note(
          .open,
          "After `set-src`, this server's PROXY header now names the proxy in front, not the client. "
            + "Let the server read the client's address from a header that a route sets to `{source}`.")
      }
      let name = names[ObjectIdentifier(server.line)] ?? server.name
      if name != server.name {
        server.line.note(
          .changed, "This server is now called \(name), because an `affinity_group` pairs servers by name.")
      }
      entries.add(name, entry.entries.count == 1 ? address : .map(entry))
    }
    return entries.value
  }

  /// `host` is the backend's fixed Host, which Afloat also uses as the name.
  private func tls(_ server: Server, of backend: Section, host: String?) -> YAML? {
    let (options, line) = (server.options, server.line)
    let verifies = options["verify"] ?? global.take("ssl-server-verify")?[1] != "none"
    guard options.has("ssl") else { return nil }
    let sni = Sample(options["sni"] ?? "")
    let isHost = backend.isHTTP && sni.isHost && (sni.dropsPort || ["", ",lower"].contains(sni.converters))
    let followsHost = isHost && host == nil
    let fixed = isHost ? host?.parts(":")[0] : options["sni"]?.after("str(")?.before(")")
    let name = fixed ?? options["verifyhost"]
    if followsHost {
      if verifies, options.has("check") {
        line.note(
          .incomplete,
          "Health checks have no request to take the SNI name from, and Afloat verifies a name for them too. "
            + "Make sure that they pass, or set `check: {tls: {verify: no}}`.")
      }
    } else if options.has("sni") && fixed == nil {
      line.note(
        .incomplete,
        "The `sni` expression is ignored: Afloat sends the host name in the server's address. "
          + "To send another name\(backend.isHTTP ? " or the request's host" : ""), set the server's `tls.name`.")
    } else if verifies && name == nil {
      line.note(
        .incomplete,
        "HAProxy verified the chain only; Afloat also requires \(host ?? server.host) in the certificate. "
          + "If the certificate has another name, set `tls.name`."
      )
    }
    if options["check-sni"] ?? name != name {
      line.note(
        .incomplete, "`check-sni` is ignored: health checks now use the same SNI name as traffic, set by `tls.name`.")
    }
    if options["ssl-max-ver"]?.isOne(of: "SSLv3 TLSv1.0 TLSv1.1") == true {
      line.note(
        .incomplete, "`ssl-max-ver` is ignored: Afloat requires TLS 1.2 or later. Enable TLS 1.2 on the server.")
    }
    let authorities = options["ca-file"].flatMap { verifies && $0 != "@system-ca" ? $0 : nil }
    var tls = Mapping([
      "verify": verifies ? "yes" : "no", "name": followsHost ? Template(text: "{host}").yaml : name.map(YAML.text),
      "ca": authorities.map { .text(path($0, base: "ca-base", for: line)) },
      "certificate": options["crt"].map { .text(path($0, base: "crt-base", for: line)) },
    ])
    tls.merge(ciphers(options, side: "server"))
    return tls.value
  }

  private func connections(_ backend: Section, _ servers: [Server]) -> Mapping {
    var pool = Mapping()

    pool["protocol"] = servers.shared("proto", .incomplete) {
      $0.takes("proto", "h2") || $0.takes("alpn", "h2") ? "h2" : nil
    }
    for server in servers where server.options.takes("alpn", "h2") {
      server.line.note(
        .changed,
        "`alpn h2` becomes `protocol: h2`, so the servers must support HTTP/2. "
          + "Unlike HAProxy, Afloat does not fall back to HTTP/1.1.")
    }
    for server in servers
    where server.options.takes("alpn", "h2,http/1.1") || server.options.takes("alpn", "http/1.1,h2") {
      server.line.note(
        .incomplete,
        "Afloat does not negotiate the HTTP version with servers, so this pool uses HTTP/1.1. "
          + "For gRPC, set `protocol: h2` in the pool.")
    }
    servers.first { $0.options.has("ssl") }?.line
      .note(
        .changed,
        "A response of unknown length is now treated as truncated, unless the server ends it with a TLS close_notify.")
    for server in servers where server.options.takes("proto", "fcgi") {
      server.line.note(
        .incomplete,
        "This server now gets HTTP requests, because Afloat does not support FastCGI. "
          + "Put a web server in front of this server.")
    }
    let closing = backend.closing
    if backend.take("http-reuse")?[1] == "never" || closing != nil { pool["reuse"] = "never" }
    if closing?[1].isOne(of: "httpclose forceclose") == true {
      closing?.note(
        .changed,
        "This option becomes `reuse: never`, which closes only the server connection after each request. "
          + "Client connections now stay open.")
    }
    return pool
  }
}

extension [Server] {
  /// An option of each server in HAProxy, and of the pool in Afloat. The first value wins.
  func shared(_ name: String, _ kind: Note.Kind = .changed, _ read: (Options) -> YAML?) -> YAML? {
    let values = map { read($0.options) }
    let chosen = values.compactMap { $0 }.first
    for (server, value) in zip(self, values) where value != chosen {
      server.line.note(
        kind,
        "\(name): Afloat sets this per pool, not per server, so the first value in the backend now applies to all servers."
      )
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
