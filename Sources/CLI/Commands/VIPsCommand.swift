// `afloat vips`.

internal import APIModel
internal import ArgumentParser
internal import Control

struct VIPsCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "vips",
    abstract: "Show which node holds each virtual IP, since when, and why.")

  @OptionGroup var connection: ConnectionOptions

  func run() throws { try connection.show(Endpoints.vips) { $0.vips($1) } }
}
