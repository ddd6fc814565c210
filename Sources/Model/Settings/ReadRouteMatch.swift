// `match:` of a route. What can never match is refused: a route that silently takes nothing is worse than an error.

import Control
import Patterns
import Primitives

extension Reader {
  /// Alternatives of one condition.
  private static let maximumAlternatives = 256

  func readMatch(_ field: Field, isTCP: Bool, into route: inout RouteConfiguration) {
    route.match = match(field, isTCP: isTCP, mayExcept: true)
    guard case .mapping(let pairs) = field.value.content, let pair = pairs.first(where: { $0.key == "not" }) else {
      return
    }
    let exception = Field(path: "\(field.path).not", keyPosition: pair.keyPosition, value: pair.value)
    let count = problems.count
    route.exception = match(exception, isTCP: isTCP, mayExcept: false)
    if route.exception.isEmpty, problems.count == count {
      add(exception.position, "\(exception.path) is empty, so the route would match nothing", "remove it")
    }
  }

  private func match(_ field: Field, isTCP: Bool, mayExcept: Bool) -> RouteConfiguration.Match {
    var match = RouteConfiguration.Match()
    let ofHTTP = [
      "host", "path", "path_prefix", "path_regex", "method", "header", "header_regex", "query", "cookie",
      "client_certificate",
    ]
    let keys = Keys(ofHTTP + ["source", "peer", "sni", "sni_regex"] + (mayExcept ? ["not"] : []))
    guard let fields = self.fields(field, keys, shape: "{host: www.example.org, path_prefix: /api}") else {
      return match
    }
    if isTCP { refuseHTTPOnly(fields, ofHTTP) }
    match.hosts = alternatives(fields["host"], item: "www.example.org") { matchedHost($0) }
    match.paths = alternatives(fields["path"], item: "/ping") { matchedPath($0) }
    match.pathPrefixes = alternatives(fields["path_prefix"], item: "/api") { matchedPath($0) }
    match.pathPatterns = alternatives(fields["path_regex"], item: "\"\\\\.png$\"") { matchedPattern($0) }
    match.methods = alternatives(fields["method"], item: "GET") { matchedMethod($0) }
    if let source = fields["source"] { (match.sources, match.sourceFiles) = addresses(source) }
    if let peer = fields["peer"] { (match.peers, match.peerFiles) = addresses(peer) }
    for case let sni? in [fields["sni"], fields["sni_regex"]] where !isTCP {
      add(sni.keyPosition, "\"\(sni.name)\" is valid only in a tcp listener", "in an http listener, use `host` instead")
    }
    match.serverNames = alternatives(fields["sni"], item: "www.example.org", matchedServerName)
    match.serverNamePatterns = alternatives(fields["sni_regex"], item: "\"^db[0-9]\"", matchedPattern)
    match.query = fields["query"].map(matchedValues) ?? []
    match.cookies = fields["cookie"].map(matchedValues) ?? []
    match.clientCertificate = fields["client_certificate"].map(matchedCertificates)
    if let header = fields["header"] { match.fields = matchedFields(header) }
    match.fieldPatterns = fields["header_regex"].map { matchedFields($0, arePatterns: true) } ?? []
    return match
  }

  /// One, or a list of them of which one has to fit.
  func alternatives<Value>(_ field: Field?, item: String, _ read: (Field) -> Value?) -> [Value] {
    guard let field, let items = list(field, orOne: true, item: item) else { return [] }
    if items.isEmpty {
      add(field.position, "\(field.path) is empty, so it would match nothing", "for instance [\(item)]")
    }
    if items.count > Self.maximumAlternatives {
      add(
        field.position, "\(field.path) has \(items.count) entries", "at most \(Self.maximumAlternatives) are supported")
    }
    return items.compactMap(read)
  }

  private func matchedServerName(_ field: Field) -> String? {
    guard let name = matchedHost(field) else { return nil }
    guard name.hasPrefix("[") || IPAddress(name) != nil else { return name }
    add(field.position, "\(field.path): clients never send an IP address as SNI", "write a host name")
    return nil
  }

  private func matchedHost(_ field: Field) -> String? {
    let example = "www.example.org or \"*.example.org\""
    guard let text = self.text(field, "a host name", example: example) else { return nil }
    let bare = text.hasPrefix("*.") ? text.dropFirst(2) : text[...]
    let isAddress = bare.hasPrefix("[") && bare.hasSuffix("]") && IPAddress(bare.dropFirst().dropLast()) != nil
    let isName =
      !bare.isEmpty && !bare.hasPrefix(".")
      && bare.utf8.allSatisfy {
        switch $0 {
        case 48...57, 65...90, 97...122, 45, 46, 95: true
        default: false
        }
      }
    if isAddress || isName && !bare.hasSuffix(".") && text.utf8.count <= 255 { return text.lowercased() }
    let remedy =
      bare.hasSuffix(".")
      ? "remove the trailing dot; matching ignores it"
      : bare.contains(":") ? "remove the port; matching ignores it" : "for instance \(example)"
    add(field.position, "\(field.path): \"\(text.abbreviated)\" is not a host name", remedy)
    return nil
  }

