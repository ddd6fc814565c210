// `afloat config` – the configurations that this node has accepted: list, show, compare, go back.

internal import APIModel
internal import ArgumentParser
internal import Control
internal import Kernel

struct ConfigCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "config", abstract: "List, show, compare and restore accepted configurations.",
    discussion: """
      Each node keeps its own last 20. Keys are not stored with them, and URLs of webhooks are hidden.
      These commands also work while the agent is down.
      """,
    subcommands: [List.self, Show.self, Diff.self, Rollback.self])

  struct List: ParsableCommand, ConfigSubcommand {
    static let configuration = CommandConfiguration(abstract: "List the accepted configurations, newest last.")
    @OptionGroup var options: ConfigSourceOptions

    func run(_ source: ConfigSource) throws {
      let entries = try source.list()
      if options.connection.json { return Terminal.write(try JSONLine.text(entries)) }
      var table = Table([("NUMBER", .right), ("ACCEPTED", .left), ("", .left)])
      for entry in entries {
        table.add("\(entry.number)", "\(entry.accepted.description)", Cell(entry.current ? "in force" : "", .good))
      }
      Terminal.write(entries.isEmpty ? "no accepted configuration is kept\n" : table.text(.ofOutput))
    }
  }

  struct Show: ParsableCommand, ConfigSubcommand {
    static let configuration = CommandConfiguration(abstract: "Print an accepted configuration.")
    @Argument(help: "Its number (default: the one in force).") var number: Int?
    @OptionGroup var options: ConfigSourceOptions

    func run(_ source: ConfigSource) throws {
      let answer = try source.text(number ?? source.newest())
      Terminal.write(options.connection.json ? try JSONLine.text(answer) : answer.text)
    }
  }

  struct Diff: ParsableCommand, ConfigSubcommand {
    static let configuration = CommandConfiguration(
      abstract: "Show the differences between two accepted configurations.")
    @Argument(help: "The earlier one (default: the one before the one in force).") var from: Int?
    @Argument(help: "The later one (default: the one in force).") var to: Int?
    @OptionGroup var options: ConfigSourceOptions

    func run(_ source: ConfigSource) throws {
      let newest = try to ?? source.newest()
      let earlier = try from ?? source.before(newest)
      let lines = TextDifference.lines(
        from: try source.text(earlier).text, to: try source.text(newest).text,
        style: options.connection.json ? Style(isColoured: false) : .ofOutput)
      if options.connection.json {
        return Terminal.write(try JSONLine.text(Difference(from: earlier, to: newest, lines: lines)))
      }
      Terminal.write(lines.isEmpty ? "\(earlier) and \(newest) are the same\n" : lines.joined(separator: "\n") + "\n")
    }
  }

  /// `--json` of `diff`: the lines begin with "+ ", "- " or two spaces; "…" stands for what is left out.
  private struct Difference: Encodable {
    var from: Int
    var to: Int
    var lines: [String]
  }

  struct Rollback: ParsableCommand, ConfigSubcommand {
    static let configuration = CommandConfiguration(
      abstract: "Write an accepted configuration back to the file, and reload.",
      discussion: """
        It becomes the newest of the list, so that another rollback undoes this one. If the agent is down or has refused
        its file, the default is the last accepted one.
        """)
    @Argument(help: "Its number (default: the one before the one in force).") var number: Int?
    @Option(help: ArgumentHelp("The file to write, if no agent runs.", valueName: "file"))
    var config: String = LocalNode.usualConfiguration
    @OptionGroup var options: ConfigSourceOptions

    func run(_ source: ConfigSource) throws {
      if let answer = try source.offline({ try $0.rollBack(to: number, file: config) }) {
        return Terminal.write(options.connection.json ? try JSONLine.text(answer) : ReloadAnswer.text(answer))
      }
      try ReloadAnswer.show(
        options.connection, Endpoints.rollback, APIRollbackRequest(number: number, by: Operator.name))
    }
  }
}
