// `listeners:` – where clients connect, and which pool they get.

import Control
import Primitives

extension Reader {
  static let maximumListeners = 256
  static let maximumBindsPerListener = 64
  private static let maximumPortsPerListener = 1_024
  private static let privateNetworks: [AddressPrefix] = [
    "10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16", "100.64.0.0/10", "169.254.0.0/16", "127.0.0.0/8", "fc00::/7",
    "fe80::/10", "::1/128",
  ].compactMap { AddressPrefix($0) }
  static let listenerKeys = Keys(
    [
      "bind", "mode", "pool", "routes", "served_by_header", "forwarded", "timeouts", "limits", "keepalive", "tls",
      "error_pages", "http2", "compress", "session",
    ])

  func listeners(
    _ field: Field, pools: [PoolConfiguration], hasPools: Bool, _ references: inout References
  ) -> [ListenerConfiguration] {
    let shape = "web: {bind: [\"*:80\"], pool: app}"
    guard let entries = named(field, "listener", maximum: Self.maximumListeners, shape: shape) else { return [] }
    references.hasListeners = !entries.isEmpty
    var owners: [Endpoint: String] = [:]
    var listeners: [ListenerConfiguration] = []
    var tlsFields: [String: Field] = [:]
    for (name, entry) in entries {
      references.listenerPositions[name] = entry.keyPosition
      var senders: [ProxySenders] = []
      guard let fields = self.fields(entry, Self.listenerKeys, shape: "{bind: [\"*:80\"], pool: app}") else { continue }
      let modes: KeyValuePairs<String, ProxyMode?> = ["http": .http, "tcp": .tcp, "direct": nil]
      guard let mode = choice(fields["mode"], modes) ?? .some(.http) else {
        directListener(name, fields, &references)
        continue
      }
      if let session = fields["session"] {
        add(
          session.keyPosition, "\(session.path) needs mode: direct",
          "remove it; for sticky clients, set the pool's `affinity`")
      }
      let bind = required(fields, "bind", "for instance [\"*:80\"]") { binds($0, name, &owners, &senders) }
      // With routes there need not be a default.
      let pool =
        fields["routes"] != nil && fields["pool"] == nil
        ? ""
        : required(fields, "pool", "the name of the pool that serves it") { self.name($0, "pool") }
      if let pool, let field = fields["pool"] { checkPool(pool, field, mode, pools, hasPools, &references) }
      var listener = ListenerConfiguration(name: name, mode: mode, bind: bind ?? [], pool: pool ?? "")
      if mode == .tcp { refuseHTTPOnly(fields, ["served_by_header", "forwarded", "error_pages", "http2", "compress"]) }
      listener.http2 = fields["http2"].flatMap(http2) ?? listener.http2
      listener.compress = fields["compress"].flatMap(compression)
      listener.errorPages = fields["error_pages"].map(errorPages) ?? []
      listener.servedByHeader = servedBy(fields["served_by_header"])
      let forwarded: Fields? = fields["forwarded"].flatMap { readForwarded($0, into: &listener) }
      for place in senders.indices where senders[place].isDefault {
        senders[place].networks = Self.privateNetworks + listener.forwardedTrust
        senders[place].files = listener.forwardedTrustFiles
      }
      listener.proxySenders = senders
      if let field = fields["routes"] {
        listener.routes = routes(field, listener, pools, hasPools: hasPools, &references)
      }
      if mode == .http { completeForwarded(forwarded, of: &listener, pools, &references) }
      if let timeouts = fields["timeouts"] { listener.timeouts = listenerTimeouts(timeouts, mode) }
      if let span = keepalive(fields["keepalive"]) { listener.keepalive = span }
      if let limits = fields["limits"] { listener.limits = listenerLimits(limits, mode) }
      listener.tls = fields["tls"].flatMap { listenerTLS($0, of: listener) }
      let matchesCertificates = listener.routes.contains(where: \.matchesCertificate)
      if matchesCertificates, listener.tls?.clients == nil, let routes = fields["routes"] {
        add(
          routes.keyPosition,
          "\(routes.path) match client_certificate, but the listener does not request client certificates",
          "set tls.client_ca in the listener")
      }
      tlsFields[name] = fields["tls"]
      if bind != nil, pool != nil { listeners.append(listener) }
    }
    checkChallengePorts(listeners, places: tlsFields)
    return listeners
  }

