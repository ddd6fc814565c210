// `pools:` – the servers behind a listener, and how clients are spread over them.

import Control
import Primitives

extension Reader {
  static let maximumPools = 256
  static let maximumServersPerPool = PoolConfiguration.maximumServerCount
  private static let poolKeys = Keys(
    [
      "balance", "affinity", "servers", "check", "retry", "sticky_grace", "timeouts", "slow_start", "queue",
      "when_all_down", "passive", "keepalive", "tls", "reuse", "on_down", "port", "protocol", "when_unreachable",
      "error_pages", "intercept_errors", "affinity_group", "resolvers", "expect_up", "on_failback",
    ])

  func pools(_ field: Field, _ references: inout References) -> [PoolConfiguration] {
    let shape = "app: {servers: {s1: 192.0.2.21:8080}}"
    guard let entries = named(field, "pool", maximum: Self.maximumPools, shape: shape) else { return [] }
    references.pools = entries.map(\.name)
    var pools: [PoolConfiguration] = []
    for entry in entries {
      guard let pool = pool(entry.name, entry.field, &references) else { continue }
      checkResolvers(of: pool, beside: pools, at: entry.field.position)
      pools.append(pool)
    }
    checkFallbacks(pools, &references)
    checkWriterCount(pools, field)
    return pools
  }

  private func pool(_ name: String, _ field: Field, _ references: inout References) -> PoolConfiguration? {
    guard let fields = self.fields(field, Self.poolKeys, shape: "{servers: {s1: 192.0.2.21:8080}}") else { return nil }
    let balance = fields["balance"].flatMap { self.balance($0) } ?? .roundRobin
    var isSetByServer = false
    var isPrivate = false
    let affinity = fields["affinity"].map { self.affinity($0, &isSetByServer, &isPrivate) } ?? Affinity.none
    let remedy = "NAME: ADDRESS:PORT, or {members: yes, port: 8080}"
    var discovery: PoolConfiguration.Discovery?
    let tls = serverTLS(fields["tls"])
    var labelled: LabelledServers?
    var ofService: ServiceServers?
    let servers = required(fields, "servers", remedy) { field -> [ServerConfiguration]? in
      if isOfService(field) {
        ofService = serviceServers(field)
        references.servicePools.append(ServicePoolMention(pool: name, field: field, tls: tls))
        return []
      }
      guard isByLabel(field) else { return self.servers(field, tls, references, &discovery) }
      labelled = labelledServers(field, tls, references)
      return labelled?.members ?? []
    }
    // Without a word about checks, a server that refuses connections is taken out. A service knows its own health.
    let usual = HealthCheckConfiguration(kind: ofService == nil ? .tcp(send: [], expect: []) : .none)
    let check = fields["check"].flatMap { self.check($0) } ?? usual
    var pool = PoolConfiguration(name: name, balance: balance, affinity: affinity, servers: servers ?? [], check: check)
    pool.labelled = labelled
    pool.ofService = ofService
    pool.cookieSetByServer = isSetByServer
    pool.cookiePrivate = isPrivate
    pool.affinityGroup = self.name(fields["affinity_group"], "group")
    pool.expectUp = integer(fields["expect_up"], 1...Self.maximumServersPerPool)
    pool.resolvers = fields["resolvers"].flatMap(resolvers) ?? []
    pool.errorPages = fields["error_pages"].map(errorPages) ?? []
    if let field = fields["intercept_errors"] {
      pool.interceptErrors = alternatives(field, item: "404, 5xx") {
        errorStatuses($0.text ?? "", at: $0.position, in: field)
      }
    }
    pool.whenUnreachable =
      choice(fields["when_unreachable"], ["error 502": 502, "error 503": 503]) ?? pool.whenUnreachable
    pool.reuse = choice(fields["reuse"], ["safe": PoolConfiguration.Reuse.safe, "never": .never]) ?? pool.reuse
    let endings: KeyValuePairs<String, PoolConfiguration.Ending> = ["finish": .finish, "reset": .reset]
    pool.onDown = choice(fields["on_down"], endings) ?? (ofService == nil ? pool.onDown : .reset)
    if fields["on_down"] == nil, ofService?.maxLag != nil {
      remarks.append(
        "pool \(name): a replica that stays beyond `max_lag` loses its sessions "
          + "(confirm that with `on_down: reset`, or keep the sessions with `on_down: finish`)")
    }
    pool.onFailback = choice(fields["on_failback"], endings) ?? pool.onFailback
    if balance != .one, pool.servers.contains(where: \.isBackup) {
      references.unsetEndings[name] = (fields["on_failback"] == nil, fields["on_down"] == nil)
    }
    let protocols = ["http2": "h2", "h2c": "h2", "grpc": "h2", "http": "http1", "http/1.1": "http1", "h1": "http1"]
    if choice(fields["protocol"], ["http1": false, "h2": true], meant: protocols) == true { pool.protocol = .h2 }
    pool.portOffset = fields["port"].flatMap(portOffset)
    pool.discovery = discovery
    pool.discovery?.tls = Self.naming(tls, after: discovery?.name)
    if case .script(let path) = check.kind, let position = fields["check"]?.position {
      references.checkScripts.append(.init(pool: name, path: path, position: position))
    }
    checkLogin(of: pool, at: fields["check"])
    if let retry = fields["retry"] { pool.retry = self.retry(retry) }
    if let span = duration(fields["sticky_grace"], .zero ... .seconds(24 * 3600), example: "30s") {
      pool.stickyGrace = span
    }
    if let timeouts = fields["timeouts"] { pool.timeouts = poolTimeouts(timeouts) }
    if let span = keepalive(fields["keepalive"]) { pool.keepalive = span }
    if let span = duration(fields["slow_start"], .zero ... .seconds(3600), example: "30s") { pool.slowStart = span }
    if let passive = fields["passive"] { pool.passive = self.passive(passive) }
    if let queue = fields["queue"] { pool.queue = self.queue(queue) }
    if let fallback = fields["when_all_down"] { pool.whenAllDown = whenAllDown(fallback, of: name, &references) }
    if balance == .one { completeWriterPool(&pool, fields, references) }
    return pool
  }

