// Finds the programs that a command line or a script starts. It is no shell: it knows the simple lines of `afloat import` and of
// `sh -c`, and of any other script only the interpreter.

internal import Primitives

enum ScriptWords {
  private static let shells: [Substring] = ["sh", "bash", "dash"]
  /// The next word that is no option, number or assignment names a program.
  private static let launchers: [Substring] =
    shells
    + "; ! exec start if then else do env nohup timeout nice ionice setsid flock sudo python perl ruby php node".split(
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
    var awaitsValue: Bool = false
    for word in words {
      if word.hasPrefix("-") {
        awaitsValue = isProgram && (awaitsValue || takesWord(word))
        continue
      }
      let awaitsLock: Bool = awaitsValue && name(of: found.last ?? "") == "flock"
      if word.first?.isNumber == true, isProgram {
        awaitsValue = awaitsLock
        continue
      }
      if exchange(&awaitsValue, with: false), awaitsLock || !word.hasPrefix("/") { continue }
      if isProgram, word.hasPrefix("/") {
        found.append(word)
      } else if isProgram {
        if word.hasPrefix("PATH=") { searchPath = String(word.dropFirst("PATH=".count)) }
        // A quoted value is a word of its own, and no program.
        let isAssignment: Bool = word.utf8.dropLast().contains(UInt8(ascii: "="))
        if isAssignment { continue }
        let paths: [String] = word.hasPrefix(".") ? [] : searchPath.split(separator: ":").map { "\($0)/\(word)" }
        found += paths.filter { $0.hasPrefix("/") && Files.isExecutable($0) }.prefix(1)
      }
      isProgram = (isProgram || word == ";") && launchers.contains(name(of: word))
      // Its first operand is the lock.
      awaitsValue = isProgram && name(of: word) == "flock"
    }
    return found
  }

  /// As in `bash -euo pipefail`, `python3 -W ignore` and `timeout -s KILL`.
  private static func takesWord(_ option: String) -> Bool {
    ["-W", "-X", "-s", "--signal"].contains(option) || !option.hasPrefix("--") && option.hasSuffix("o")
  }

  /// Without its directory and its version, as in python3.11.
  private static func name(of word: String) -> Substring {
    word.split(separator: "/").last?.prefix { !$0.isNumber } ?? ""
  }
}