  func checkPool(
    _ pool: String, _ field: Field, _ mode: ProxyMode, _ pools: [PoolConfiguration], _ hasPools: Bool,
    _ references: inout References
  ) {
    if references.fittingPools[mode]?.contains(pool) == true { return }
    guard references.pools.contains(pool) else {
      // Further problems are only counted, so they need no remedy.
      guard problems.count < 2 * SettingsError.maximumCount else {
        return add(field.position, "\(field.path): there is no pool \"\(pool)\"")
      }
      let nearest = Spelling.nearest(to: pool, among: references.pools).map { "did you mean \"\($0)\"?" }
      let known =
        references.pools.isEmpty ? "add it under pools:" : "pools are \(references.pools.joined(separator: ", "))"
      add(field.position, "\(field.path): there is no pool \"\(pool)\"", nearest ?? known)
      return
    }
    references.usedPools.insert(pool)
    let misfits: [PoolMisfit] = pools.standIns(behind: pool).flatMap { $0.misfits(in: mode) }
    for misfit in misfits { add(field.position, "\(field.path): \(misfit.fault)", misfit.remedy) }
    if misfits.isEmpty { references.fittingPools[mode, default: []].insert(pool) }
  }

  func refuseHTTPOnly(_ fields: Fields, _ keys: [String], remedy: String = "remove it, or use mode: http") {
    for key in keys {
      if let field = fields[key] {
        add(field.keyPosition, "\"\(key)\" has no meaning in a tcp listener", remedy)
      }
    }
  }

  func bindItems(_ field: Field, example: String) -> [Field]? {
    guard let items = list(field, orOne: true, item: example) else { return nil }
    guard (1...Self.maximumBindsPerListener).contains(items.count) else {
      add(
        field.position, "\(field.path) has \(items.count) addresses", "list from 1 to \(Self.maximumBindsPerListener)")
      return nil
    }
    return items
  }

  private func binds(
    _ field: Field, _ name: String, _ owners: inout [Endpoint: String], _ senders: inout [ProxySenders]
  ) -> [Endpoint]? {
    guard let items = bindItems(field, example: "\"*:80\"") else { return nil }
    var endpoints: [Endpoint] = []
    var readCount = 0
    for item in items {
      let found: [Endpoint]?
      if case .mapping = item.value.content {
        let keys = Keys(["address", "proxy_protocol", "proxy_from", "tls"])
        guard let fields = self.fields(item, keys, shape: "{address: \"*:80\"}") else { continue }
        if let tls = fields["tls"] {
          add(
            tls.keyPosition, "\"tls\" belongs to the listener, not to a bind address",
            "move `tls:` to the same level as `bind:`, and list the TLS ports in `tls.ports`")
        }
        found = required(fields, "address", "for instance \"*:80\"") {
          ports($0)
        }
        if flag(fields["proxy_protocol"]) == true {
          var group = ProxySenders(binds: Array(endpoints.count..<endpoints.count + (found?.count ?? 0)))
          if let from = fields["proxy_from"] {
            (group.networks, group.files) = addresses(from)
            group.isDefault = false
          }
          senders.append(group)
        } else if let from = fields["proxy_from"] {
          add(from.keyPosition, "\(from.path) needs the PROXY protocol", "add proxy_protocol: yes, or remove it")
        }
      } else {
        found = ports(item)
      }
      guard let found else { continue }
      guard endpoints.count + found.count <= Self.maximumPortsPerListener else {
        add(
          item.position, "\(field.path) has \(endpoints.count + found.count) ports",
          "at most \(Self.maximumPortsPerListener) are supported")
        return nil
      }
      if let taken = found.first(where: { owners[$0] != nil }), let owner = owners[taken] {
        let place = owner == name ? "listed twice" : "bound by listener \"\(owner)\" too"
        add(item.position, "\(item.path): \(taken) is \(place)", "each address and port can be bound only once")
      }
      for endpoint in found { owners[endpoint] = name }
      endpoints += found
      readCount += 1
    }
    return readCount == items.count ? endpoints : nil
  }

