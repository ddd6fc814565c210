// `afloat explain` – the causes of one thing's state, and the events and commands that would change it.

internal import APIModel
internal import ArgumentParser
internal import Control
internal import Kernel
internal import Primitives

struct ExplainCommand: ParsableCommand {
  enum Kind: String, CaseIterable, ExpressibleByArgument { case vip, service, server, node }

  static let configuration = CommandConfiguration(
    commandName: "explain", abstract: "Explain the state of a VIP, service, server or node, and what would change it.",
    discussion: "It shows this node's view. Examples: afloat explain vip web; afloat explain server app/s1")

  @Argument(help: "The type of object to explain.") var kind: Kind
  @Argument(help: "The object's name; POOL/SERVER for a server.", completion: .names(.explained)) var name: String
  @OptionGroup var connection: ConnectionOptions

  func run() throws {
    let client = connection.client()
    let status = try client.get(Endpoints.status)
    let explainer = Explainer(
      status, rules: try client.get(Endpoints.rules), events: try client.get(Endpoints.events.query(["limit": "2000"])),
      now: .now)
    let explanation: Explanation
    do {
      switch kind {
      case .vip: explanation = try explainer.vip(name)
      case .service: explanation = try explainer.service(name)
      case .server:
        explanation = try explainer.server(
          name, kept: client.keptKey(of: String(name.split(separator: "/").last ?? "")))
      case .node:
        explanation = try explainer.node(name, inZone: zoneServer(client, status), kept: client.keptKey(of: name))
      }
    } catch let error as APIError { throw ClientFault.refused(status: 404, error) }
    Terminal.write(connection.json ? try JSONLine.text(explanation) : explanation.text(connection.views))
  }

  private func zoneServer(_ client: AgentClient, _ status: APIStatus) throws -> APIZoneServer? {
    if status.membership?.name == name { return try client.get(Endpoints.membership).seen }
    guard status.zone != nil, NodeName.isValid(name) else { return nil }
    return try client.get(Endpoints.zone.query(["limit": "1", "name": name])).servers.first { $0.name == name }
  }
}