  private func portOffset(_ field: Field) -> Int? {
    if field.text == "same" { return 0 }
    if let text = field.text, text.first == "+" || text.first == "-", let offset = Int(text), offset.magnitude < 65_535
    {
      return offset
    }
    add(
      field.position, "\(field.path) cannot be \(field.value.kind)",
      "write `same` for the port that the client connected to, or an offset such as +1000; set a fixed port under `servers:`"
    )
    return nil
  }

  /// What other balancers call them.
  private static let balanceElsewhere = [
    "leastconn": "least_connections", "least_conn": "least_connections", "random": "random_two",
    "hash": "{hash: source}", "source": "{hash: source}", "ip_hash": "{hash: source}", "uri": "{hash: uri}",
  ]

  private func balance(_ field: Field) -> BalanceAlgorithm? {
    guard case .mapping = field.value.content else {
      return choice(
        field,
        [
          "round_robin": .roundRobin, "least_connections": .leastConnections, "random_two": .randomTwo, "first": .first,
          "one": .one,
        ],
        besides: ["{hash: source | header NAME | cookie NAME | uri}"], meant: Self.balanceElsewhere)
    }
    guard let fields = self.fields(field, Keys(["hash"]), shape: "hash: source"), let hash = fields["hash"] else {
      return nil
    }
    return hashSubject(hash).map { .hash($0) }
  }

  /// `source`, `uri`, `header NAME`, `cookie NAME`, or the same as a map.
  private func hashSubject(_ field: Field) -> HashSubject? {
    let shape = "source, uri, {header: NAME} or {cookie: NAME}"
    if case .mapping(let pairs) = field.value.content {
      guard let fields = self.fields(field, Keys(["source", "uri", "header", "cookie"]), shape: shape) else {
        return nil
      }
      guard pairs.count == 1 else {
        add(field.position, "\(field.path) needs exactly one hash key, not \(pairs.count)", shape)
        return nil
      }
      if let header = fields["header"] { return hashName(header, header.text, "header").map { .header($0) } }
      if let cookie = fields["cookie"] { return hashName(cookie, cookie.text, "cookie").map { .cookie($0) } }
      guard let word = fields["source"] ?? fields["uri"] else { return nil }
      guard word.isEmpty || flag(word) == true else {
        add(word.position, "\(field.path) needs something to hash", "write hash: source")
        return nil
      }
      return fields["source"] == nil ? .uri : .source
    }
    let words = (field.text ?? "").split(separator: " ").map(String.init)
    if words.count == 2, words[0] == "header" { return hashName(field, words[1], "header").map { .header($0) } }
    if words.count == 2, words[0] == "cookie" { return hashName(field, words[1], "cookie").map { .cookie($0) } }
    if field.text == "header" || field.text == "cookie" {
      add(field.position, "\(field.path): \(words[0]) needs a name", "for instance {\(words[0]): NAME}")
      return nil
    }
    return choice(field, ["source": HashSubject.source, "uri": .uri], besides: ["header NAME", "cookie NAME"])
  }

