// Which requests a route is for: conditions that must all hold, and others that must not all hold. Plain records that point
// into memory of the configuration's; a match allocates nothing and counts no reference.

package import HTTP1
package import Patterns
package import Primitives

package typealias Text = UnsafeBufferPointer<UInt8>

/// A host in lower case; a wildcard's starts with the dot: ".example.org" for *.example.org.
package struct HostRule: @unchecked Sendable {
  // Unchecked: the text is never written.
  package let name: Text
  package let isWildcard: Bool

  package init(name: Text, isWildcard: Bool) {
    self.name = name
    self.isWildcard = isWildcard
  }

  @inline(__always)  // for each host of each route
  func holds(_ host: UnsafePointer<UInt8>, _ count: Int) -> Bool {
    if isWildcard ? count <= name.count : count != name.count { return false }
    let start = host + (count &- name.count)
    for index in 0..<name.count where lowercase(start[index]) != name[index] { return false }
    return true
  }
}

/// One condition: one of its alternatives holds.
package enum RouteCondition: @unchecked Sendable {
  // Unchecked: the buffers are never written.
  case host(UnsafeBufferPointer<HostRule>)
  case path(UnsafeBufferPointer<Text>)
  /// Without "/" at their end the path goes on with "/" or ends; with it, it goes on.
  case pathPrefix(UnsafeBufferPointer<Text>)
  case pathPattern(UnsafeBufferPointer<Pattern>)
  case method(UnsafeBufferPointer<Text>)
  /// A field of that name (in lower case) that servers get has one of the values; without values: is there.
  case field(name: Text, values: UnsafeBufferPointer<Text>)
  case fieldPattern(name: Text, patterns: UnsafeBufferPointer<Pattern>)
  case source(AddressSets)
  case peer(AddressSets)
  /// As `field`.
  case parameter(name: Text, values: UnsafeBufferPointer<Text>)
  case cookie(name: Text, values: UnsafeBufferPointer<Text>)
  /// The client's verified certificate has one of these common names; without names: there is such a certificate.
  case certificate(UnsafeBufferPointer<Text>)
  case serverNamePattern(UnsafeBufferPointer<Pattern>)

  var isOfPath: Bool {
    switch self {
    case .path, .pathPrefix, .pathPattern: true
    default: false
    }
  }

  var isOfClient: Bool {
    switch self {
    case .host, .method: false
    default: !isOfPath
    }
  }
}

/// What is matched: a head in its buffer, read once for all routes.
package struct RouteRequest {
  let bytes: UnsafePointer<UInt8>
  package let head: RequestHead
  let scratch: HeadScratch
  package var path: TargetPath
  let host: TargetHost
  package let source: IPAddress
  /// The connection's address, if it may differ from `source`.
  package var peer: IPAddress?
  /// The common name of the client's verified certificate.
  package var certificate: Text?

  /// `bytes` and `scratch` are those of the head's parse.
  package init(
    _ head: RequestHead, of bytes: UnsafePointer<UInt8>, scratch: HeadScratch, path: TargetPath, host: TargetHost,
    source: IPAddress
  ) {
    self.bytes = bytes
    self.head = head
    self.scratch = scratch
    self.path = path
    self.host = host
    self.source = source
  }
}

package enum RouteVerdict: Sendable {
  case matches
  case differs
  /// A pattern could not be decided within its bounds: the request must be refused.
  case tooHard
}

