// Finds the programs that a command line or a script starts by absolute paths. It is no shell: it knows the simple lines of
// `afloat import`, and of any other script only the interpreter.

enum ScriptWords {
  /// The next word that is no option names a program.
  private static let launchers: [Substring] =
    "; ! exec start if then else do env nohup sh bash dash python perl ruby php node".split(separator: " ")

  static func isImported(_ text: String) -> Bool { text.hasPrefix("#!/bin/sh\n# Written by afloat import.\n") }

  /// - Parameter text: starts with `#!`.
  static func programs(ofScript text: String) -> [String] {
    let lines: [Substring] = text.dropFirst(2).split(whereSeparator: \.isNewline)
    return lines.prefix(isImported(text) ? lines.count : 1).flatMap { line -> [String] in
      let spaced: String = line.map { ";&|(".contains($0) ? " ; " : String($0) }.joined()
      let words: [String] = spaced.split { $0.isWhitespace || "'\"\\`)".contains($0) }.map(String.init)
      // The import writes this for a script that keepalived ran as another user.
      return programs(in: Array(words.prefix { $0 != "setpriv" }))
    }
  }

  static func programs(in words: [String]) -> [String] {
    var (found, isProgram): ([String], Bool) = ([], true)
    for word in words where !word.hasPrefix("-") {
      if isProgram, word.hasPrefix("/") { found.append(word) }
      // Without its version, as in python3.11.
      let name: Substring? = word.split(separator: "/").last?.prefix { !$0.isNumber }
      isProgram = (isProgram || word == ";") && launchers.contains(name ?? "")
    }
    return found
  }
}
