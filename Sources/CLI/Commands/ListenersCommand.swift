// `afloat listeners`.

internal import APIModel
internal import ArgumentParser
internal import Control

struct ListenersCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "listeners",
    abstract: "Show the listeners: addresses and connection counts.")

  @OptionGroup var connection: ConnectionOptions

  func run() throws { try connection.show(Endpoints.listeners) { $0.listeners($1) } }
}
