// Texts with placeholders: `{template: …}`, and the target of a redirect.

import Control
import Patterns
import Templates

extension Reader {
  private static let largestTemplate = 4096

  /// The text of `{template: TEXT}`. `patterns` are the route's `path_regex`.
  func template(_ field: Field, for place: Template.Place, patterns: [String] = []) -> String? {
    let example = place == .url ? "\"/new{path}\"" : "\"{source}\""
    if let pair = field.value.pairs.first, case .empty = pair.value.content, pair.key != "template" {
      add(
        field.position, "\(field.path): a placeholder needs a template",
        "write {template: \"{\(pair.key.abbreviated)}\"}")
      return nil
    }
    guard let fields = self.fields(field, Keys(["template"]), shape: "{template: \(example)}"),
      let inner = required(fields, "template", "for instance \(example)", { $0 }),
      let text = self.text(inner, "text in quotes", example: example)
    else { return nil }
    guard HTTPWords.isFieldValue(text), text.utf8.count <= Self.largestTemplate else {
      add(
        inner.position, "\(inner.path) is not a valid template",
        "use one line of printable ASCII without leading or trailing spaces, at most \(Self.largestTemplate) bytes")
      return nil
    }
    return parse(text, at: inner, for: place, patterns) == nil ? nil : text
  }

  private func parse(_ text: String, at field: Field, for place: Template.Place, _ patterns: [String]) -> Template? {
    do throws(Template.Failure) {
      let template = try Template(text, for: place)
      let group = template.highestGroup
      if group == 0 || !patterns.isEmpty && patterns.allSatisfy({ Self.groupCount($0) >= group }) { return template }
      add(
        field.position, "\(field.path): {\(group)} needs group \(group) in the route's match.path_regex",
        "for instance path_regex: \"^/old/(.*)\" for {1}")
    } catch {
      let (message, remedy) = Self.words(error, place)
      add(field.position, "\(field.path): \"\(text.abbreviated)\" \(message)", remedy)
    }
    return nil
  }

  private static func groupCount(_ text: String) -> Int {
    guard let pattern = try? Pattern(text, captures: true) else { return 0 }
    defer { pattern.deallocate() }
    return pattern.groupCount
  }

  private static func words(_ failure: Template.Failure, _ place: Template.Place) -> (String, String) {
    let known = Placeholder.allCases.filter(place.has).map(\.spelling)
    let choice = "choose from " + known.map { "{\($0)}" }.joined(separator: ", ")
    let braces = "write {{ or }} for a literal brace"
    switch failure {
    case .strayBrace: return ("has an unmatched brace", braces)
    case .unknown(let word):
      let meant = ForeignVariable.placeholder(forCaddy: word) ?? Spelling.nearest(to: word, among: known)
      let nearest = meant.map { "did you mean {\($0)}?" }
      return ("has an unknown placeholder {\(word.abbreviated)}", word.contains("\"") ? braces : nearest ?? choice)
    case .unavailable(let word): return ("uses {\(word)}, which has no value in this place", choice)
    case .beforePath(let word):
      return ("lets a client choose the host through {\(word)}", "put a / between the host and this placeholder")
    case .tooManyValues: return ("has too many placeholders", "at most \(Template.maximumValueCount) are supported")
    }
  }

  func redirectTarget(_ field: Field, patterns: [String]) -> String? {
    let example = "https://www.{host}{uri}"
    guard let text = self.text(field, "a URL", example: example) else { return nil }
    guard HTTPWords.isURL(text) else {
      add(field.position, "\(field.path): \"\(text.abbreviated)\" is not a URL", "for instance \(example)")
      return nil
    }
    guard parse(text, at: field, for: .url, patterns) != nil else { return nil }
    if Self.leadsSomewhere(text) { return text }
    add(
      field.position, "\(field.path): \"\(text.abbreviated)\" is neither a URL with a host nor a path",
      "for instance \(example), https://www.example.org{uri} or /new{path}")
    return nil
  }

  /// Whether a template is a path, or an absolute URL whose host does not come from the client's path.
  static func leadsSomewhere(_ text: String) -> Bool {
    for scheme in ["http://", "https://", "{scheme}://"] where text.hasPrefix(scheme) {
      let rest = text.dropFirst(scheme.count)
      return rest.first.map { !"/{".contains($0) } == true
        || ["{host}", "{authority}", "{node}"].contains(where: rest.hasPrefix)
    }
    return ["{uri}", "{path}", "/"].contains(where: text.hasPrefix) && !text.hasPrefix("//")
  }
}

extension HTTPWords {
  static func isURL(_ text: String) -> Bool {
    isVisible(text) && text.utf8.count <= 1024 && !text.contains("\\") && !text.contains("\"")
  }
}
