// `restart` and `reinit` of one member's database. Each goes to that member, and is answered when it has been accepted.

internal import API
package import APIModel
internal import Control
internal import Primitives
internal import Services

extension ClusterRequests {
  package func commandMember(_ request: APIServiceCommand) async throws {
    guard let node = NodeName(request.node), let command = MemberCommand(rawValue: request.command.rawValue) else {
      throw Refusal(404, "there is no member \(request.node)")
    }
    controls.record(
      "service_command", subject: request.service,
      cause: "\(command.rawValue) of \(node), asked by \(request.by ?? "an operator")")
    if node == plan.node { return services.command(command, for: request.service) }
    guard
      case .recorded = await self.request(
        .commandMember(service: request.service, command), of: node, timeout: .seconds(5))
    else { throw Refusal(503, "\(node) gave no answer; see afloat members") }
  }
}
