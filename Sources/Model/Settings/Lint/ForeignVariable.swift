// Finds the variables of nginx, HAProxy, Caddy and Traefik in a value, and translates them into Afloat's placeholders.

import Templates

struct ForeignVariable {
  /// How the key treats braces.
  enum Context {
    case template
    /// Literal, but the key also accepts `{template: …}`.
    case literal
    /// Literal in every form.
    case fixed
  }

  /// Every text that may be a variable. `translation` decides.
  private static let candidate =
    #"(\$\{[^{}\s]{1,64}\}|\$[1-9](?!\d|[.,]\d|[aby]\$)|\$[A-Za-z_]\w*|%\[[^\]]{1,80}\]|%\{[\w:-]+\}[a-z]?"#
    + #"|%[A-Za-z]{1,2}(?!\w)|\\[1-9]|(?<!\{)\{[$\w.:>?-]{1,80}\})"#
  private static let ofNginx = [
    "host": "host", "server_name": "host", "http_host": "authority", "scheme": "scheme", "request_uri": "uri",
    "uri": "path", "document_uri": "path", "args": "query", "query_string": "query", "request_method": "method",
    "remote_addr": "source", "binary_remote_addr": "source", "proxy_add_x_forwarded_for": "source",
    "proxy_protocol_addr": "peer", "realip_remote_addr": "peer", "remote_port": "source_port", "remote_user": "user",
    "server_addr": "local_address", "server_port": "local_port", "server_protocol": "version", "hostname": "node",
    "request_id": "request_id", "request": "request", "status": "status", "upstream_addr": "server",
    "ssl_client_s_dn": "client_subject", "time_local": "time_local", "time_iso8601": "time", "msec": "unix_ms",
    "body_bytes_sent": "body_bytes", "bytes_sent": "bytes_out", "request_length": "bytes_in",
    "request_time": "duration_ms", "upstream_connect_time": "connect_ms", "upstream_header_time": "first_byte_ms",
  ]
  private static let familiesOfNginx: KeyValuePairs = [
    "http_": "header.", "sent_http_": "response_header.", "upstream_http_": "response_header.", "arg_": "query.",
    "cookie_": "cookie.",
  ]
  private static let fetchesOfHAProxy = [
    "src": "source", "src_port": "source_port", "dst": "local_address", "dst_port": "local_port", "path": "path",
    "url": "uri", "pathq": "uri", "capture.req.uri": "uri", "query": "query", "method": "method", "status": "status",
    "unique-id": "request_id", "ssl_c_s_dn": "client_subject", "ssl_c_s_dn(cn)": "client_name", "hostname": "node",
    "http_auth_user": "user", "be_name": "pool", "srv_name": "server", "fe_name": "listener",
  ]
  private static let familiesOfHAProxy: KeyValuePairs = [
    "hdr(": "header.", "req.hdr(": "header.", "req.fhdr(": "header.", "res.hdr(": "response_header.",
    "cook(": "cookie.", "req.cook(": "cookie.", "urlp(": "query.", "url_param(": "query.",
  ]
  /// None of these is two hexadecimal digits, so percent-encoding is never mistaken for one.
  private static let aliasesOfHAProxy = [
    "ci": "source", "cp": "source_port", "fi": "local_address", "fp": "local_port", "HM": "method", "HU": "uri",
    "HP": "path", "HQ": "query", "HV": "version", "ST": "status", "ID": "request_id", "H": "node", "b": "pool",
    "s": "server", "f": "listener", "ft": "listener", "B": "bytes_out", "U": "bytes_in", "r": "request",
    "t": "time_local", "tr": "time_local", "Ta": "duration_ms", "Tt": "duration_ms", "Tw": "queue_ms",
    "Tc": "connect_ms", "Tr": "first_byte_ms", "rc": "retries", "ts": "end_code",
  ]
  /// Without the prefix `http.request.`, which makes a shorthand into its long form.
  private static let ofCaddy = [
    "host": "host", "hostport": "authority", "port": "port", "scheme": "scheme", "method": "method", "uri": "uri",
    "orig_uri": "uri", "uri.path": "path", "uri.query": "query", "proto": "version", "uuid": "request_id",
    "remote": "source", "remote.host": "source", "remote_host": "source", "remote_ip": "source", "client_ip": "source",
    "http.vars.client_ip": "source", "remote.port": "source_port", "remote_port": "source_port",
    "local.host": "local_address", "local.port": "local_port", "tls.client.subject": "client_subject",
    "tls_client_subject": "client_subject", "http.auth.user.id": "user", "system.hostname": "node",
    "upstream_hostport": "server", "http.reverse_proxy.upstream.hostport": "server", "time.now.unix_ms": "unix_ms",
  ]
  private static let familiesOfCaddy: KeyValuePairs = [
    "header.": "header.", ">": "header.", "cookie.": "cookie.", "uri.query.": "query.",
    "http.response.header.": "response_header.",
  ]

  let probe: PatternProbe