  private func hashName(_ field: Field, _ name: String?, _ what: String) -> String? {
    guard let name, HTTPWords.isToken(name), name.utf8.count <= 64 else {
      add(
        field.position, "\(field.path) must be the name of a \(what), not \(field.value.kind)",
        what == "header" ? "for instance header: X-User" : "for instance cookie: SID")
      return nil
    }
    return name
  }

  // MARK: What happens when there is no server to give

  private func queue(_ field: Field) -> PoolConfiguration.Queue {
    var queue = PoolConfiguration.Queue()
    guard let fields = self.fields(field, Keys(["size", "timeout"]), shape: "{size: 1000, timeout: 5s}") else {
      return queue
    }
    if let size = integer(fields["size"], 0...100_000) { queue.size = size }
    if let span = duration(fields["timeout"], .milliseconds(10) ... .seconds(3600), example: "5s") {
      queue.timeout = span
    }
    return queue
  }

  private func whenAllDown(
    _ field: Field, of owner: String, _ references: inout References
  ) -> PoolConfiguration.WhenAllDown {
    let shape = "error 503, {pool: NAME}, {static: {root: DIR}} or {respond: {body: TEXT}}"
    if case .mapping(let pairs) = field.value.content {
      let keys = ["pool", "static", "respond"]
      guard let fields = self.fields(field, Keys(keys), shape: shape) else { return .error }
      let found = keys.filter { fields[$0] != nil }
      guard found.count == 1 else {
        if pairs.isEmpty { add(field.position, "\(field.path) is empty", shape) }
        if found.count > 1 {
          add(field.position, "\(field.path) has \(found.joined(separator: " and "))", "keep one of them")
        }
        return .error
      }
      return fields["pool"].map { fallback($0, of: owner, &references) } ?? sorrySite(fields)
    }
    if field.text != "error 503" && field.text != "error" {
      add(field.position, "\(field.path) cannot be \(field.value.kind)", shape)
    }
    return .error
  }

  private func fallback(
    _ field: Field, of owner: String, _ references: inout References
  ) -> PoolConfiguration.WhenAllDown {
    guard let name = self.name(field, "pool") else { return .error }
    references.fallbacks.append(
      (owner: owner, References.Mention(name: name, position: field.position, path: field.path)))
    return .pool(name)
  }

  private func sorrySite(_ fields: Fields) -> PoolConfiguration.WhenAllDown {
    switch fields["static"].map({ files($0) }) ?? fields["respond"].flatMap({ respond($0, usual: 503) }) {
    case .files(let root, let index)?: .files(root: root, index: index)
    case .respond(let status, let body, let lines)?: .respond(status: status, body: body, fields: lines)
    case .pool?, .redirect?, nil: .error
    }
  }

  /// Every pool that stands in for another exists, and no chain of them comes back to its start.
  private func checkFallbacks(_ pools: [PoolConfiguration], _ references: inout References) {
    for (owner, mention) in references.fallbacks {
      guard references.pools.contains(mention.name) else {
        let nearest = Spelling.nearest(to: mention.name, among: references.pools).map { "did you mean \"\($0)\"?" }
        add(
          mention.position, "\(mention.path): there is no pool \"\(mention.name)\"",
          nearest ?? "pools are \(references.pools.joined(separator: ", "))")
        continue
      }
      references.usedPools.insert(mention.name)
      // Along the chain; back at the owner it is a ring, which is said once, at the first of its pools.
      var ring = [owner]
      var next: String? = mention.name
      while let name = next, name != owner, !ring.contains(name) {
        ring.append(name)
        next = pools.first { $0.name == name }?.standIn
      }
      if next == owner, references.pools.first(where: ring.contains) == owner {
        add(
          mention.position, "\(mention.path): the fallback pools form a loop",
          "set `when_all_down: error 503` on one of these pools")
      }
    }
  }

