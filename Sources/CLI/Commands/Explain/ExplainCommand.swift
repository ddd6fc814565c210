// `afloat explain` – the causes of one thing's state, and the events and commands that would change it.

internal import APIModel
internal import ArgumentParser
internal import Control
internal import Kernel
internal import Primitives

struct ExplainCommand: ParsableCommand {
  enum Kind: String, CaseIterable, ExpressibleByArgument { case vip, service, server, node, request }

  static let configuration = CommandConfiguration(
    commandName: "explain",
    abstract: "Explain the state of a VIP, service, server or node, or what happened to a failed request.",
    discussion: """
      It shows this node's view, but looks for a request on all members.
      Examples: afloat explain vip web; afloat explain server app/s1; afloat explain request 5f0c2a9e41d7b368
      """)

  /// As in the balancer, which takes the ID of a trusted proxy.
  private static let longestID: Int = 128

  @Argument(help: "The type of object to explain.") var kind: Kind
  @Argument(help: "The object's name; POOL/SERVER for a server, the ID for a request.", completion: .names(.explained))
  var name: String
  @OptionGroup var connection: ConnectionOptions

  func run() throws {
    let client = connection.client()
    if kind == .request { return try explainRequest(client) }
    let status = try client.get(Endpoints.status)
    let explainer = Explainer(
      status, rules: try client.get(Endpoints.rules), events: try client.get(Endpoints.events.query(["limit": "2000"])),
      now: .now)
    let explanation: Explanation
    do {
      switch kind {
      case .request: preconditionFailure("a request needs no status")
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

  private func explainRequest(_ client: AgentClient) throws {
    let isID: Bool = name.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || "-_.~:/+=@,".contains($0)) }
    guard isID, (1...Self.longestID).contains(name.count) else {
      throw ValidationError("that is no request ID (copy it from the error page, X-Request-ID or `afloat errors`)")
    }
    try client.checkScope(of: "explain request")
    let response: APIErrors = try client.get(Endpoints.errors.query(["id": name]))
    if response.errors.isEmpty {
      let message: String =
        "there is no record of request \(name) (only the last failed and slow requests are kept, without 4xx responses, "
        + "until their balancer restarts; `afloat errors` lists them)"
      let lines: [String] = [message] + response.missing.map(\.words)
      throw ClientFault.refused(status: 404, APIError(error: lines.joined(separator: "; ")))
    }
    Terminal.write(connection.json ? try JSONLine.text(response) : connection.views.explanation(response))
  }

  private func zoneServer(_ client: AgentClient, _ status: APIStatus) throws -> APIZoneServer? {
    if status.membership?.name == name { return try client.get(Endpoints.membership).seen }
    guard status.zone != nil, NodeName.isValid(name) else { return nil }
    return try client.get(Endpoints.zone.query(["limit": "1", "name": name])).servers.first { $0.name == name }
  }
}