  static func placeholder(forNginx name: String) -> String? {
    guard let placeholder = ofNginx[name] ?? member(name, of: familiesOfNginx) else { return nil }
    return placeholder.contains("header.")
      ? placeholder.prefix(while: { $0 != "." }) + headerPart(placeholder) : placeholder
  }

  static func placeholder(forCaddy name: String) -> String? {
    let short = String(name.trimmingPrefix("http.request."))
    if name.hasPrefix("re.") || name.hasPrefix("http.regexp."), let digit = name.last, ("1"..."9").contains(digit) {
      return String(digit)
    }
    return ofCaddy[short] ?? member(short, of: familiesOfCaddy)
  }

  /// `isSecret`: the message must not repeat the rest of the value. `hasGroups`: `$1` is more likely a group than a price.
  func misreading(of text: String, in context: Context, isSecret: Bool = false, hasGroups: Bool = true) -> Misreading? {
    var (corrected, rest) = ("", text)
    var found: [(token: String, translation: String?)] = []
    while let (before, token, after) = probe.split(rest, at: Self.candidate) {
      let isSkipped =
        context == .template && token.hasPrefix("{") || !hasGroups && probe.finds(#"^\W+\d\}?$"#, in: token)
      let translation = isSkipped ? nil : translation(token)
      if let translation { found.append((token, translation)) }
      let literal = before + (translation == nil ? token : "")
      corrected += (context == .template ? literal : Template.escaping(literal)) + ((translation ?? nil) ?? "")
      rest = after
    }
    guard let first = found.first(where: { $0.translation == nil }) ?? found.first else { return nil }
    corrected += context == .template ? rest : Template.escaping(rest)
    let fact = "has \(first.token.abbreviated), which stays literal text"
    if context == .fixed { return Misreading(.harmless, fact, "this key takes no placeholders; write the value out") }
    guard let translation = first.translation else {
      return Misreading(.harmless, fact, "Afloat has no such placeholder; write the value out")
    }
    let shown = isSecret || corrected != corrected.abbreviated ? "…\(translation)…" : corrected
    return Misreading(.harmless, fact, context == .template ? "write \"\(shown)\"" : "write {template: \"\(shown)\"}")
  }

  /// Whether the text is one possible variable, at most behind a scheme such as "Bearer".
  func isWhole(_ text: String) -> Bool { probe.finds("^(?:[A-Za-z]+ )?" + Self.candidate + "$", in: text) }

  /// Nil for ordinary text; `.some(nil)` for a variable without an equivalent.
  private func translation(_ token: String) -> String?? {
    func braced(_ name: String?) -> String? { name.map { "{\($0)}" } }
    if let digit = probe.group(#"^(?:\$\{?|\\)([1-9])\}?$"#, in: token) { return .some(braced(digit)) }
    if let name = probe.group(#"^\$\{?([^{}]+)"#, in: token) {
      if name == "is_args" { return .some("?") }
      if let known = Self.placeholder(forNginx: name) { return .some(braced(known)) }
      if token.hasPrefix("${") { return .some(braced(Self.isPlaceholder(name) ? name : nil)) }
      // OData has $filter and $metadata, so an unknown name needs an underscore or the capitals of an environment variable.
      return probe.finds(#"^(?:[a-z]+(?:_[a-z0-9]+)+|[A-Z][A-Z_]{3,})$"#, in: name) ? .some(nil) : nil
    }
    if let fetch = probe.group(#"^%\[([^,\]]*)"#, in: token) {
      let name =
        Self.fetchesOfHAProxy[fetch.lowercased()] ?? Self.member(String(fetch.dropLast()), of: Self.familiesOfHAProxy)
      return .some(braced(name?.lowercased() == "header.host" ? "authority" : name))
    }
    if token.hasPrefix("%{") { return .some(nil) }
    if token.hasPrefix("%") { return Self.aliasesOfHAProxy[String(token.dropFirst())].map { braced($0) } }
    let name = String(token.dropFirst().dropLast())
    if let known = Self.isPlaceholder(name) ? name : Self.placeholder(forCaddy: name) { return .some(braced(known)) }
    return probe.finds(#"^(?:\$[A-Z]|(?:http|env|vars|labels|system|time|file|path)\.\w|tls_|upstream_)"#, in: name)
      ? .some(nil) : nil
  }

  private static func isPlaceholder(_ name: String) -> Bool {
    [Template.Place.log, .responseHeader].contains { (try? Template("{\(name)}", for: $0)) != nil }
  }

  private static func member(_ name: String, of families: KeyValuePairs<String, String>) -> String? {
    families.first { name.hasPrefix($0.key) && name != $0.key }.map { $0.value + name.dropFirst($0.key.count) }
  }

  /// The dot and the header's name, in which nginx writes "_" for "-".
  private static func headerPart(_ placeholder: String) -> String {
    String(placeholder.drop { $0 != "." }.map { $0 == "_" ? "-" : $0 })
  }
}
