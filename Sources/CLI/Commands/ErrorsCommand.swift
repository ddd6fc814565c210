// `afloat errors` – the last failed and slow requests of all members.

internal import APIModel
internal import ArgumentParser
internal import Control

struct ErrorsCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "errors", abstract: "Show the last failed and slow requests of all members, newest first.",
    discussion: """
      A request is slow if its response begins after a second or more. The routes take turns in the list,
      so a flood of errors on one hides no other. `afloat explain request ID` shows one request in full.
      """)

  @Option(name: [.customShort("n"), .long], help: ArgumentHelp("Show at most this many requests.", valueName: "count"))
  var limit: Int = 20
  @OptionGroup var connection: ConnectionOptions

  func validate() throws {
    guard (1...RecentQuery.largestLimit).contains(limit) else {
      throw ValidationError("--limit must be from 1 to \(RecentQuery.largestLimit)")
    }
  }

  func run() throws {
    try connection.client().checkScope(of: "errors")
    try connection.show(Endpoints.errors.query(["limit": limit.description])) { $0.errors($1) }
  }
}
