// The choice among a backend's servers: its algorithm and its affinity. Losing either needs the operator's decision.

struct ChoiceTranslator {
  let backend: Section
  let servers: [Server]
  let siblings: SiblingBackends

  func keys() -> Mapping {
    var group: YAML?
    var keys = Mapping(["balance": balance(&group)])
    keys["affinity"] = cookieAffinity() ?? tableAffinity(&group)
    keys["affinity_group"] = group
    return keys
  }

  /// With one server every algorithm gives the same result.
  private var loss: Note.Kind { servers.count > 1 || servers[0].line[0] == "server-template" ? .incomplete : .changed }

  private func balance(_ group: inout YAML?) -> YAML? {
    guard let line = backend.take("balance") else { return nil }
    let sample = Sample(line[1] == "hash" ? line[2] : line[1])
    let hash: YAML?
    switch sample.name {
    case "", "roundrobin", "static-rr": return nil
    case "leastconn": return "least_connections"
    case "random":
      if !["", "2"].contains(sample.argument) {
        line.note(
          loss,
          "This algorithm becomes `balance: random_two`: Afloat picks two servers at random, "
            + "and uses the less loaded one. Your number of draws is ignored.")
      }
      return "random_two"
    case "first":
      let numbers = servers.compactMap { $0.options["id"].flatMap { Int($0) } }
      if !numbers.isEmpty, numbers.count < servers.count || numbers != numbers.sorted() {
        line.note(loss, "Afloat fills the servers in the order of the file, not by `id`. Reorder them.")
      }
      return "first"
    case "source", "src":
      hash = "source"
      group = sharedGroup(line, among: siblings.sharingHosts(with: backend)) {
        $0.all("balance").last?.words == line.words && sharesHosts(with: $0)
      }
    case "uri" where backend.isHTTP:
      hash = "uri"
      if line.words(from: 2) != ["whole"] {
        line.note(
          loss,
          "This algorithm becomes `balance: {hash: uri}`, which hashes the whole URI including the query. "
            + "Requests for one path can now reach several servers.")
      }
    case let name where name.isOne(of: "hdr cook") && backend.isHTTP && sample.argument.isToken:
      hash = .of([name == "hdr" ? "header" : "cookie": .text(sample.argument)])
      line.note(
        .changed,
        "If a request lacks this header or cookie, Afloat picks the server by a hash of the client's address. "
          + "HAProxy used round robin for such requests.")
      if line.words.contains("use_domain_only") {
        line.note(
          loss, "use_domain_only is ignored: Afloat hashes the whole value, so subdomains may reach different servers.")
      }
    default:
      line.note(
        loss,
        "Afloat does not support this balancing method, and hashes the client's source address instead."
          + (backend.isHTTP ? " It can also hash a header, a cookie or the URI." : ""))
      return .of(["hash": "source"])
    }
    if !sample.converters.isEmpty {
      line.note(loss, "The converters are ignored: Afloat hashes the original value to choose a server.")
    }
    line.note(.changed, "Afloat's hash differs from HAProxy's, so clients may change servers once, at the migration.")
    return .of(["hash": hash])
  }

  private func sharesHosts(with other: Section) -> Bool {
    let addresses = other.all("server").map { $0[2] }
    return Set(addresses.compactMap { SocketAddress($0)?.host.lowercased() }).intersection(servers.map(\.host)).count
      > 1
      || Set(addresses).intersection(servers.map { $0.line[2] }).count > 1
  }

  /// HAProxy can keep a client on one host across backends. Pools of one group do so too, if their servers have the same names.
  private func sharedGroup(
    _ line: Directive, among candidates: [Section], isBySource: Bool = true, with isPartner: (Section) -> Bool
  ) -> YAML? {
    guard servers.count > 1 else { return nil }
    let own: Int = siblings.layout(of: backend)
    let other: Section? = candidates.first {
      $0.head !== backend.head && (!isBySource || siblings.layout(of: $0) != own) && isPartner($0)
    }
    guard let other else {
      return isBySource && candidates.contains { $0.head !== backend.head && isPartner($0) } ? "by-source" : nil
    }
    line.note(
      .incomplete,
      "Each pool chooses its server independently, so a client may reach a different host in this backend "
        + "than in \(other.name). To keep it on one host, give both pools the same server names and `affinity_group`."
    )
    return nil
  }

  private static func cookieOfServer(_ name: String) -> YAML? {
    .of(["cookie": .of(["name": .text(name), "set_by": "server"])])
  }