package struct RouteMatch: @unchecked Sendable {
  // Unchecked: the buffers are never written.
  /// Empty: every request.
  package let conditions: UnsafeBufferPointer<RouteCondition>
  /// `not`: requests for which all of these hold are not meant. Empty: none.
  package let exceptions: UnsafeBufferPointer<RouteCondition>

  package init(
    conditions: UnsafeBufferPointer<RouteCondition>, exceptions: UnsafeBufferPointer<RouteCondition>
  ) {
    self.conditions = conditions
    self.exceptions = exceptions
  }

  package func verdict(on request: RouteRequest, _ matcher: PatternMatcher) -> RouteVerdict {
    let verdict = Self.all(conditions, request, matcher)
    if case .matches = verdict, !exceptions.isEmpty {
      switch Self.all(exceptions, request, matcher) {
      case .matches: return .differs
      case .differs: return .matches
      case .tooHard: return .tooHard
      }
    }
    return verdict
  }

  /// Whether some path would make the request match.
  package func mayMatch(_ request: RouteRequest, _ matcher: PatternMatcher) -> Bool {
    if !exceptions.contains(where: \.isOfPath), excepts(request, matcher) { return false }
    return conditions.indices.allSatisfy { place in
      conditions[place].isOfPath || Self.all(.init(rebasing: conditions[place...place]), request, matcher) != .differs
    }
  }

  package func coversHost(of request: RouteRequest) -> Bool {
    conditions.allSatisfy { if case .host(let rules) = $0 { Self.hostHolds(rules, request) } else { true } }
  }

  /// Whether the request would match if its Connection header did not hide a header, which a proxy in front may have added.
  @inline(never)
  package func matchesHiddenField(of request: RouteRequest, _ matcher: PatternMatcher) -> Bool {
    Self.allIfShown(conditions, request, matcher) && !excepts(request, matcher)
  }

  /// The same for the conditions under `not`.
  package func exceptsHiddenField(of request: RouteRequest, _ matcher: PatternMatcher) -> Bool {
    Self.allIfShown(exceptions, request, matcher)
  }

  private static func allIfShown(
    _ conditions: UnsafeBufferPointer<RouteCondition>, _ request: RouteRequest, _ matcher: PatternMatcher
  ) -> Bool {
    conditions.contains { Self.holdsIfShown($0, request, matcher) }
      && conditions.indices.allSatisfy { place in
        Self.holdsIfShown(conditions[place], request, matcher)
          || Self.all(.init(rebasing: conditions[place...place]), request, matcher) != .differs
      }
  }

  private static func holdsIfShown(_ condition: RouteCondition, _ request: RouteRequest, _ matcher: PatternMatcher)
    -> Bool
  {
    func hasValue(_ name: Text, where holds: (Text) -> Bool) -> Bool {
      var fields = FieldValues(named: name, in: request.head)
      while let value = fields.next(request.bytes) { if holds(value.text(of: request.bytes)) { return true } }
      return false
    }
    func isHidden(_ name: Text) -> Bool {
      // Clients must list these there.
      !(name.spells("upgrade") || name.spells("te") || name.spells("keep-alive") || name.spells("http2-settings"))
        && hasValue(Text("connection")) { list in
          var rest = list
          while !rest.isEmpty {
            if rest.take(upTo: ",").spells(name) { return true }
          }
          return false
        }
    }
    switch condition {
    case .field(let name, let values):
      return isHidden(name) && hasValue(name) { values.isEmpty || isAny(of: values, $0) }
    case .fieldPattern(let name, let patterns):
      return isHidden(name) && hasValue(name) { search(patterns, $0, matcher) != .absent }
    default: return false
    }
  }

  package func excepts(_ request: RouteRequest, _ matcher: PatternMatcher) -> Bool {
    !exceptions.isEmpty && Self.all(exceptions, request, matcher) == .matches
  }

  package var looksAtClient: Bool {
    conditions.contains(where: \.isOfClient) || exceptions.contains(where: \.isOfClient)
  }
  package var hasPathPattern: Bool {
    func isPattern(_ condition: RouteCondition) -> Bool { if case .pathPattern = condition { true } else { false } }
    return conditions.contains(where: isPattern) || exceptions.contains(where: isPattern)
  }
  package var looksAtPath: Bool { conditions.contains(where: \.isOfPath) || exceptions.contains(where: \.isOfPath) }

  /// For TCP, where only the source and the name in a ClientHello are known. Conditions on the host apply to that name.
  package func holds(source: IPAddress, name: [UInt8] = [], _ matcher: PatternMatcher? = nil) -> Bool {
    func all(_ conditions: UnsafeBufferPointer<RouteCondition>) -> Bool {
      for condition in conditions {
        switch condition {
        case .source(let prefixes) where Self.contains(prefixes, source): continue
        case .peer(let prefixes) where Self.contains(prefixes, source): continue
        case .host(let rules) where rules.contains(where: { $0.holds(name, name.count) }): continue
        case .serverNamePattern(let patterns):
          guard let matcher, name.withUnsafeBufferPointer({ Self.search(patterns, $0, matcher) }) == .found else {
            return false
          }
        default: return false
        }
      }
      return true
    }
    return all(conditions) && (exceptions.isEmpty || !all(exceptions))
  }

  private static func all(
    _ conditions: UnsafeBufferPointer<RouteCondition>, _ request: RouteRequest, _ matcher: PatternMatcher
  ) -> RouteVerdict {
    for condition in conditions {
      switch condition {
      case .host(let rules): if !hostHolds(rules, request) { return .differs }
      case .path(let paths): if !isAny(of: paths, request.path.text) { return .differs }
      case .pathPrefix(let prefixes): if !starts(request.path.text, withAny: prefixes) { return .differs }
      case .method(let methods):
        let method = Text(
          start: request.bytes + Int(request.head.start), count: Int(request.head.methodByteCount))
        if !isAny(of: methods, method) { return .differs }
      case .field(let name, let values): if !fieldHolds(name, values, request) { return .differs }
      case .source(let prefixes): if !contains(prefixes, request.source) { return .differs }
      case .peer, .parameter, .cookie, .certificate, .serverNamePattern:
        if !valueHolds(condition, request) { return .differs }
      case .fieldPattern(let name, let patterns):
        let verdict = fieldVerdict(name, patterns, request, matcher)
        if verdict != .matches { return verdict }
      case .pathPattern(let patterns):
        switch search(patterns, request.path.text, matcher) {
        case .found: break
        case .absent: return .differs
        case .tooHard: return .tooHard
        }
      }
    }
    return .matches
  }

  /// Any occurrence of a name counts, because servers differ in which one they take.
  @inline(never)
  private static func valueHolds(_ condition: RouteCondition, _ request: RouteRequest) -> Bool {
    switch condition {
    case .parameter(let name, let values):
      return QueryValues(named: name, in: request.path.query.text(of: request.bytes)).contains { sent in
        values.isEmpty || values.contains { PercentDecoded(sent, isForm: true).elementsEqual($0) }
      }
    case .cookie(let name, let values):
      var fields = FieldValues(named: Text("cookie"), in: request.head)
      while let field = fields.next(request.bytes) {
        var from = field.start
        while let value = Cookies.value(of: CookieName(name), in: field, from: from, of: request.bytes) {
          if values.isEmpty || isAny(of: values, value.text(of: request.bytes)) { return true }
          from = value.end
        }
      }
      return false
    case .peer(let prefixes): return contains(prefixes, request.peer ?? request.source)
    case .certificate(let names): return request.certificate.map { names.isEmpty || isAny(of: names, $0) } ?? false
    default: return false
    }
  }

  private static func hostHolds(_ rules: UnsafeBufferPointer<HostRule>, _ request: RouteRequest) -> Bool {
    let host = request.bytes + request.host.name.offset
    for rule in rules where rule.holds(host, request.host.name.count) { return true }
    return false
  }

  private static func fieldHolds(
    _ name: Text, _ values: UnsafeBufferPointer<Text>, _ request: RouteRequest
  ) -> Bool {
    var fields = PassedFieldValues(named: name, in: request.head, scratch: request.scratch)
    while let value = fields.next(request.bytes) {
      if values.isEmpty || isAny(of: values, Text(start: request.bytes + value.offset, count: value.count)) {
        return true
      }
    }
    return false
  }

  private static func fieldVerdict(
    _ name: Text, _ patterns: UnsafeBufferPointer<Pattern>, _ request: RouteRequest, _ matcher: PatternMatcher
  ) -> RouteVerdict {
    var fields = PassedFieldValues(named: name, in: request.head, scratch: request.scratch)
    while let value = fields.next(request.bytes) {
      switch search(patterns, Text(start: request.bytes + value.offset, count: value.count), matcher) {
      case .found: return .matches
      case .tooHard: return .tooHard
      case .absent: continue
      }
    }
    return .differs
  }

  private static func contains(_ sets: AddressSets, _ source: IPAddress) -> Bool {
    for set in sets where set.contains(source) { return true }
    return false
  }

  private static func search(
    _ patterns: UnsafeBufferPointer<Pattern>, _ text: Text, _ matcher: PatternMatcher
  ) -> PatternResult {
    for pattern in patterns {
      switch matcher.search(pattern, in: text) {
      case .found: return .found
      case .tooHard: return .tooHard
      case .absent: continue
      }
    }
    return .absent
  }

  private static func isAny(of texts: UnsafeBufferPointer<Text>, _ text: Text) -> Bool {
    for one in texts where one.count == text.count && isPrefix(one, text) { return true }
    return false
  }

  private static func starts(_ path: Text, withAny prefixes: UnsafeBufferPointer<Text>) -> Bool {
    for prefix in prefixes where PathPrefix.holds(prefix, of: path) { return true }
    return false
  }
}

/// `path_prefix`, and the prefix of a rewrite: whole segments.
enum PathPrefix {
  static func holds(_ prefix: Text, of path: Text) -> Bool {
    if path.count < prefix.count || !isPrefix(prefix, path) { return false }
    return path.count == prefix.count || prefix.last == 47 || path[prefix.count] == 47
  }
}

/// `text` is at least as long as `prefix`.
@inline(__always)  // the inner loop of every comparison
func isPrefix(_ prefix: Text, _ text: Text) -> Bool {
  for index in 0..<prefix.count where prefix[index] != text[index] { return false }
  return true
}

@inline(__always)  // the inner loop of host names
func lowercase(_ byte: UInt8) -> UInt8 { byte &- 65 < 26 ? byte | 0x20 : byte }
