// A listener's routes as the workers read them: texts ready to be compared and copied, answers ready to be sent. A listener
// without routes has an empty buffer and pays one comparison.

internal import Control
internal import HTTP1
internal import Passwords
internal import Patterns
internal import Primitives
internal import Routing
internal import Templates

/// What a route adds to a head and takes away from it.
struct EditsRecord {
  /// Whole lines with their CR LF.
  var lines: Text
  /// Names in lower case.
  var cut: UnsafeBufferPointer<Text>
  /// It sets or removes X-Request-ID.
  var decidesRequestID = false
  /// It names X-Forwarded-Port.
  var decidesPort = false
  /// It names Strict-Transport-Security.
  var decidesHSTS = false

  var isEmpty: Bool { lines.isEmpty && cut.isEmpty }
}

enum RouteAction {
  case pool
  /// Status line and fields up to Location's value.
  case redirect(head: Text, TemplateParts)
  /// Status line, fields and Content-Length; then the body.
  case respond(head: Text, body: Text)
  /// Both end with a zero, which their counts leave out.
  case files(root: Text, index: Text)
}

/// A limit of requests per source, or per value of a field.
struct RateRecord {
  var rule: RateRule
  /// Which bucket of a source or value: the route's.
  var name: UInt64
  /// In lower case; empty: per source.
  var field: Text
}

struct RouteRecord {
  var name: Text
  /// What stays of it from one configuration to the next (`RouteConfiguration.identity`).
  var identity: UInt64
  /// Of its figures.
  var slot: Int32
  var match: RouteMatch
  /// Only exact paths match: with "/" at its end a path is another route's.
  var isExact: Bool
  /// It has `auth`, responds with 4xx, or diverts strangers.
  var protects = false
  /// It has `auth`, or responds with 401 or 403. A 404 may only hide one name of a public file.
  var restrictsAccess = false
  /// An earlier route restricts access.
  var followsRestriction = false
  /// It refuses certain paths with 4xx, or diverts strangers from them. A 410 only says that a page is gone.
  var deniesPaths: Bool = false
  var allowList: AllowList?
  /// It protects, and tests a header.
  var guardsByHeader = false
  /// It tests a header under `not`.
  var exceptsByHeader = false
  var action: RouteAction
  /// `nobody` where no server gets the request.
  var pool: PoolSlot
  var request: EditsRecord
  var response: EditsRecord
  var rewrite: PrefixRewrite?
  var rate: RateRecord?
  var layers: UnsafePointer<RouteLayers>?
  /// See `RefusalHeaders`.
  var refusalRules = ResponseRules(start: nil, count: 0)

  var auth: UnsafePointer<AuthRecord>? { layers?.pointee.auth }
  var servesFiles: Bool { if case .files = action { true } else { false } }
  /// It responds or redirects, so its requests reach no server and no file.
  var isTerminal: Bool { !pool.exists && !servesFiles }
}

/// Builds the records; what they point to lives in `memory`.
struct RouteBuilder {
  let memory: RecordMemory
  /// Slots of the pools.
  let pools: [String: PoolSlot]
  let passwords: PasswordChecker?
  /// The address lists, by path.
  let lists: [String: AddressTable]
  /// The usable password files, by path.
  var users: [String: PasswordTable] = [:]
  /// See `BalancerConfiguration.ownCookies`.
  var cookies: [String: String] = [:]
  var distinctCookies: [String] = []

  /// `slots`: one per route.
  func records(
    _ listener: ListenerConfiguration, slots: [Int]
  ) throws(BalancerFault) -> UnsafeBufferPointer<RouteRecord> {
    var records: [RouteRecord] = []
    let (diverting, allowLists) = (listener.placesDivertingStrangers, listener.allowLists)
    for (place, route) in listener.routes.enumerated() {
      var record = try record(route, slots[place], listener, divertsStrangers: diverting.contains(place))
      record.allowList = allowLists[place]
      record.followsRestriction = records.last.map { $0.restrictsAccess || $0.followsRestriction } ?? false
      records.append(record)
    }
    return memory.keep(records)
  }

