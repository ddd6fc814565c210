// `rewrite:` of a route: another path for the server, and another `Location` for the client.

import Control
import Templates

extension Reader {
  private static let maximumLocationRewrites = 16

  func readRewrite(_ field: Field, into route: inout RouteConfiguration) {
    let shape = "{prefix: {from: /api, to: /}}"
    guard let fields = self.fields(field, Keys(["prefix", "path", "location"]), shape: shape) else { return }
    if field.value.pairs.isEmpty { add(field.keyPosition, "\(field.path) is empty", "for instance \(shape)") }
    if let path = fields["path"], fields["prefix"] != nil {
      add(path.keyPosition, "\(field.path) has both prefix and path", "keep one")
    }
    for case let other? in [fields["path"], fields["location"]] where route.shares.isEmpty {
      add(other.keyPosition, "\(other.path) needs a route that forwards to a pool", "remove it")
    }
    let patterns = route.match.pathPatterns
    route.rewrite = fields["prefix"].flatMap { prefixRewrite($0, of: route.match) }
    route.pathRewrite = fields["path"].flatMap { url($0, isPath: true, patterns) }
    route.locationRewrites = fields["location"].map { locationRewrites($0, patterns) } ?? []
  }

  private func locationRewrites(_ field: Field, _ patterns: [String]) -> [RouteConfiguration.PrefixRewrite] {
    let shape = "{from: \"http://app.internal:8080/\", to: /shop/}"
    let items = list(field, orOne: true, item: shape) ?? []
    if items.count > Self.maximumLocationRewrites {
      add(
        field.position, "\(field.path) has \(items.count) entries",
        "at most \(Self.maximumLocationRewrites) are supported")
    }
    return items.compactMap { item in
      guard let parts = fields(item, Keys(["from", "to"]), shape: shape),
        let from = required(parts, "from", "for instance \(shape)", { url($0, isPath: false, patterns) }),
        let to = required(parts, "to", "for instance \(shape)", { url($0, isPath: false, patterns) })
      else { return nil }
      return .init(from: from, to: to)
    }
  }

  /// A literal or a template, as a template.
  private func url(_ field: Field, isPath: Bool, _ patterns: [String]) -> String? {
    if let text = field.text, text.contains("{") {
      add(field.position, "\(field.path): a placeholder needs a template", "write {template: \"\(text.abbreviated)\"}")
      return nil
    }
    guard let text = field.text.map(Template.escaping) ?? template(field, for: .url, patterns: patterns) else {
      return nil
    }
    let isValid =
      isPath
      ? (text.hasPrefix("/") || text.hasPrefix("{path}")) && !text.contains("#")
      : Self.leadsSomewhere(text) || ["http://", "https://"].contains(text)
    if isValid && HTTPWords.isURL(text) { return text }
    add(
      field.position,
      "\(field.path): \"\(text.abbreviated)\" is not \(isPath ? "a path" : "the beginning of a URL or a path")",
      "for instance /shop/")
    return nil
  }

  /// A prefix that no path of the match begins with is refused.
  private func prefixRewrite(_ prefix: Field, of match: RouteConfiguration.Match) -> RouteConfiguration.PrefixRewrite? {
    guard let parts = self.fields(prefix, Keys(["from", "to"]), shape: "{from: /api, to: /}"),
      let from = required(parts, "from", "for instance /api", { matchedPath($0) }),
      let to = required(parts, "to", "for instance /", { rewrittenPath($0) })
    else { return nil }
    let known = match.paths + match.pathPrefixes
    let isMet =
      known.contains { Self.isBelow($0, from) } || match.pathPrefixes.contains { Self.isBelow(from, $0) }
    if !known.isEmpty, !isMet, let field = parts["from"] {
      let remedy = "the route matches \(known.joined(separator: ", "))"
      add(field.position, "\(field.path): the route never matches a path that begins with \(from)", remedy)
    }
    return RouteConfiguration.PrefixRewrite(from: from, to: to)
  }

  /// Whether `path` is `prefix` or below it, whatever their ends.
  private static func isBelow(_ path: String, _ prefix: String) -> Bool {
    func segments(_ text: String) -> [Substring] { text.split(separator: "/") }
    return segments(path).starts(with: segments(prefix))
  }

  private func rewrittenPath(_ field: Field) -> String? {
    guard let path = matchedPath(field) else { return nil }
    guard HTTPWords.isVisible(path) else {
      add(
        field.position, "\(field.path): \"\(path.abbreviated)\" may contain only printable ASCII, without spaces",
        "for instance /v2")
      return nil
    }
    return path
  }
}
