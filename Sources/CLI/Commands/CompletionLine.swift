// The command line that a shell wants completed, and the names that may be given back to that shell.

internal import Primitives

package struct CompletionLine {
  /// The value of `--socket`, also where it follows the cursor.
  package private(set) var socket: String?
  /// The last word before the cursor that is no option.
  package private(set) var previous: String = ""
  /// The typed beginning of the name.
  package let prefix: String

  /// `index` is that of the word with the cursor. Shells pass the words as typed, with their quotes.
  package init(words: [String], index: Int, prefix: String) {
    func unquoted(_ word: String) -> String { word.filter { $0 != "'" && $0 != "\"" } }
    self.prefix = unquoted(prefix)
    var awaitsSocket: Bool = false
    for (place, word) in words.map(unquoted).enumerated() {
      if awaitsSocket {
        // Bash makes three words of `--socket=PATH`.
        if word != "=" { (socket, awaitsSocket) = (word, false) }
      } else if word == "--socket" {
        (socket, awaitsSocket) = ("", true)
      } else if word.hasPrefix("--socket=") {
        socket = String(word.dropFirst("--socket=".count))
      } else if place < index, !word.hasPrefix("-") {
        previous = word
      }
    }
  }

  /// Bash expands each name that it gets, so only those pass that a configuration allows, alone or as `POOL/SERVER`.
  package func matches(among names: [String]) -> [String] {
    Set(names).filter { name in
      name.hasPrefix(prefix)
        && name.split(separator: "/", omittingEmptySubsequences: false).allSatisfy { NodeName.isValid(String($0)) }
    }.sorted()
  }
}
