// `afloat status` – the verdict, and what it rests on.

internal import APIModel
internal import ArgumentParser
internal import Control
internal import Kernel

struct StatusCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "status", abstract: "Show the overall health, and which node holds each VIP and why.",
    discussion: "Exit status: 0 OK; 1 degraded; 2 critical, no quorum, or the agent is unreachable.")

  @OptionGroup var connection: ConnectionOptions

  func run() throws {
    let client = connection.client()
    do {
      let response = try client.ask(Endpoints.status)
      let status: APIStatus = try response.value()
      Terminal.write(connection.json ? connection.line(response.bytes) : connection.views.status(status))
      throw ExitCode(status.verdict.exitStatus)
    } catch let fault as ClientFault {
      throw CommandFailure(fault.description, exitStatus: 2)
    }
  }
}
