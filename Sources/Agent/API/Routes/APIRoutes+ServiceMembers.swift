// POST /v1/service: restarts one member's database, or makes its replica anew.

internal import APIModel
internal import Control
internal import Primitives
internal import Settings

extension APIRoutes {
  static func command(_ request: APIServiceCommand, _ environment: APIEnvironment) async throws -> APIServiceMember {
    let member = try await check(request, environment)
    try await environment.requests.commandMember(request)
    return member
  }

  static func preflight(_ request: APIServiceCommand, _ environment: APIEnvironment) async throws -> Preflight {
    let member = try await check(request, environment)
    let action = request.command == .restart ? "restarts" : "is replaced by a copy of the leader's"
    return Preflight(
      steps: ["the database of \(request.service) on \(member.name) \(action)"],
      warnings: member.role == "leader" ? ["clients of \(request.service) have to connect again"] : [])
  }

  private static func check(_ request: APIServiceCommand, _ environment: APIEnvironment) async throws
    -> APIServiceMember
  {
    let (name, node) = (request.service, request.node)
    let configured = try service(name, environment)
    guard request.command == .restart ? configured.kind == .postgresql : configured.hasCopies else {
      throw Refusal(
        409, "\(request.command.rawValue) is for PostgreSQL, and \(name) is of kind \(configured.kind.rawValue)")
    }
    let sources = await environment.sources()
    let service = sources.services.first { $0.name == name }
    let databases = service?.members.filter { $0.role != "witness" } ?? []
    guard let service, let member = databases.first(where: { $0.name == node }) else {
      throw Refusal(404, "\(node) has no database of \(name) (\(databases.map(\.name).joined(separator: ", ")) have)")
    }
    if service.paused { throw Refusal(409, "\(name) is paused (afloat resume \(name) ends that)") }
    guard let view = NodeName(node).flatMap({ sources.serviceViews[$0, name] }) else {
      throw Refusal(503, "\(node) is unreachable; see afloat members")
    }
    guard view.commandsDone != nil else { throw Refusal(409, "\(node) runs an older Afloat: upgrade it first") }
    if let hook = view.hook, hook == "restart" || hook.hasPrefix("rebuild") {
      throw Refusal(409, "\(node) is busy with \(hook); afloat services \(name) shows its progress")
    }
    // The hook would refuse too, but only after the clients were reset.
    if request.command == .restart, member.role == "leader", let error = member.database?.startError {
      throw Refusal(409, "PostgreSQL on \(node) would not start again: \(error)")
    }
    guard request.command == .reinit else { return member }
    guard let leader = sources.serviceViews.primary(of: name)?.text else {
      throw Refusal(
        409, "no node leads \(name), so the data on \(node) may be the newest (afloat services \(name) says why)")
    }
    if leader == node { throw Refusal(409, "\(node) leads \(name): move the service first (afloat move \(name) NODE)") }
    if view.knowsLostWrites == true {
      throw Refusal(409, sources.serviceViews.loss(in: name) ?? "\(node) has newer data")
    }
    return member
  }
}
