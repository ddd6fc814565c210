// Finds the programs that a command line or a script starts. It is no shell: it knows the simple lines of `afloat import` and of
// `sh -c`, and of any other script only the interpreter.

internal import Primitives

enum ScriptWords {
  private static let shells: [Substring] = ["sh", "bash", "dash"]
  /// The next word that is no option, number or assignment names a program.
  private static let launchers: [Substring] =
    shells
    + "; ! exec start if then else do env nohup timeout nice ionice setsid sudo python perl ruby php node".split(
      separator: " ")

  static func isImported(_ text: String) -> Bool { text.hasPrefix("#!/bin/sh\n# Written by afloat import.\n") }

  /// - Parameter text: starts with `#!`.
  static func programs(ofScript text: String) -> [String] {
    let lines: [Substring] = text.dropFirst(2).split(whereSeparator: \.isNewline)
    return lines.prefix(isImported(text) ? lines.count : 1).flatMap { programs(in: words(of: $0)) }
  }

  static func programs(ofCommand command: [String]) -> [String] {
    guard let option: Int = command.indices.dropFirst().dropLast().first(where: { command[$0] == "-c" }),
      command[..<option].contains(where: { shells.contains(name(of: $0)) })
    else { return programs(in: command) }
    return programs(in: Array(command[..<option]) + words(of: command[option + 1][...]))
  }

  private static func words(of line: Substring) -> [String] {
    let spaced: String = line.map { ";&|(\n".contains($0) ? " ; " : String($0) }.joined()
    let words: [String] = spaced.split { $0.isWhitespace || "'\"\\`)".contains($0) }.map(String.init)
    // The import writes this for a script that keepalived ran as another user.
    return Array(words.prefix { $0 != "setpriv" })
  }

  private static func programs(in words: [String]) -> [String] {
    var (found, isProgram, searchPath): ([String], Bool, String) = ([], true, ProgramEnvironment.searchPath)
    for word in words where !word.hasPrefix("-") {
      if isProgram, word.hasPrefix("/") {
        found.append(word)
      } else if isProgram {
        if word.hasPrefix("PATH=") { searchPath = String(word.dropFirst("PATH=".count)) }
        // A quoted value is a word of its own, and no program.
        let isAssignment: Bool = word.utf8.dropLast().contains(UInt8(ascii: "="))
        if isAssignment || word.first?.isNumber == true { continue }
        let paths: [String] = word.hasPrefix(".") ? [] : searchPath.split(separator: ":").map { "\($0)/\(word)" }
        found += paths.filter { $0.hasPrefix("/") && Files.isExecutable($0) }.prefix(1)
      }
      isProgram = (isProgram || word == ";") && launchers.contains(name(of: word))
    }
    return found
  }

  /// Without its directory and its version, as in python3.11.
  private static func name(of word: String) -> Substring {
    word.split(separator: "/").last?.prefix { !$0.isNumber } ?? ""
  }
}