  private func affinity(_ field: Field, _ isSetByServer: inout Bool, _ isPrivate: inout Bool) -> Affinity {
    guard case .mapping = field.value.content else {
      let cookie = Affinity.cookie(name: "AFLOAT", maxAge: nil, secure: false, sameSite: nil)
      return choice(field, ["none": Affinity.none, "source": .source, "cookie": cookie]) ?? .none
    }
    guard let fields = self.fields(field, Keys(["cookie"]), shape: "none, source or {cookie: {name: AFLOAT}}") else {
      return .none
    }
    guard let cookie = fields["cookie"] else {
      if hasNoPairs(field) { add(field.position, "\(field.path) is empty", "choose from none, source, cookie") }
      return .none
    }
    let keys = Keys(["name", "max_age", "secure", "same_site", "set_by", "private"])
    guard let options = self.fields(cookie, keys, shape: "{name: AFLOAT}") else { return .none }
    var name = "AFLOAT"
    if let field = options["name"], let text = self.text(field, "the name of a cookie", example: "AFLOAT") {
      if HTTPWords.isToken(text), text.utf8.count <= 64 {
        name = text
      } else {
        let remedy = "use 1 to 64 letters, digits and - _ ."
        add(field.position, "\(field.path): \"\(text.abbreviated)\" is not a valid cookie name", remedy)
      }
    }
    if choice(options["set_by"], ["balancer": false, "server": true]) == true {
      isSetByServer = true
      if options["name"] == nil {
        add(cookie.position, "\(cookie.path) needs the name of the server's cookie", "for instance name: JSESSIONID")
      }
      for field in ["max_age", "secure", "same_site", "private"].compactMap({ options[$0] }) {
        add(field.keyPosition, "\"\(field.name)\" cannot be used with set_by: server", "remove it")
      }
      return .cookie(name: name, maxAge: nil, secure: false, sameSite: nil)
    }
    let maxAge = duration(options["max_age"], .seconds(1) ... .seconds(9999 * 3600), example: "24h")
    let secure = flag(options["secure"]) ?? false
    if flag(options["private"]) == true { isPrivate = true }
    let sites: KeyValuePairs<String, String> = [
      "strict": "Strict", "lax": "Lax", "none": "None", "Strict": "Strict", "Lax": "Lax", "None": "None",
    ]
    let sameSite = choice(options["same_site"], sites)
    if sameSite == "None", !secure, let field = options["same_site"] {
      add(
        field.position, "\(field.path): browsers refuse a cookie with `same_site: none` unless it is marked Secure",
        "add secure: yes")
    }
    let prefix = ["__host-", "__secure-"].first { name.lowercased().hasPrefix($0) }
    if let prefix, !secure, let field = options["name"] {
      let what = "\(field.path): browsers refuse a cookie whose name begins with \(name.prefix(prefix.utf8.count))"
      add(field.position, "\(what) unless it is marked Secure", "add secure: yes")
    }
    return .cookie(name: name, maxAge: maxAge, secure: secure, sameSite: sameSite)
  }

  private func hasNoPairs(_ field: Field) -> Bool {
    if case .mapping(let pairs) = field.value.content { pairs.isEmpty } else { true }
  }

  private func poolTimeouts(_ field: Field) -> PoolConfiguration.Timeouts {
    var timeouts = PoolConfiguration.Timeouts()
    guard let fields = self.fields(field, Keys(["connect", "response", "idle"]), shape: "{connect: 3s, response: 60s}")
    else {
      return timeouts
    }
    let range = TimeSpan.milliseconds(10) ... .seconds(24 * 3600)
    if let span = duration(fields["connect"], range, example: "3s") { timeouts.connect = span }
    if let span = duration(fields["response"], range, example: "60s") { timeouts.response = span }
    if let span = duration(fields["idle"], range, example: "60s") { timeouts.idle = span }
    return timeouts
  }
}
