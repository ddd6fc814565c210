// `routes:` of a listener – what happens to which requests. Matches are in ReadRouteMatch.swift.

import Control
import Primitives
import Templates

extension Reader {
  static let maximumRoutes = 4096
  private static let routeShape = "{match: {host: www.example.org}, pool: app}"
  private static let actions = ["pool", "redirect", "respond", "static", "split"]
  private static let routeKeys = Keys(
    ["name", "match"] + actions + ["headers", "rewrite", "rate_limit", "auth", "compress", "cache", "log", "exempt"])
  /// Longest texts, in bytes.
  private static let largestValue = 1024
  private static let largestBody = 16 * 1024

  func routes(
    _ field: Field, _ listener: ListenerConfiguration, _ pools: [PoolConfiguration], hasPools: Bool,
    _ references: inout References
  ) -> [RouteConfiguration] {
    guard let items = list(field, item: Self.routeShape) else { return [] }
    if items.isEmpty { add(field.position, "\(field.path) is empty", "for instance [\(Self.routeShape)]") }
    guard items.count <= Self.maximumRoutes else {
      addExcess(
        field.position, "\(field.path) has \(items.count) entries", "at most \(Self.maximumRoutes) are supported")
      return []
    }
    var routes: [RouteConfiguration] = []
    var catchAll: Position?
    for (index, item) in items.enumerated() {
      guard let fields = self.fields(item, Self.routeKeys, shape: Self.routeShape) else { continue }
      if let catchAll {
        let remedy =
          "the route at line \(catchAll.line) has no `match`, so it takes every request; move that route to the end"
        add(item.position, "\(item.path) is never reached", remedy)
      }
      let isTCP = listener.mode == .tcp
      if isTCP {
        refuseHTTPOnly(
          fields,
          [
            "redirect", "respond", "static", "headers", "rewrite", "rate_limit", "auth", "compress", "cache", "log",
          ])
      }
      let name = routeName(fields["name"], default: "\(listener.name)/\(index)", &references)
      references.routePositions[name] = item.position
      var route = RouteConfiguration(name: name, action: .pool(""))
      let count = problems.count
      if let match = fields["match"] { readMatch(match, isTCP: isTCP, into: &route) }
      let takesAll = route.match.isEmpty && route.exception.isEmpty && problems.count == count
      func usePool(_ name: String, _ field: Field) {
        checkPool(name, field, listener.mode, pools, hasPools, &references)
      }
      route.split = fields["split"].flatMap { split($0, usePool) }
      guard let action = action(item, fields, of: route, usePool) else { continue }
      route.action = action
      route.auth = fields["auth"].flatMap { auth($0, usePool) }
      route.cache = fields["cache"].flatMap { cache($0, of: route) }
      route.compress = fields["compress"].flatMap(compression)
      route.log = flag(fields["log"]) ?? true
      if flag(fields["exempt"]) == true { references.exemptRoutes.insert(name) }
      // What is wrong in a match says nothing of what it was meant to take.
      if takesAll { catchAll = item.position }
      if let headers = fields["headers"] { readHeaders(headers, of: listener, into: &route) }
      if let limit = fields["rate_limit"] { route.rateLimit = rateLimit(limit) }
      if let rewrite = fields["rewrite"] {
        switch action {
        case .pool, .files: readRewrite(rewrite, into: &route)
        case .redirect, .respond:
          add(rewrite.keyPosition, "\(rewrite.path) has no meaning for a \(key(of: action))", "remove it")
        }
      }
      routes.append(route)
    }
    return routes
  }

  private func routeName(_ field: Field?, default usual: String, _ references: inout References) -> String {
    guard let field, let name = self.name(field, "route") else { return usual }
    if !references.routes.insert(name).inserted {
      add(
        field.position, "\(field.path): another route is called \"\(name)\" too",
        "route names must be unique across all listeners")
    }
    return name
  }

  // MARK: Actions

