// The findings in values that the balancer sends or looks for: headers, redirects, rewrites, health checks and the access log.

import Control

extension Lint {
  // MARK: Routes

  mutating func reviewValues(of route: RouteConfiguration, in listener: ListenerConfiguration) {
    let owner = "route \(route.name)"
    switch route.action {
    case .pool: break
    case .redirect(let target, _): add(owner, "redirect.to", variables.misreading(of: target, in: .template))
    case .respond(_, let body, let fields): reviewResponse(owner, "respond", body, fields)
    case .files(let root, let index): reviewFiles(owner, "static", root, index)
    }
    review(route.requestFields, owner, "headers.request")
    review(route.responseFields, owner, "headers.response")
    for rule in route.onResponse {
      review(rule.edits, owner, "headers.on_response")
      for field in rule.match.fields + (rule.exception?.fields ?? []) {
        add(owner, "headers.on_response.match.header", syntax.name(field.name))
        for value in field.values {
          let found = headerValue(value, named: field.name, hasRegexKey: false)
          add(owner, "headers.on_response.match.header.\(field.name)", found)
        }
      }
    }
    reviewRewrites(of: route, owner)
    var copied: [String] = []
    switch route.auth {
    case .basic(_, realm: "off"):
      add("\(owner): auth.realm \"off\" is only a name, so a password is asked (remove `auth`)")
    case .basic(_, let realm): add(owner, "auth.realm", fixed(realm))
    case .forward(_, let path, let copy):
      add(owner, "auth.forward.path", fixed(path))
      // A client's own header of the intended name then reaches the application.
      for name in copy { add(owner, "auth.forward.copy", syntax.name(name), exposing: listener) }
      copied = copy
    case nil: break
    }
    if let name = route.rateLimit?.field, !copied.contains(name.lowercased()) {
      add(owner, "rate_limit.per", requestHeader(name, of: listener))
    }
  }

  private mutating func reviewRewrites(of route: RouteConfiguration, _ owner: String) {
    if let prefix = route.rewrite {
      let remedy = "write the plain prefix; for a pattern, use match.path_regex with rewrite.path"
      for (key, text) in [("from", prefix.from), ("to", prefix.to)] {
        let found = fixed(text) ?? syntax.path(text, isPrefix: key == "from")
        add(owner, "rewrite.prefix.\(key)", found.map { Misreading($0.effect, $0.fact, remedy) })
      }
    }
    if let path = route.pathRewrite {
      let found = variables.misreading(of: path, in: path.contains("{") ? .template : .literal)
      add(owner, "rewrite.path", found)
    }
    for rewrite in route.locationRewrites {
      add(
        owner, "rewrite.location.from", syntax.exactValue(rewrite.from) { _ in "write the plain beginning of the URL" })
      for (key, text) in [("from", rewrite.from), ("to", rewrite.to)] {
        add(
          owner, "rewrite.location.\(key)",
          variables.misreading(of: text, in: text.contains("{") ? .template : .literal))
      }
    }
  }

  private mutating func review(_ edits: FieldEdits, _ owner: String, _ key: String) {
    for name in edits.remove { add(owner, "\(key).remove", editedName(name)) }
    for (operation, fields) in [("set", edits.set), ("add", edits.add)] {
      for field in fields {
        add(owner, "\(key).\(operation)", editedName(field.name))
        let context: ForeignVariable.Context = field.isTemplate ? .template : .literal
        let found = variables.misreading(of: field.value, in: context, isSecret: isSecret(field.name))
        add(owner, "\(key).\(operation).\(field.name)", found)
      }
    }
  }

  /// Caddy puts the operation in front of the name.
  private func editedName(_ name: String) -> Misreading? {
    guard let sign = name.first, "+-".contains(sign) else { return syntax.name(name) }
    return .missing(
      name, "is a literal name, sign included", "put \(name.dropFirst()) under `\(sign == "+" ? "add" : "remove")`")
  }

  private mutating func reviewResponse(_ owner: String, _ key: String, _ body: String, _ fields: [FieldText]) {
    // A page with a script has variables of its own.
    if !probe.finds("(?i)<script|function|=>", in: body) { add(owner, "\(key).body", fixed(body, hasGroups: false)) }
    reviewFixed(fields, owner, "\(key).headers")
  }

  private mutating func reviewFixed(_ fields: [FieldText], _ owner: String, _ key: String) {
    for field in fields {
      add(owner, key, editedName(field.name))
      add(owner, "\(key).\(field.name)", fixed(field.value))
    }
  }

  private mutating func reviewFiles(_ owner: String, _ key: String, _ root: String, _ index: String) {
    add(owner, "\(key).root", fixed(root))
    let isList = probe.finds(#"\.\w+,? +\S+\.\w+$|\*"#, in: index)
    add(
      owner, "\(key).index", isList ? .missing(index, "is one literal file name", "name a single file") : fixed(index))
  }

  private func fixed(_ text: String?, hasGroups: Bool = true) -> Misreading? {
    text.flatMap { variables.misreading(of: $0, in: .fixed, hasGroups: hasGroups) }
  }

  // MARK: Pools and the log

  mutating func review(_ pool: PoolConfiguration) {
    let owner = "pool \(pool.name)"
    for server in pool.servers { add(owner, "servers.\(server.name).host", fixed(server.host)) }
    if case .hash(.cookie(let name)) = pool.balance { add(owner, "balance.hash.cookie", syntax.name(name)) }
    if case .cookie(let name, _, _, _) = pool.affinity { add(owner, "affinity.cookie.name", syntax.name(name)) }
    switch pool.whenAllDown {
    case .respond(_, let body, let fields): reviewResponse(owner, "when_all_down.respond", body, fields)
    case .files(let root, let index): reviewFiles(owner, "when_all_down.static", root, index)
    case .error, .pool: break
    }
    reviewFixed(pool.check.headers, owner, "check.headers")
    switch pool.check.kind {
    case .http(let path, _, let host, let expect):
      add(owner, "check.http", fixed(path))
      add(owner, "check.host", fixed(host))
      add(
        owner, "check.expect.body_contains",
        expect.bodyContains.flatMap { syntax.expectedText($0, remedy: "use body_regex") })
      add(owner, "check.expect.body_regex", expect.bodyPattern.flatMap(syntax.bodyPattern))
    case .tcp(let send, let expect):
      reviewStep(owner, "check.tcp", send, expect)
      for step in pool.check.laterSteps { reviewStep(owner, "check.tcp", step.send, step.expect) }
    case .udp(let send, let expect): reviewStep(owner, "check.udp", send, expect ?? [])
    case .none, .grpc, .script, .database, .dns, .login: break
    }
  }

  private mutating func reviewStep(_ owner: String, _ key: String, _ send: [UInt8], _ expect: [UInt8]) {
    /// Empty for binary data, which has no spelling.
    func text(_ bytes: [UInt8]) -> String {
      bytes.allSatisfy { (32...126).contains($0) || $0 == 10 || $0 == 13 } ? String(decoding: bytes, as: UTF8.self) : ""
    }
    add(owner, "\(key).send", syntax.escapes(in: text(send)))
    let found = syntax.expectedText(text(expect), remedy: "write a literal part of the response")
    add(owner, "\(key).expect", found ?? syntax.escapes(in: text(expect)))
  }

  mutating func review(_ log: AccessLogConfiguration) {
    add("the access log", "format.template", log.template.flatMap { variables.misreading(of: $0, in: .template) })
    if case .file(let path) = log.target { add("the access log", "to", fixed(path)) }
  }
}
