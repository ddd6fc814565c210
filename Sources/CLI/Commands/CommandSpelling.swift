// Finds a misspelt command or subcommand before the parser does, which would only call it an unexpected argument.

internal import APIModel
internal import ArgumentParser
internal import Settings

package enum CommandSpelling {
  /// The usage error with its suggestion. Nil if the arguments name a command, or nothing similar to one.
  package static func error(in arguments: [String]) -> String? {
    var command: any ParsableCommand.Type = AfloatCommand.self
    var path: [String] = ["afloat"] + arguments.prefix(1).filter { $0 == "help" }
    for word in arguments.dropFirst(path.count - 1).prefix(while: { !$0.hasPrefix("-") }) {
      let known: [any ParsableCommand.Type] = command.configuration.subcommands
      guard let next = known.first(where: { $0._commandName == word || $0.configuration.aliases.contains(word) }) else {
        let names: [String] = known.filter { $0.configuration.shouldDisplay }.map { $0._commandName }
        guard let meant: String = Spelling.nearest(to: word, among: names + (path.count == 1 ? ["help"] : [])) else {
          return nil
        }
        let line: String = (path + [meant]).joined(separator: " ")
        return Words.printable("there is no command \"\(word)\" (did you mean \"\(line)\"?)")
      }
      command = next
      path.append(word)
    }
    return nil
  }
}