  private func action(
    _ item: Field, _ fields: Fields, of route: RouteConfiguration, _ usePool: (String, Field) -> Void
  ) -> RouteConfiguration.Action? {
    let found = Self.actions.filter { fields[$0] != nil }
    guard found.count == 1, let key = found.first, let field = fields[key] else {
      let words = found.isEmpty ? "has no action" : "has more than one action: \(found.joined(separator: " and "))"
      add(item.position, "\(item.path) \(words)", "set exactly one of \(Self.actions.joined(separator: ", "))")
      return nil
    }
    switch key {
    case "redirect": return redirect(field, patterns: route.match.pathPatterns)
    case "split": return route.split?.max { $0.weight < $1.weight }.map { .pool($0.pool) }
    case "respond": return respond(field, usual: 200)
    case "static": return files(field)
    default:
      guard let pool = name(field, "pool") else { return nil }
      usePool(pool, field)
      return .pool(pool)
    }
  }

  private func split(_ field: Field, _ usePool: (String, Field) -> Void) -> [PoolShare]? {
    let shape = "{app: 95, canary: 5}"
    guard let entries = named(field, "pool", maximum: 8, shape: shape) else { return nil }
    let shares = entries.compactMap { name, entry -> PoolShare? in
      usePool(name, entry)
      let percent = entry.text?.last == "%" ? percent(entry) : integer(entry, 0...100)
      return percent.map { PoolShare(pool: name, percent: $0) }
    }
    let total = shares.reduce(0) { $0 + $1.percent }
    if shares.count == entries.count, total != 100 {
      add(
        field.position, "\(field.path): the shares total \(total)",
        "write percentages that total 100, for instance \(shape)")
    }
    return shares
  }

  private func redirect(_ field: Field, patterns: [String]) -> RouteConfiguration.Action? {
    let shape = "{to: \"https://www.{host}{uri}\"}"
    guard let fields = self.fields(field, Keys(["to", "status"]), shape: shape) else { return nil }
    let status = integer(fields["status"], 301...308) ?? 301
    if ![301, 302, 303, 307, 308].contains(status), let field = fields["status"] {
      add(field.position, "\(field.path): \(status) is not a redirect status", "301, 302, 303, 307 or 308")
    }
    guard
      let to = required(
        fields, "to", "for instance \"https://www.{host}{uri}\"", { redirectTarget($0, patterns: patterns) })
    else {
      return nil
    }
    return .redirect(to: to, status: status)
  }

  /// `usual`: the status where none is given.
  func respond(_ field: Field, usual: Int) -> RouteConfiguration.Action? {
    let keys = Keys(["status", "body", "headers"])
    guard let fields = self.fields(field, keys, shape: "{status: \(usual), body: \"pong\\n\"}") else { return nil }
    let status = integer(fields["status"], 200...599) ?? usual
    var body = ""
    if let field = fields["body"], !field.isEmpty {
      if let text = field.text { body = text } else { wrongType(field, "text", example: "\"pong\\n\"") }
      if body.utf8.count > Self.largestBody {
        add(field.position, "\(field.path) has \(body.utf8.count) bytes", "at most \(Self.largestBody) are supported")
      }
      if !body.isEmpty, [204, 205, 304].contains(status) {
        add(field.position, "\(field.path): a response with status \(status) cannot have a body", "remove `body`")
      }
    }
    let lines = fields["headers"].map { headerFields($0, isRequest: false) } ?? []
    return .respond(status: status, body: body, fields: lines)
  }

  private func key(of action: RouteConfiguration.Action) -> String {
    if case .redirect = action { "redirect" } else { "fixed response" }
  }

