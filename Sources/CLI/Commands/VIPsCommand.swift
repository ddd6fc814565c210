// `afloat vips`.

internal import APIModel
internal import ArgumentParser
internal import Control

struct VIPsCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "vips",
    abstract: "Show the virtual IPs: holder, since when, and why.")

  @OptionGroup var connection: ConnectionOptions

  func run() throws { try connection.show(Endpoints.vips) { $0.vips($1) } }
}