  /// A path in the form that requests are brought into before they are compared.
  func matchedPath(_ field: Field) -> String? {
    guard let path = text(field, "a path", example: "/api") else { return nil }
    func refuse(_ message: String, _ remedy: String) -> String? {
      add(field.position, "\(field.path): \"\(path.abbreviated)\" \(message)", remedy)
      return nil
    }
    guard path.hasPrefix("/"), path.utf8.count <= 1024, !path.utf8.contains(0) else {
      return refuse("is not a path", "it must start with /, for instance /api")
    }
    if path.contains("?") || path.contains("#") {
      return refuse("has a query or a fragment", "routes use only the path: remove everything from the ? or # on")
    }
    if path.contains("%") {
      return refuse("is percent-encoded", "paths are decoded before matching: write the character itself")
    }
    let segments = path.split(separator: "/", omittingEmptySubsequences: false).dropFirst()
    if path.contains("//") || segments.contains(".") || segments.contains("..") {
      return refuse("contains // or a . or .. segment", "write the normalized path, for instance /api")
    }
    return path
  }

  private func matchedPattern(_ field: Field) -> String? {
    guard let text = self.text(field, "a regular expression", example: "\"\\\\.png$\"") else { return nil }
    do throws(PatternFault) {
      try Pattern(text).deallocate()
      return text
    } catch {
      add(
        field.position, "\(field.path): \"\(text.abbreviated)\" is not a regular expression",
        "after \(error.offset) bytes: \(error.message)")
      return nil
    }
  }

  private func matchedMethod(_ field: Field) -> String? {
    guard let text = self.text(field, "a method", example: "GET") else { return nil }
    guard HTTPWords.isToken(text), text == text.uppercased(), text.utf8.count <= 32, text != "CONNECT" else {
      let upper = text.uppercased()
      let isCase = HTTPWords.isToken(text) && upper != text && upper != "CONNECT"
      let remedy = isCase ? "methods are upper case: \(upper)" : "for instance GET"
      add(field.position, "\(field.path): \"\(text.abbreviated)\" is not a method that routes can match", remedy)
      return nil
    }
    return text
  }

  private func matchedCertificates(_ field: Field) -> [String] {
    let word = field.word?.lowercased()
    if ["yes", "true", "on"].contains(word) || field.text == "*" { return [] }
    if ["no", "false", "off"].contains(word) {
      add(field.position, "\(field.path) cannot be no", "write `not: {client_certificate: yes}`")
    }
    return alternatives(field, item: "alice") { text($0, "yes, or a certificate's common name", example: "alice") }
  }

  /// Parameters of the query, or cookies.
  private func matchedValues(_ field: Field) -> [RouteConfiguration.Match.Field] {
    let pairs = field.value.pairs
    guard (1...64).contains(pairs.count), pairs.allSatisfy({ (1...256).contains($0.key.utf8.count) }) else {
      wrongType(field, "a map of 1 to 64 names with their values", example: "{lang: de}")
      return []
    }
    return pairs.map { pair in
      let entry = Field(path: "\(field.path).\(pair.key.abbreviated)", keyPosition: pair.keyPosition, value: pair.value)
      let values = alternatives(entry, item: "de") { $0.text ?? text($0, "a value", example: "de") }
      return .init(name: pair.key, values: values.contains("*") ? [] : values)
    }
  }

  /// A map of NAME: VALUE or NAME: [VALUE, …]; "*" is any value.
  func matchedFields(_ field: Field, arePatterns: Bool = false) -> [RouteConfiguration.Match.Field] {
    guard case .mapping(let pairs) = field.value.content, !pairs.isEmpty else {
      wrongType(field, "a map of headers", example: "{X-Version: \"2\"}")
      return []
    }
    return pairs.compactMap { pair in
      guard HTTPWords.isToken(pair.key), pair.key.utf8.count <= 64 else {
        add(
          pair.keyPosition, "\(field.path): \"\(pair.key.abbreviated)\" is not a valid header name",
          "for instance X-Version")
        return nil
      }
      let path = "\(field.path).\(pair.key)"
      let values = alternatives(
        Field(path: path, keyPosition: pair.keyPosition, value: pair.value), item: "\"2\""
      ) { item -> String? in
        if arePatterns { return matchedPattern(item) }
        guard let text = text(item, "the value of a header", example: "\"2\"") else { return nil }
        if HTTPWords.isFieldValue(text) { return text }
        add(
          item.position, "\(item.path): this is not a valid header value",
          "use printable ASCII without leading or trailing spaces")
        return nil
      }
      return .init(name: pair.key, values: values.contains("*") ? [] : values)
    }
  }
}
