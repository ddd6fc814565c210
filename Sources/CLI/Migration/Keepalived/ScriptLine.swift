// keepalived 2 passes the words of a script's line to the program as they are. Older versions gave the line to a shell, so a line
// that makes sense only there still gets one.

struct ScriptLine {
  private static let shellWords: String =
    "[ [[ ! test if for while case exit true false kill cd . source exec eval command type : { ("
  private static let special: String = "&;|<>()$`*?[]#~"

  let text: String

  /// The text with quoted parts blanked out.
  private var unquoted: String { mapped { character, quote in quote == nil ? String(character) : "_" } }

  var needsShell: Bool {
    let words: [String] = unquoted.fields
    guard let first: String = words.first, !first.isOne(of: Self.shellWords) else { return true }
    if first.contains(where: { $0 == "=" || Self.special.contains($0) }) { return true }
    return words.contains { word in
      word.isOne(of: "& &>") || word.hasSuffix(";") || [">", "<", "1>", "2>"].contains(where: word.hasPrefix)
        || ["|", "&&", "$(", "`", ">/", ">&"].contains { word.contains($0) }
    }
  }

  /// Words for a shell, which name a program and its arguments. `arguments` are words for a shell already.
  func command(adding arguments: [String] = []) -> String {
    if needsShell {
      return (["sh", "-c", ([text] + arguments).joined(separator: " ").quotedForShell]).joined(separator: " ")
    }
    let escaped: String = mapped { character, quote in
      let isSpecial: Bool = quote == nil ? Self.special.contains(character) : quote == "\"" && "$`".contains(character)
      return isSpecial ? "\\\(character)" : String(character)
    }
    return ([escaped] + arguments).joined(separator: " ")
  }

  /// `change` gets each character with the quotation mark that it stands within. An escaped one counts as single-quoted.
  private func mapped(_ change: (Character, Character?) -> String) -> String {
    var (quote, isEscaped, result): (Character?, Bool, String) = (nil, false, "")
    for character in text {
      if !isEscaped, character == quote {
        quote = nil
      } else if !isEscaped, quote == nil, "'\"".contains(character) {
        quote = character
      }
      result += change(character, isEscaped ? "'" : quote)
      isEscaped = !isEscaped && character == "\\" && quote != "'"
    }
    return result
  }
}
