// Recognises the usual ways in which HAProxy's patterns exchange the start of a path.

struct PrefixRewrite {
  /// Both are without a slash at the end, so the root is empty.
  let from: String
  let to: String
  /// Whether the path `from` itself is meant too, and not only those below it.
  let includesBare: Bool

  /// From `replace-path PATTERN REPLACEMENT`. `groups` counts the groups before the pattern.
  init?(pattern: String, replacement: String, groups: Int = 0) {
    let whole = pattern.before("$") ?? pattern
    let group = "\\\(whole.count { $0 == "(" } + groups)"
    guard let to = replacement.before(group) else { return nil }
    if let start = whole.before("(/.*)") {
      self.init(start: start + "/", to: to + "/")
    } else if let start = whole.before("(.*)") {
      self.init(start: start, to: to)
    } else {
      return nil
    }
  }

  /// From `set-path FORMAT`.
  init?(format: String) {
    if let to = format.before("%[path]") {
      self.init(start: "", to: to)
    } else if let arguments = format.after("%[path,regsub(")?.before(")]")?.parts(","), arguments.count >= 2,
      arguments[0].hasPrefix("^")
    {
      self.init(start: arguments[0], to: arguments[1])
    } else {
      return nil
    }
  }

  private init?(start: String, to: String) {
    let text = (start.after("^") ?? start).replacing("\\/", with: "/").replacing("\\.", with: ".")
    let optional = ["(/)?", "/?", "[/]?", "(/|$)"].compactMap(text.before).first
    if optional != nil || text.hasSuffix("/"), !to.hasSuffix("/") { return nil }
    from = optional ?? text.before("/") ?? text
    self.to = to.before("/") ?? to
    includesBare = !from.isEmpty && !text.hasSuffix("/")
    for path in [from, self.to] where !path.isEmpty {
      guard path.hasPrefix("/"),
        path.parts("/").dropFirst().allSatisfy({ $0.isMade(of: "._-~:") && !$0.isOne(of: ". ..") })
      else { return nil }
    }
  }

  /// The paths that it applies to.
  var paths: [Criterion.Value] { [.prefix(from + "/")] + (includesBare ? [.exact(from)] : []) }

  var yaml: YAML? {
    // The root's slash belongs to `from`, so `to` has to bring its own.
    let (from, to) = from.isEmpty ? ("/", to + "/") : (from, to.isEmpty ? "/" : to)
    return .of(["from": .text(from), "to": .text(to)])
  }

  /// The paths that fit an exact value or a prefix once they are rewritten.
  func originals(_ value: Criterion.Value) -> [Criterion.Value] {
    let bare: [Criterion.Value] = includesBare && value.covers(.exact(to.isEmpty ? "/" : to)) ? [.exact(from)] : []
    if value.covers(.prefix(to + "/")) { return bare + [.prefix(from + "/")] }
    guard let rest = value.text.after(to + "/") else { return bare }
    return bare + [value == .exact(value.text) ? .exact("\(from)/\(rest)") : .prefix("\(from)/\(rest)")]
  }
}
