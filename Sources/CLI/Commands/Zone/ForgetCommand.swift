// `afloat forget` – takes servers out of the register, from a core member.

internal import APIModel
internal import ArgumentParser
internal import Control
internal import Kernel

struct ForgetCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "forget", abstract: "Remove servers from the zone, revoke their keys and free their names.",
    discussion: "Run it on a core member. Drain a server first if it has clients. Example: afloat forget web-117")

  @Argument(
    help: "The servers, also those that cluster.forget_after has removed and that have a kept key or are locked out.",
    completion: .names(.zoneServers))
  var names: [String]

  @OptionGroup var force: ForceOption
  @OptionGroup var connection: ConnectionOptions

  func run() throws {
    var order = APIZoneOrder(names: names)
    (order.by, order.force) = (Operator.name, force.force)
    guard let answer: APIZoneAnswer = try connection.order(Endpoints.forget, order) else { return }
    Terminal.write(
      "\(Words.few(answer.names)) \(answer.names.count == 1 ? "is" : "are") forgotten (removed from the zone)\n")
    connection.warn(answer.warnings)
  }
}