  private func cookieAffinity() -> YAML? {
    guard backend.isHTTP, let line = backend.last(of: "cookie appsession") else { return nil }
    let marked = servers.filter { $0.options.has("cookie") }
    guard line[0] == "appsession" || line.words.contains("dynamic") || !marked.isEmpty else {
      line.note(
        .changed, "No server has a cookie value, so sessions were not sticky in HAProxy either. Afloat sends no cookie."
      )
      return nil
    }
    guard line[1].isToken else {
      line.note(
        loss, "Afloat cannot use this cookie name, so clients lose their affinity. Set `affinity: cookie` in the pool.")
      return nil
    }
    if line.words(from: 2).contains("prefix") {
      line.note(
        .incomplete,
        "Existing sessions end at the migration, since Afloat does not remove HAProxy's prefix from their cookies.")
    } else {
      line.note(.changed, "Afloat uses its own cookie values, so clients may change servers once, at the migration.")
    }
    guard line.words.contains("insert") else { return Self.cookieOfServer(line[1]) }
    if servers.count > 1, let other = siblings.first(withCookie: line[1], besides: backend) {
      line.note(
        .changed,
        "This pool and \(other.name) now choose their servers independently. "
          + "If one browser can use both, each adds a suffix to this cookie's name.")
    }
    return .of(["cookie": insertedCookie(line)])
  }

  private func insertedCookie(_ line: Directive) -> YAML? {
    line.note(
      .changed,
      "This line becomes `affinity.cookie`. Whatever the line's options, Afloat marks the cookie HttpOnly, "
        + "sets it only when its value changes, and does not strip it from requests.")
    for word in line.words where word.isOne(of: "domain maxidle postonly preserve") {
      line.note(
        word == "domain" ? loss : .missing,
        "\(word): this option is not supported, so it is ignored. "
          + "The options of `affinity.cookie` include name, max_age, secure and same_site.")
    }
    let text = line.words(from: 2).joined(separator: " ").lowercased()
    let site = ["strict", "lax", "none"].first { text.contains("samesite=\($0)") }
    return .of([
      "name": .text(line[1]), "secure": text.contains("secure") || site == "none" ? "yes" : nil,
      "same_site": site.map(YAML.word), "private": line.words(from: 2).contains("nocache") ? "yes" : nil,
      "max_age": line.words.value(after: "maxlife").flatMap {
        line.duration(Int($0) == nil ? $0 : $0 + "s", 1000...35_996_400_000)
      },
    ])
  }

  private func tableAffinity(_ group: inout YAML?) -> YAML? {
    let rules = backend.all("stick")
    for sample in rules.map({ Sample($0[2]) }) {
      let isCookie = backend.isHTTP && sample.name.isOne(of: "cook cookie res.cook") && sample.argument.isToken
      guard isCookie || sample.name == "src" else { continue }
      if isCookie, !rules.contains(where: { $0[1] == "store-response" }) {
        rules[0].note(
          loss, "Sessions now stick only if this pool's servers set the cookie. Otherwise use `balance.hash` with it.")
      }
      for rule in rules {
        let own = Sample(rule[2])
        let isKept = isCookie ? own.name.contains("cook") && own.argument == sample.argument : rule[2] == "src"
        rule.note(
          isKept ? .changed : loss,
          isCookie
            ? "The stick table becomes `affinity.cookie` for all requests: Afloat adds a server ID to the application's cookie."
            : "The stick table becomes `affinity: source` for all requests: "
              + "Afloat picks the server by a hash of the client's address."
        )
        group = sharedGroup(rule, among: siblings.sharingTables(with: backend), isBySource: !isCookie) { _ in true }
      }
      if !isCookie, let line = backend.all("balance").last, line[1].isOne(of: "leastconn first") {
        line.note(
          loss,
          "This algorithm no longer applies: the stick table becomes `affinity: source`, "
            + "which picks a server by client address, regardless of load.")
      }
      return isCookie ? Self.cookieOfServer(sample.argument) : "source"
    }
    if !rules.isEmpty, rules.allSatisfy({ $0[2].hasSuffix("payload_lv(43,1)") }) {
      for rule in rules {
        rule.note(
          loss,
          "Afloat cannot stick on the TLS session ID, so the pool gets `affinity: source`. "
            + "A client that changes its address may reach another server, and clients behind one address share a server."
        )
      }
      return "source"
    }
    rules.forEach(noteLostStickiness)
    return nil
  }

  private func noteLostStickiness(of rule: Directive) {
    guard loss == .incomplete else {
      return rule.note(.needless, "This rule is not needed, because the backend has only one server.")
    }
    guard Sample(rule[2]).name.isOne(of: SingleWriter.samples) else {
      return rule.note(
        .incomplete,
        "Afloat cannot stick on this value, so sessions are no longer sticky. "
          + "Set \(backend.isHTTP ? "`affinity` (source or cookie) or `balance.hash`" : "`affinity: source`") in the pool instead."
      )
    }
    let active = servers.filter { !$0.options.has("backup") && !$0.options.has("disabled") }
    rule.note(
      .incomplete,
      active.count > 1 || servers[0].line[0] == "server-template"
        ? "HAProxy kept all clients on one server; Afloat uses all servers. Mark all but one as backup, and import again."
        : "After a failover, HAProxy kept all clients on the backup. Afloat sends new ones to the first server as soon as it "
          + "recovers. To prevent that, put the failed server into maintenance with `afloat server`.")
  }
}