  func files(_ field: Field) -> RouteConfiguration.Action? {
    let shape = "{root: /srv/www, index: index.html}"
    guard let fields = self.fields(field, Keys(["root", "index"]), shape: shape),
      let root = required(fields, "root", "for instance /srv/www", { text($0, "a directory", example: "/srv/www") })
    else { return nil }
    if !root.hasPrefix("/") || root.utf8.contains(0) || root.utf8.count > 1024 {
      add(
        fields["root"]?.position ?? field.position,
        "\(field.path).root: \"\(root.abbreviated)\" is not an absolute path",
        "for instance /srv/www")
      return nil
    }
    var index = "index.html"
    if let field = fields["index"], let name = text(field, "the name of a file", example: "index.html") {
      if name.contains("/") || name.hasPrefix(".") || name.utf8.contains(0) || name.utf8.count > 255 {
        add(
          field.position, "\(field.path): \"\(name.abbreviated)\" is not a valid index file name",
          "use a name without a slash or a leading dot, for instance index.html")
      }
      index = name
    }
    return .files(root: root, index: index)
  }

  // MARK: Heads

  private func readHeaders(
    _ field: Field, of listener: ListenerConfiguration, into route: inout RouteConfiguration
  ) {
    let keys = Keys(["request", "response", "on_response", "always"])
    guard let fields = self.fields(field, keys, shape: "{response: {set: {X-Frame-Options: DENY}}}") else { return }
    if let request = fields["request"] {
      let mayForward: Bool = listener.forwardedStyle == .none || listener.forwardedStyle == .xForwardedFor
      route.requestFields = edits(request, of: route, isRequest: true, mayForward: mayForward)
      switch route.action {
      case .pool: break
      case .redirect, .respond, .files:
        add(request.keyPosition, "\(request.path) has no effect: this route does not forward to a pool", "remove it")
      }
    }
    route.responseFields = fields["response"].map { edits($0, of: route, isRequest: false) } ?? FieldEdits()
    route.onResponse = fields["on_response"].map { responseRules($0, of: route) } ?? []
    route.editsRefusals = flag(fields["always"]) ?? false
    let all =
      [(fields["response"], route.responseFields)] + route.onResponse.map { (fields["on_response"], $0.edits) }
    for case (let response?, let own) in all {
      let names = (own.set + own.add).map(\.name) + own.remove
      for name in names {
        if name.lowercased() == listener.servedByHeader?.lowercased() {
          add(
            response.position, "\(response.path): \(name) is written by served_by_header of listener \(listener.name)",
            "remove either this header or served_by_header")
        }
        if case .files = route.action, HTTPWords.ofFiles.contains(name.lowercased()) {
          add(
            response.position, "\(response.path): \(name) cannot be changed",
            "a static route sets this header itself; remove it")
        }
      }
    }
  }

  /// `mayForward`: the balancer itself writes no X-Forwarded-*.
  private func edits(_ field: Field, of route: RouteConfiguration, isRequest: Bool, mayForward: Bool = false)
    -> FieldEdits
  {
    fields(field, Keys(["set", "add", "remove"]), shape: "{set: {NAME: VALUE}, remove: [NAME]}")
      .map { edits(in: $0, of: route, isRequest: isRequest, mayForward: mayForward) } ?? FieldEdits()
  }

  func edits(in fields: Fields, of route: RouteConfiguration, isRequest: Bool, mayForward: Bool = false) -> FieldEdits {
    var edits = FieldEdits()
    if let set = fields["set"] {
      edits.set = headerFields(set, of: route, isRequest: isRequest, mayForward: mayForward)
    }
    if let add = fields["add"] {
      edits.add = headerFields(add, of: route, isRequest: isRequest, mayForward: mayForward)
    }
    if let remove = fields["remove"], let items = list(remove, orOne: true, item: "Server") {
      for item in items {
        if let name = text(item, "the name of a header", example: "Server"),
          checkHeaderName(name, item.position, item.path, isRequest: isRequest, mayForward: mayForward)
        {
          edits.remove.append(name)
        }
      }
    }
    return edits
  }

