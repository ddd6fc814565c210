// `afloat undrain` – gives a node work again.

internal import APIModel
internal import ArgumentParser
internal import Control
internal import Kernel
internal import Primitives

struct UndrainCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "undrain", abstract: "Put a drained node back into service.",
    discussion: "Virtual IPs stay where they are unless --rebalance is given. Example: afloat undrain n1")

  @Argument(help: "A member, or a server of the zone (default: this node).", completion: .names(.members, .zoneServers))
  var node: String?

  @Flag(help: "Move the virtual IPs that prefer this node back to it. Exit status 1 if any of them does not move.")
  var rebalance = false

  @OptionGroup var connection: ConnectionOptions

  func run() throws {
    let client = connection.client(timeout: .seconds(30))
    let request = APIUndrainRequest(node: node, rebalance: rebalance ? true : nil, by: Operator.name)
    let response = try client.ask(Endpoints.undrain, request)
    let answer: APIUndrainAnswer = try response.value()
    if connection.json { Terminal.write(connection.line(response.bytes)) } else { show(answer) }
    if let reasons = answer.unmoved { throw CommandFailure(Words.printable(reasons.joined(separator: "; "))) }
  }

  private func show(_ answer: APIUndrainAnswer) {
    let views: Views = connection.views
    var details: [String] = answer.lifted.map { ["this ends the drain requested by \($0)"] } ?? []
    details += (answer.moved ?? []).map { "VIP \($0) is back on \(answer.node)" }
    details += answer.unwritten + answer.down.map { "warning: \($0)" }
    Terminal.write(views.lines("\(answer.node) \(answer.changed ? "is back in service" : "was not drained")"))
    for line in details { Terminal.write(views.lines(line, indent: 2)) }
  }
}
