// `afloat services` – who leads, and what every other node lacks to do so.

internal import APIModel
internal import ArgumentParser
internal import Control
internal import Kernel

struct ServicesCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "services", abstract: "Show the stateful services: leader, replicas, and the reason for each role.")

  @Argument(help: "Only this service.", completion: .names(.services))
  var name: String?

  @OptionGroup var connection: ConnectionOptions

  func run() throws {
    guard let name else { return try connection.show(Endpoints.services) { $0.services($1) } }
    let found = [try connection.client().service(named: name)]
    Terminal.write(
      connection.json
        ? try JSONLine.text(found) : connection.views.services(found) + connection.views.databases(of: found[0]))
  }
}