  /// ADDRESS:PORT or ADDRESS:FIRST-LAST.
  func ports(_ field: Field) -> [Endpoint]? {
    if let suffix = field.text?.suffix(4), suffix == "/udp" || suffix == "/tcp" {
      add(
        field.position, "\(field.path): \(suffix) needs mode: direct", "set that mode, or remove \(suffix) to use TCP")
      return nil
    }
    guard let text = field.text, let colon = text.lastIndex(of: ":"),
      let dash = text[colon...].dropFirst(2).firstIndex(of: "-")
    else {
      return endpoint(field, wildcard: true, example: "\"*:80\"").map { [$0] }
    }
    var start = field
    start.value.content = .scalar(String(text[..<dash]), isPlain: false)
    guard let first = endpoint(start, wildcard: true, example: "\"*:8000-8099\"") else { return nil }
    guard let last = Endpoint.parsePort(text[dash...].dropFirst()), last >= first.port else {
      wrongType(field, "a range from a lower port to a higher one", example: "\"*:8000-8099\"")
      return nil
    }
    return (first.port...last).map { Endpoint(address: first.address, port: $0) }
  }

  private func http2(_ field: Field) -> ListenerConfiguration.HTTP2? {
    switch field.text?.lowercased() {
    case "yes", "true", "on": return .yes
    case "no", "false", "off": return .no
    case "tls": return .tls
    default:
      add(field.position, "\(field.path) cannot be \(field.value.kind)", "choose from tls, yes, no")
      return nil
    }
  }

  private func servedBy(_ field: Field?) -> String? {
    guard let field else { return nil }
    if let word = field.word?.lowercased(), ["no", "none", "false", "off"].contains(word) { return nil }
    let isYes = field.word.map { ["yes", "true", "on"].contains($0.lowercased()) } ?? false
    guard let text = field.text, text.utf8.count <= 64, HTTPWords.isToken(text), !isYes else {
      add(
        field.position, "\(field.path) must be `no` or the name of a header, not \(isYes ? "yes" : field.value.kind)",
        "for instance X-Served-By")
      return nil
    }
    if HTTPWords.reserved.contains(text.lowercased()) {
      add(
        field.position, "\(field.path): \(text) is a reserved HTTP header",
        "choose another name, for instance X-Served-By")
    }
    return text
  }

  private func listenerTimeouts(_ field: Field, _ mode: ProxyMode) -> ListenerConfiguration.Timeouts {
    var timeouts = ListenerConfiguration.Timeouts()
    let keys = Keys(["request_head", "idle", "client_body", "tunnel", "half_closed", "drain"])
    guard let fields = self.fields(field, keys, shape: "{request_head: 10s, idle: 60s}") else { return timeouts }
    if mode == .tcp {
      refuseHTTPOnly(fields, ["request_head", "client_body"])
      refuseHTTPOnly(fields, ["idle"], remedy: "use timeouts.tunnel, the idle timeout in mode tcp")
    }
    let range = TimeSpan.milliseconds(10) ... .seconds(24 * 3600)
    if let span = duration(fields["request_head"], range, example: "10s") { timeouts.requestHead = span }
    if let span = duration(fields["idle"], range, example: "60s") { timeouts.idle = span }
    if fields["client_body"]?.text != "auto", let span = duration(fields["client_body"], range, example: "30s") {
      (timeouts.clientBody, timeouts.allowsSlowBodies) = (span, false)
    }
    if let span = duration(fields["tunnel"], .milliseconds(10) ... .seconds(7 * 24 * 3600), example: "1h") {
      timeouts.tunnel = span
    }
    timeouts.halfClosed = duration(fields["half_closed"], range, example: "30s")
    timeouts.drain = duration(fields["drain"], range, example: "30s")
    return timeouts
  }