  private func record(
    _ route: RouteConfiguration, _ slot: Int, _ listener: ListenerConfiguration, divertsStrangers: Bool
  ) throws(BalancerFault) -> RouteRecord {
    var record = RouteRecord(
      name: memory.text(route.name), identity: route.identity, slot: Int32(slot),
      match: RouteMatch(
        conditions: try conditions(route.match, route.name), exceptions: try conditions(route.exception, route.name)),
      isExact: !route.match.paths.isEmpty, action: .pool, pool: .nobody, request: edits(route.requestFields),
      response: edits(route.responseFields),
      rewrite: route.rewrite.map { PrefixRewrite(from: memory.text($0.from), to: memory.text($0.to)) })
    if let limit = route.rateLimit {
      // Another rate gets new buckets, because a client may wait for hours in those of the old one.
      let terms: String = "\(listener.name) \(limit.requests) \(limit.every.nanoseconds) \(limit.burst)"
      record.rate = RateRecord(
        rule: RateRule(requests: limit.requests, every: limit.every, burst: limit.burst),
        name: StableHash.combine(StableHash.hash(terms), route.identity),
        field: memory.text(limit.field?.lowercased() ?? ""))
    }
    var target: [TemplatePart] = []
    switch route.action {
    case .files(let root, let index):
      record.action = .files(root: memory.terminated(root), index: memory.terminated(index))
    case .pool(let name):
      guard let pool = pools[route.shares.pools.first ?? name] else {
        throw BalancerFault(
          "route \(route.name) of listener \(listener.name) refers to pool \(name), which does not exist")
      }
      record.pool = pool
    case .redirect(let to, let status):
      target = try memory.template(to, for: .url)
      let lifetime = route.hasBoundedRedirect ? "Cache-Control: max-age=\(RouteConfiguration.redirectSeconds)\r\n" : ""
      let head = memory.text("\(PreparedAnswer.statusLine(status))\(lifetime)Content-Length: 0\r\nLocation: ")
      record.action = .redirect(head: head, memory.keep(target))
    case .respond(let status, let body, let fields):
      let cut = Set((route.responseFields.remove + route.responseFields.set.map(\.name)).map { $0.lowercased() })
      let head = PreparedAnswer.head(status, body, fields) { cut.contains($0.lowercased()) }
      record.action = .respond(head: memory.text(head), body: memory.text(body))
      record.deniesPaths = route.protects && route.testsPath && status != 410
      record.restrictsAccess = status == 401 || status == 403 || status == 503 && route.protects
    }
    record.protects = route.protects
    if divertsStrangers { (record.protects, record.deniesPaths) = (true, route.testsPath) }
    if route.auth != nil { record.restrictsAccess = true }
    record.guardsByHeader = route.match.testsHeader && record.protects
    record.exceptsByHeader = route.exception.testsHeader
    record.layers = try layers(of: route, in: listener, redirect: target)
    var refusalRules: [ResponseRuleRecord] = []
    for rule in RefusalHeaders.rules(of: route) { refusalRules.append(try ResponseRuleRecord(rule, memory)) }
    record.refusalRules = memory.keep(refusalRules)
    return record
  }

  private func edits(_ edits: FieldEdits) -> EditsRecord {
    let lines = (edits.set + edits.add).filter { !$0.isTemplate }.map { "\($0.name): \($0.value)\r\n" }.joined()
    let names = edits.remove + edits.set.map(\.name)
    return EditsRecord(
      lines: memory.text(lines), cut: memory.keep(names.map { memory.text($0.lowercased()) }),
      decidesRequestID: names.contains { $0.lowercased() == "x-request-id" },
      decidesPort: (names + edits.add.map(\.name)).contains { $0.lowercased() == "x-forwarded-port" },
      decidesHSTS: (names + edits.add.map(\.name)).contains { $0.lowercased() == "strict-transport-security" })
  }

