// Every `afloat` command line of the documentation goes through the real parser. Nothing is run.

import ArgumentParser
import Commands
import Foundation
import Testing

@Suite struct DocumentedCommandsTests {
  private static let root = "/" + #filePath.split(separator: "/").dropLast(4).joined(separator: "/")

  @Test("the parser accepts the command lines of all pages") func commandsParse() throws {
    let pages = try FileManager.default.subpathsOfDirectory(atPath: Self.root + "/docs").filter { $0.hasSuffix(".md") }
    var count = 0
    for page in ["README.md", "CONTRIBUTING.md"] + pages.map({ "docs/" + $0 }) {
      for (code, isInline) in snippets(try String(contentsOfFile: "\(Self.root)/\(page)", encoding: .utf8)) {
        for words in commands(code) where words.first == "afloat" {
          count += 1
          let message = fault(Array(words.dropFirst()), isInline: isInline)
          #expect(message == nil, "\(page): \(code)")
        }
      }
    }
    #expect(count > 150)
  }

  @Test("a wrong command or option is found", arguments: [["stats"], ["drain", "NODE", "--fast"]])
  func faultsAreFound(_ arguments: [String]) { #expect(fault(arguments, isInline: true) != nil) }

  /// Running text may leave arguments out, or put capitals in their place.
  private func fault(_ arguments: [String], isInline: Bool) -> String? {
    do {
      _ = try AfloatCommand.parseAsRoot(arguments)
      return nil
    } catch {
      let message = AfloatCommand.message(for: error)
      let isUnknown = message.hasPrefix("Unknown") || message.lowercased().contains("unexpected argument")
      let hasPlaceholder = arguments.contains { $0.first?.isUppercase == true || $0.contains("…") }
      let isSketch = isInline && !isUnknown && (arguments.count == 1 || hasPlaceholder || message.hasPrefix("Missing"))
      return isSketch || AfloatCommand.exitCode(for: error).isSuccess ? nil : message
    }
  }

  /// Inline code, the lines of `sh` blocks, and the lines behind a prompt in `console` blocks.
  private func snippets(_ page: String) -> [(String, isInline: Bool)] {
    var found: [(String, isInline: Bool)] = []
    for (index, part) in page.components(separatedBy: "```").enumerated() {
      let lines = part.replacingOccurrences(of: "\\\n", with: " ").components(separatedBy: "\n")
      if index.isMultiple(of: 2) {
        for (place, code) in part.components(separatedBy: "`").enumerated() where !place.isMultiple(of: 2) {
          found.append((code, true))
        }
      } else if lines[0] == "sh" {
        for line in lines { found.append((line, false)) }
      } else if lines[0] == "console" {
        for words in lines.map({ $0.split(separator: " ") }) where "$#".contains(words.first?.last ?? " ") {
          found.append((words.dropFirst().joined(separator: " "), false))
        }
      }
    }
    return found
  }

  /// Splits a line of shell into commands and their words.
  private func commands(_ line: String) -> [[String]] {
    var commands: [[String]] = [[]]
    var word = ""
    var quote: Character?
    for character in line + " " {
      if let open = quote {
        if character == open { quote = nil } else { word.append(character) }
      } else if character == "\"" || character == "'" {
        quote = character
      } else if character == "#", word.isEmpty {
        break
      } else if character.isWhitespace || ";&|()<>".contains(character) {
        if !word.isEmpty, word != "sudo" { commands[commands.count - 1].append(word) }
        if !character.isWhitespace { commands.append([]) }
        word = ""
      } else if !"[]\\".contains(character) {
        word.append(character)
      }
    }
    return commands
  }
}