  /// Of a listener or a pool. The kernel counts in seconds.
  func keepalive(_ field: Field?) -> TimeSpan? {
    duration(field, .seconds(1) ... .seconds(2 * 3600), example: "60s")
  }

  private func listenerLimits(_ field: Field, _ mode: ProxyMode) -> ListenerConfiguration.Limits {
    var limits = ListenerConfiguration.Limits()
    let keys = Keys(["connections", "head_size", "headers", "body_size", "connections_per_source", "streams"])
    guard let fields = self.fields(field, keys, shape: "{connections: 20000, head_size: 16KiB}") else { return limits }
    if mode == .tcp { refuseHTTPOnly(fields, ["head_size", "headers", "body_size", "streams"]) }
    if let count = integer(fields["streams"], 1...1000) { limits.streams = count }
    if let count = integer(fields["connections"], 1...1_000_000) { limits.connections = count }
    if let size = self.size(fields["head_size"], 1024...(64 * 1024), example: "16KiB") {
      limits.headByteCount = Int(size)
    }
    if let count = integer(fields["headers"], 1...1000) { limits.headerCount = count }
    if let field = fields["body_size"], field.word != "none" {
      limits.bodyByteCount = size(field, 0...(1 << 40), example: "10MiB")
    }
    if let field = fields["connections_per_source"], field.word != "none" {
      limits.connectionsPerSource = integer(field, 1...1_000_000)
    }
    return limits
  }
}

/// What may stand in HTTP (RFC 9110 section 5.6.2), without reading any.
enum HTTPWords {
  /// Header names that the balancer writes or interprets itself.
  static let reserved: Set<String> = [
    "connection", "content-length", "content-type", "date", "host", "keep-alive", "location", "server", "set-cookie",
    "te",
    "trailer", "transfer-encoding", "upgrade", "via",
  ]

  /// Fields of one connection, or that frame a message: a route cannot change them.
  static let ofOneHop: Set<String> = [
    "connection", "content-length", "expect", "keep-alive", "max-forwards", "proxy-authenticate", "proxy-authorization",
    "proxy-connection", "te", "trailer", "transfer-encoding", "upgrade", "via",
  ]

  /// The balancer writes these to describe the client, unless `forwarded.style` leaves them to the routes.
  static let ofForwarding: Set<String> = [
    "forwarded", "x-forwarded-for", "x-forwarded-host", "x-forwarded-port", "x-forwarded-proto",
  ]

  /// Written for every file that is sent.
  static let ofFiles: Set<String> = ["accept-ranges", "content-range", "content-type", "etag", "last-modified"]

  /// Whether only trusted proxies may send this header. `name` is in lower case.
  static func needsTrust(_ name: String) -> Bool {
    name.hasPrefix("x-forwarded-") || ["forwarded", "x-real-ip", "client-cert", "client-cert-chain"].contains(name)
  }

  /// Printable ASCII, with spaces and tabs only inside.
  static func isFieldValue(_ text: String) -> Bool {
    guard let first = text.utf8.first, let last = text.utf8.last else { return false }
    return first > 32 && last > 32 && text.utf8.allSatisfy { (32...126).contains($0) || $0 == 9 }
  }

  static func isToken(_ text: String) -> Bool {
    !text.isEmpty
      && text.utf8.allSatisfy { byte in
        switch byte {
        case 48...57, 65...90, 97...122: true
        default: "!#$%&'*+-.^_`|~".utf8.contains(byte)
        }
      }
  }

  /// Visible ASCII without white space.
  static func isVisible(_ text: String) -> Bool { !text.isEmpty && text.utf8.allSatisfy { (33...126).contains($0) } }
}
