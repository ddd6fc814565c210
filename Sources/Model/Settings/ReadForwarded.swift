// `forwarded:` of a listener – which peers may describe their clients, and by which headers.

package import Control
import Primitives
import Templates

extension Reader {
  private static let maximumKeptHeaders = 16
  private static let realIP: String = "x-real-ip"
  /// Proxies write these themselves. Many pass all others on from their visitors, and applications believe them.
  private static let usualHeaders: Set<String> = ["x-forwarded-for", "x-forwarded-proto"]

  func readForwarded(_ field: Field, into listener: inout ListenerConfiguration) -> Fields? {
    let shape = "{trust: [198.51.100.0/24], style: x-forwarded}"
    let keys = Keys(["trust", "style", "port", "via", "underscores", "client", "keep"])
    guard let fields = self.fields(field, keys, shape: shape) else { return nil }
    let styles: KeyValuePairs<String, ForwardedStyle> = [
      "x-forwarded": .xForwarded, "x-forwarded-for": .xForwardedFor, "forwarded": .forwarded, "both": .both,
      "none": .none,
    ]
    if let style = choice(fields["style"], styles) { listener.forwardedStyle = style }
    listener.forwardedVia = flag(fields["via"]) ?? listener.forwardedVia
    listener.forwardedUnderscores = flag(fields["underscores"]) ?? listener.forwardedUnderscores
    if fields["port"]?.word != "auto" { listener.forwardedPort = flag(fields["port"]) }
    listener.forwardedClient = fields["client"].flatMap(clientHeader)
    listener.forwardedKeep = fields["keep"].flatMap(keptHeaders)
    if let trust = fields["trust"] {
      (listener.forwardedTrust, listener.forwardedTrustFiles) = addresses(trust, mayBeEmpty: true)
    }
    let keep = listener.forwardedKeep == nil ? nil : fields["keep"]
    let client = listener.forwardedClient == nil ? nil : fields["client"]
    for case let key? in [client, keep] where !listener.trustsProxies {
      add(
        key.keyPosition, "\(key.path) needs trusted proxies",
        "list the networks of your CDN or proxy in \(field.path).trust")
    }
    return fields
  }

  /// Fills in the defaults of `client` and `keep`, which depend on the routes. A listener that trusts everybody gets neither.
  func completeForwarded(
    _ fields: Fields?, of listener: inout ListenerConfiguration, _ pools: [PoolConfiguration],
    _ references: inout References
  ) {
    var read: Set<String> = listener.readHeaders(pools)
    if read.contains(Self.realIP), listener.forwardedKeep?.contains(Self.realIP) == false {
      listener.forwardedKeep?.append(Self.realIP)
    }
    guard listener.trustsProxies, listener.forwardedTrust.allSatisfy({ $0.length > Lint.lengthOfEverybody }) else {
      return
    }
    if fields?["client"] == nil {
      listener.forwardedClient = "x-forwarded-for"
      references.impliedClients.insert(listener.name)
    }
    if [.forwarded, .both].contains(listener.forwardedStyle) { read.insert("forwarded") }
    guard fields?["keep"] == nil else { return }
    listener.forwardedKeep = Self.usualHeaders.union(read.filter(HTTPWords.needsTrust)).sorted()
    listener.isKeepImplied = true
  }

  /// Nil for `all`.
  private func keptHeaders(_ field: Field) -> [String]? {
    guard field.word != "all", let items = list(field, orOne: true, item: "X-Forwarded-For") else { return nil }
    if items.count > Self.maximumKeptHeaders {
      add(
        field.position, "\(field.path) has \(items.count) entries", "at most \(Self.maximumKeptHeaders) are supported")
    }
    return items.compactMap { item in
      guard let name = headerName(item, example: "X-Forwarded-For") else { return nil }
      if !HTTPWords.needsTrust(name) {
        add(
          item.position, "\(item.path): \(item.text ?? name) is not a forwarded header",
          "write all, [], or names such as X-Forwarded-For, X-Forwarded-Proto, X-Real-IP, Forwarded and Client-Cert")
      }
      return name
    }
  }

  private func clientHeader(_ field: Field) -> String? {
    let shape = "x-forwarded-for, none or {header: CF-Connecting-IP}"
    if field.word == "none" { return nil }
    if field.text?.lowercased() == "x-forwarded-for" { return "x-forwarded-for" }
    guard let fields = self.fields(field, Keys(["header"]), shape: "write \(shape)"),
      let name = required(fields, "header", "write \(shape)", { headerName($0, example: "CF-Connecting-IP") })
    else { return nil }
    if HTTPWords.ofOneHop.union(["host", "forwarded", "cookie"]).contains(name) {
      add(field.position, "\(field.path): the header \(name) does not hold plain addresses", "write \(shape)")
    }
    return name
  }
}

extension ListenerConfiguration {
  package mutating func keepAllForwarded() { (forwardedKeep, isKeepImplied) = (nil, false) }

  /// The request headers that its routes and pools read, in lower case.
  package func readHeaders(_ all: [PoolConfiguration]) -> Set<String> {
    var names: [String] = forwardedClient.map { [$0] } ?? []
    for route in routes {
      names += [route.match, route.exception].flatMap { $0.fields + $0.fieldPatterns }.map(\.name)
      if let name = route.rateLimit?.field { names.append(name) }
      let lines: [FieldText] = (route.requestFields.set + route.requestFields.add).filter(\.isTemplate)
      var templates: [Template?] = lines.map { try? Template($0.value, for: .requestHeader) }
      if case .redirect(let target, _) = route.action { templates.append(try? Template(target, for: .url)) }
      names += templates.flatMap { $0?.values ?? [] }.filter { $0.placeholder == .header }.map(\.name)
    }
    let used = Set(pools)
    for pool in all where used.contains(pool.name) {
      if case .hash(.header(let name)) = pool.balance { names.append(name) }
    }
    return Set(names.map { $0.lowercased() })
  }
}