  /// The cheap ones first.
  func conditions(
    _ match: RouteConfiguration.Match, _ route: String, ignoresCase: (_ pathPattern: String) -> Bool = { _ in false }
  ) throws(BalancerFault) -> UnsafeBufferPointer<RouteCondition> {
    var conditions: [RouteCondition] = []
    if !match.methods.isEmpty { conditions.append(.method(texts(match.methods))) }
    if match.testsSource { conditions.append(.source(addresses(match.sources, match.sourceFiles))) }
    if match.testsPeer { conditions.append(.peer(addresses(match.peers, match.peerFiles))) }
    for hosts in [match.hosts, match.serverNames] where !hosts.isEmpty {
      let rules = hosts.map { host in
        let isWildcard = host.hasPrefix("*")
        return HostRule(name: memory.text(String(host.dropFirst(isWildcard ? 1 : 0))), isWildcard: isWildcard)
      }
      conditions.append(.host(memory.keep(rules)))
    }
    if !match.paths.isEmpty { conditions.append(.path(texts(match.paths))) }
    if !match.pathPrefixes.isEmpty { conditions.append(.pathPrefix(texts(match.pathPrefixes))) }
    for field in match.fields {
      conditions.append(.field(name: memory.text(field.name.lowercased()), values: texts(field.values)))
    }
    conditions += match.query.map { .parameter(name: memory.text($0.name), values: texts($0.values)) }
    conditions += match.cookies.map { .cookie(name: memory.text($0.name), values: texts($0.values)) }
    if let names = match.clientCertificate { conditions.append(.certificate(texts(names))) }
    if !match.serverNamePatterns.isEmpty {
      conditions.append(.serverNamePattern(try compiled(match.serverNamePatterns, route)))
    }
    if !match.pathPatterns.isEmpty {
      conditions.append(.pathPattern(try compiled(match.pathPatterns, route, ignoresCase: ignoresCase)))
    }
    for field in match.fieldPatterns {
      conditions.append(
        .fieldPattern(name: memory.text(field.name.lowercased()), patterns: try compiled(field.values, route)))
    }
    return memory.keep(conditions)
  }

  func compiled(
    _ texts: [String], _ route: String, captures: Bool = false, ignoresCase: (String) -> Bool = { _ in false }
  )
    throws(BalancerFault) -> UnsafeBufferPointer<Pattern>
  {
    var patterns: [Pattern] = []
    for text in texts {
      do throws(PatternFault) {
        // Otherwise "%0A" would lead a path past `^/admin/.*$`.
        patterns.append(
          memory.pattern(try Pattern(text, captures: captures, ignoresCase: ignoresCase(text), dotMatchesAll: true)))
      } catch {
        throw BalancerFault("route \(route): \(text) is not a valid regular expression: \(error.message)")
      }
    }
    return memory.keep(patterns)
  }

  func addresses(_ networks: [AddressPrefix], _ files: [String]) -> AddressSets {
    let tables = (networks.isEmpty ? [] : [AddressTable(networks)]) + files.compactMap { lists[$0] }
    return memory.keep(tables.map { memory.object($0).takeUnretainedValue().set })
  }

  func texts(_ texts: [String]) -> UnsafeBufferPointer<Text> { memory.keep(texts.map { memory.text($0) }) }
}

extension RouteConfiguration.Match {
  fileprivate var testsHeader: Bool { !fields.isEmpty || !fieldPatterns.isEmpty }
}

/// `respond` of a route or a pool.
enum PreparedAnswer {
  static func statusLine(_ status: Int) -> String { "HTTP/1.1 \(status) \(LocalResponse.phrase(status))\r\n" }

  /// Status line, fields and Content-Length. `isCut`: a field of that name is left out.
  static func head(_ status: Int, _ body: String, _ fields: [FieldText], isCut: (String) -> Bool) -> String {
    var fields = fields
    if !body.isEmpty, !fields.contains(where: { $0.name.lowercased() == "content-type" }) {
      fields.append(FieldText(name: "Content-Type", value: "text/plain; charset=utf-8"))
    }
    var head = statusLine(status)
    for field in fields where !isCut(field.name) { head += "\(field.name): \(field.value)\r\n" }
    if status != 204 && status != 304 { head += "Content-Length: \(body.utf8.count)\r\n" }
    return head
  }
}
