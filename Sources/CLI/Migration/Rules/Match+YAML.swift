// Writes a match as the `match:` of routes, within Afloat's limits.

import Primitives

extension Match {
  /// One entry for each route that is needed, since long lists are split. At most one criterion may be excluded.
  /// The groups of the path pattern `groups` keep their numbers.
  func yaml(groups: String?) -> [YAML?] {
    precondition(excluded.count <= 1)
    var variants: [[Criterion]] = [[]]
    for criterion in required {
      let pieces = criterion.values.chunks(of: Criterion.maximumValues).map {
        Criterion(subject: criterion.subject, values: $0)
      }
      variants = variants.prefix(RouteTable.maximumRoutes + 1).flatMap { start in pieces.map { start + [$0] } }
    }
    return variants.map {
      var match = Self.mapping($0, groups: groups)
      match["not"] = Self.mapping(excluded).value
      return match.value
    }
  }

  /// The address lists that `match:` cannot express, since it has each key only once.
  var tangledLists: [String] {
    let repeated = required.filter { one in required.count { $0.subject == one.subject } > 1 }
    return (repeated + (required + excluded).filter { $0.lists.count > Criterion.maximumLists }).flatMap(\.lists)
  }

  private static func mapping(_ criteria: [Criterion], groups: String? = nil) -> Mapping {
    var match = Mapping()
    var headers = Mapping()
    var query = Mapping()
    var paths: [[String]] = groups.map { [[$0]] } ?? []
    var names: [[String]] = []
    for criterion in criteria {
      let texts = criterion.values.map(\.text)
      switch criterion.subject {
      case .host: match["host"] = .oneOrList(texts)
      case .sni where criterion.isPlain: match["sni"] = .oneOrList(texts)
      case .sni: names.append(criterion.patterns)
      case .certificate: match["client_certificate"] = texts.contains("") ? "yes" : .oneOrList(texts)
      case .parameter(let name): query[name] = .oneOrList(texts.contains("") ? ["*"] : texts)
      case .status, .responseHeader: preconditionFailure("a route cannot match a response")
      case .method: match["method"] = .oneOrList(texts)
      case .source: match["source"] = .oneOrList(texts)
      case .peer: match["peer"] = .oneOrList(texts)
      case .path:
        if let (key, values) = criterion.plainPaths {
          match[key] = .oneOrList(values)
        } else if !criterion.patterns.contains(where: { $0 + "(.*)" == groups }) {
          paths.append(criterion.patterns)
        }
      case .header(let name):
        // A field may be repeated, so two criteria on it stay apart. Their keys differ in case.
        let spellings = (0...name.count).map { name.prefix($0).uppercased() + name.dropFirst($0) }
        // Where the spellings run out, an invalid name makes `afloat check` refuse the file.
        headers[spellings.first { headers[$0] == nil } ?? "\(name) too often"] = .oneOrList(texts)
      }
    }
    let patterns = conjunction(paths.distinct)
    // A decoded path may hold a line break, which a dot has to match too.
    match["path_regex"] = .oneOrList(
      patterns.map { $0.replacing("\\\\", with: "").replacing("\\.", with: "").contains(".") ? "(?s)" + $0 : $0 })
    match["header_regex"] = headers.value
    match["query"] = query.value
    match["sni_regex"] = .oneOrList(conjunction(names))
    return match
  }

  /// Patterns for the texts that match one alternative of each list.
  private static func conjunction(_ lists: [[String]]) -> [String] {
    guard lists.count > 1 else { return lists.first ?? [] }
    let tests = lists.map { $0.map { "(?:\($0))" }.joined(separator: "|") }
    return ["^" + tests.map { "(?=.*?(?:\($0)))" }.joined()]
  }
}

extension Criterion {
  /// Afloat's limit of alternatives.
  static let maximumValues = 256
  /// Afloat's limit of address lists under one key.
  static let maximumLists = 16

  /// `path_prefix` means whole segments, so HAProxy's `path_beg /api` stays a pattern.
  fileprivate var plainPaths: (key: String, values: [String])? {
    let texts = values.map(\.text)
    if values == texts.map(Value.exact) { return ("path", texts) }
    var prefixes: [String] = []
    let known: Set<Value> = Set(values)
    for value in values {
      if case .exact(let path) = value, known.contains(.prefix(path + "/")) { continue }
      guard case .prefix(let path) = value, let bare = path.before("/") else { return nil }
      prefixes.append(known.contains(.exact(bare)) ? bare : path)
    }
    return ("path_prefix", prefixes)
  }

  fileprivate var patterns: [String] {
    values.map {
      switch $0 {
      case .exact(let text): "^\(text.escapedForPattern)$"
      case .prefix(let text): "^\(text.escapedForPattern)"
      case .suffix(let text): "\(text.escapedForPattern)$"
      default: $0.text
      }
    }
  }

  /// The networks of all other sources.
  var otherSources: Criterion {
    func rest(of whole: AddressPrefix, without holes: [Value]) -> [Value] {
      if holes.contains(where: { $0.covers(.network(whole)) }) { return [] }
      let inside = holes.filter(Value.network(whole).covers)
      if inside.isEmpty { return [.network(whole)] }
      let start = whole.address
      let bit = start.bitCount - whole.length - 1
      let upper =
        start.v4Value.map { IPAddress(v4: $0 | 1 << bit) }
        ?? IPAddress(v6High: start.high | 1 << (bit - 64), low: start.low | 1 << bit)
      return [start, upper].compactMap { AddressPrefix(address: $0, length: whole.length + 1) }
        .flatMap { rest(of: $0, without: inside) }
    }
    let everything = [IPAddress.anyV4, .anyV6].compactMap { AddressPrefix(address: $0, length: 0) }
    return Criterion(subject: .source, values: everything.flatMap { rest(of: $0, without: values) })
  }
}

extension Criterion.Value {
  var text: String {
    switch self {
    case .exact(let text), .prefix(let text), .pattern(let text): text
    case .suffix(let text): "*" + text
    case .network(let network): network.description
    case .list(let path): "file:" + path
    }
  }
}
