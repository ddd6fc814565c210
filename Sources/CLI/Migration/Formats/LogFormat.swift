// HAProxy's log formats, which also give the values of headers, paths and redirects, and the templates that they become.

struct LogFormat {
  enum Part {
    case text(String)
    /// A sample expression such as `hdr(host)`, or an alias with its sign, such as `%ci`.
    case value(String, flags: Set<String>)
  }

  private(set) var parts: [Part] = []

  /// Nil for a malformed format.
  init?(_ format: String) {
    var rest = format[...]
    var common: Set<String> = []
    func enclosed(by end: Character) -> String? {
      guard let close = rest.firstIndex(of: end) else { return nil }
      defer { rest = rest[close...].dropFirst() }
      return String(rest[..<close].dropFirst())
    }
    while let character = rest.popFirst() {
      if character != "%" || rest.first == "%" {
        if character == "%" { rest.removeFirst() }
        parts.append(.text(String(character)))
        continue
      }
      var flags = common
      for flag in rest.first == "{" ? enclosed(by: "}")?.parts(",") ?? [] : [] {
        if let name = flag.after("+") { flags.insert(name) } else { flags.remove(String(flag.dropFirst())) }
      }
      let alias = String(rest.prefix { $0.isLetter || $0.isNumber })
      rest = rest.dropFirst(alias.count)
      if alias == "o" {
        common = flags
      } else if let name = alias.isEmpty ? (rest.first == "[" ? enclosed(by: "]") : nil) : "%" + alias {
        parts.append(.value(name, flags: flags))
      } else {
        return nil
      }
    }
  }

  /// Nil if `resolve` has no template for one of the values.
  func template(_ resolve: (String) -> String?) -> Template? {
    var text = ""
    for part in parts {
      switch part {
      case .text(let literal): text += Template.escaping(literal)
      case .value(let name, let flags):
        guard flags.isSubset(of: ["Q", "E"]), let value = resolve(name) else { return nil }
        text += flags.contains("Q") ? "\"\(value)\"" : value
      }
    }
    return text.isPlainASCII ? Template(text: text.trimmed) : nil
  }
}