  /// A map of NAME: VALUE or NAME: [VALUE, …]. Only with a `route` can values be templates.
  func headerFields(_ field: Field, of route: RouteConfiguration? = nil, isRequest: Bool, mayForward: Bool = false)
    -> [FieldText]
  {
    guard case .mapping(let pairs) = field.value.content else {
      if !field.isEmpty { wrongType(field, "a map of headers", example: "{X-Frame-Options: DENY}") }
      return []
    }
    if pairs.count > 64 { add(field.position, "\(field.path) has \(pairs.count) entries", "at most 64 are supported") }
    var result: [FieldText] = []
    for pair in pairs {
      let path = "\(field.path).\(pair.key.abbreviated)"
      guard checkHeaderName(pair.key, pair.keyPosition, path, isRequest: isRequest, mayForward: mayForward) else {
        continue
      }
      let values = Field(path: path, keyPosition: pair.keyPosition, value: pair.value)
      for item in list(values, orOne: true, item: "DENY") ?? [] {
        if let route, case .mapping = item.value.content {
          let text = template(
            item, for: isRequest ? .requestHeader : .responseHeader, patterns: route.match.pathPatterns)
          result.append(FieldText(name: pair.key, value: text ?? ""))
          result[result.count - 1].isTemplate = true
          continue
        }
        guard let text = text(item, "the value of a header", example: "DENY") else { continue }
        guard HTTPWords.isFieldValue(text), text.utf8.count <= Self.largestValue else {
          let remedy =
            "use one line of printable ASCII without leading or trailing spaces, at most \(Self.largestValue) bytes"
          add(item.position, "\(item.path): this is not a valid header value", remedy)
          continue
        }
        result.append(FieldText(name: pair.key, value: text))
      }
    }
    return result
  }

  private func checkHeaderName(
    _ name: String, _ position: Position, _ path: String, isRequest: Bool, mayForward: Bool
  ) -> Bool {
    guard name.utf8.count <= 64, HTTPWords.isToken(name) else {
      add(position, "\(path): \"\(name.abbreviated)\" is not a valid header name", "for instance X-Frame-Options")
      return false
    }
    let lower = name.lowercased()
    if HTTPWords.ofOneHop.contains(lower) {
      add(position, "\(path): \(name) is a hop-by-hop header; the balancer writes it itself", "remove it")
    } else if isRequest, lower == "host" {
      add(
        position, "\(path): a route cannot change the Host header", "it is passed on as the client sent it; remove it")
    } else if isRequest, HTTPWords.ofForwarding.contains(lower), !mayForward {
      add(
        position, "\(path): \(name) is set by the balancer",
        "to change this header in a route, set `forwarded: {style: none}` in the listener; "
          + "to drop a trusted proxy's value, leave the header out of `forwarded.keep`")
    } else if !isRequest, lower == "date" {
      add(position, "\(path): a route cannot change the Date header", "remove it")
    } else {
      return true
    }
    return false
  }

  private func rateLimit(_ field: Field) -> RouteConfiguration.RateLimit? {
    let keys = Keys(["per", "requests", "every", "burst"])
    let shape = "{per: source, requests: 100, every: 1s}"
    guard let fields = self.fields(field, keys, shape: shape) else { return nil }
    let requests = required(
      fields, "requests", "the number of requests allowed in each period", { integer($0, 1...1_000_000) })
    let every = duration(fields["every"], .milliseconds(1) ... .seconds(24 * 3600), example: "1s") ?? .seconds(1)
    let burst = integer(fields["burst"], 1...1_000_000)
    var header: String?
    if let per = fields["per"] {
      guard let name = rateKey(per) else { return nil }
      header = name.isEmpty ? nil : name
    }
    return requests.map { .init(requests: $0, every: every, burst: burst ?? $0, field: header) }
  }

  /// Empty for `source`, else the name behind `header`.
  private func rateKey(_ field: Field) -> String? {
    let words = (field.text ?? "").split(separator: " ").map(String.init)
    if words == ["source"] { return "" }
    if words.count == 2, words[0] == "header", HTTPWords.isToken(words[1]), words[1].utf8.count <= 64 {
      return words[1]
    }
    add(
      field.position, "\(field.path) cannot be \(field.value.kind)",
      "write `source` or `header NAME`, for instance `header X-Api-Key`")
    return nil
  }
}
