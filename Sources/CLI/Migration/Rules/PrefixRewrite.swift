// Recognises the usual ways in which HAProxy's patterns exchange the start of a path.

struct PrefixRewrite {
  enum Scope {
    /// Whole segments: the paths below `from`, or `from` itself too. Neither side ends in a slash, so the root is empty.
    case below, atOrBelow
    /// Every path that starts with the text `from`. This needs a template.
    case text
  }

  let from: String
  let to: String
  let scope: Scope

  /// For `replace-path PATTERN REPLACEMENT`, where the pattern matches at the start. The first rewrite that fits a path applies,
  /// and the list is empty for other forms. `groups` counts the groups before the pattern.
  static func list(pattern: String, replacement: String, groups: Int = 0) -> [PrefixRewrite] {
    let whole = pattern.before("$") ?? pattern
    guard let to = replacement.before("\\\(whole.count { $0 == "(" } + groups)") else { return [] }
    if let start = whole.before("(/.*)") { return list(start: start + "/", to: to == "/" ? to : to + "/") }
    return whole.before("(.*)").map { list(start: $0, to: to) } ?? []
  }

  /// The same for `set-path FORMAT`.
  static func list(format: String) -> [PrefixRewrite] {
    if let to = format.before("%[path]") { return list(start: "", to: to) }
    guard let arguments = format.after("%[path,regsub(^")?.before(")]")?.parts(","), arguments.count >= 2,
      arguments.dropFirst(2).allSatisfy({ ["", "g"].contains($0) })
    else { return [] }
    return list(start: arguments[0], to: arguments[1])
  }

  private static func list(start: String, to target: String) -> [PrefixRewrite] {
    let text = (start.after("^") ?? start).replacing("\\/", with: "/").replacing("\\.", with: ".")
    let optional = ["(/)?", "/?", "[/]?", "(/|$)"].compactMap(text.before).first
    let (from, to) = (optional ?? text.before("/") ?? text, target.before("/") ?? target)
    let (takesSlash, givesSlash) = (from != text, to != target)
    guard isPlain(from), isPlain(to), givesSlash || !takesSlash else { return [] }
    let below = PrefixRewrite(from: from, to: to, scope: .below)
    let whole = PrefixRewrite(from: from, to: to, scope: .atOrBelow)
    let partial = PrefixRewrite(from: from, to: target.isEmpty ? "/" : target, scope: .text)
    // Afloat starts every new path with exactly one slash.
    let addsSlash = givesSlash && !to.isEmpty
    if from.isEmpty || text.hasSuffix("/") { return addsSlash && !takesSlash ? [] : [below] }
    if text.hasSuffix("(/|$)") { return addsSlash ? [] : [whole] }
    return !addsSlash ? [whole, partial] : takesSlash ? [below, partial] : [partial]
  }

  private static func isPlain(_ path: String) -> Bool {
    let segments = path.parts("/")
    return segments[0].isEmpty && segments.dropFirst().allSatisfy { $0.isMade(of: "._-~:") && !$0.isOne(of: ". ..") }
  }

  /// ACLs for the paths that it applies to.
  var tests: [[String]] {
    if from.isEmpty { return [["always_true"]] }
    return [["path_beg", from + separator]] + (scope == .atOrBelow ? [["path", from]] : [])
  }

  private var separator: String { scope == .text ? "" : "/" }

  /// The pattern whose group `template` uses.
  var groups: String? { scope == .text ? "^\(from.escapedForPattern)(.*)" : nil }
  var template: Template? { scope == .text ? Template(text: to + "{1}") : nil }

  var prefix: YAML? {
    // The root's slash belongs to `from`, so `to` has to bring its own.
    let (from, to) = from.isEmpty ? ("/", to + "/") : (from, to.isEmpty ? "/" : to)
    return scope == .text ? nil : .of(["from": .text(from), "to": .text(to)])
  }

  /// The paths that fit an exact value or a prefix once they are rewritten.
  func originals(_ value: Criterion.Value) -> [Criterion.Value] {
    let bare: [Criterion.Value] =
      scope == .atOrBelow && value.covers(.exact(to.isEmpty ? "/" : to)) ? [.exact(from)] : []
    let (old, new) = (from + separator, to + separator)
    if value.covers(.prefix(new)) { return bare + [.prefix(old)] }
    guard let rest = value.text.after(new) else { return bare }
    return bare + [value == .exact(value.text) ? .exact(old + rest) : .prefix(old + rest)]
  }
}
