// POST /v1/service: restarts one member's database, or makes its replica anew.

internal import APIModel
internal import AgentKit
internal import Control
internal import Primitives
internal import Settings

extension ServiceRoutes {
  func command(_ request: APIServiceCommand, _ agent: any RunningAgent) async throws -> APIServiceMember {
    let member = try await check(request, agent)
    try await requests().commandMember(request)
    return member
  }

  func preflight(_ request: APIServiceCommand, _ agent: any RunningAgent) async throws -> Preflight {
    let member = try await check(request, agent)
    let action = request.command == .restart ? "restarts" : "is replaced by a fresh copy from the leader"
    var warnings = member.role == "leader" ? ["clients of \(request.service) will have to reconnect"] : []
    if request.command == .reinit,
      let loss = NodeName(member.name).flatMap({ views.loss(without: $0, in: request.service) })
    {
      warnings.append("\(loss), and they will be lost")
    }
    return Preflight(steps: ["the database of \(request.service) on \(member.name) \(action)"], warnings: warnings)
  }

  private func check(_ request: APIServiceCommand, _ agent: any RunningAgent) async throws
    -> APIServiceMember
  {
    let (name, node) = (request.service, request.node)
    let configured = try service(name)
    guard request.command == .restart ? configured.kind.traits.canRestart : configured.hasCopies else {
      throw Refusal(
        .conflict,
        "`\(request.command.rawValue)` is for PostgreSQL services, but \(name) is of kind \(configured.kind.rawValue)")
    }
    let (sources, views) = (await agent.sources(), views)
    let service = sources.shown.services.first { $0.name == name }
    let databases = service?.members.filter { $0.role != "witness" } ?? []
    guard let service, let member = databases.first(where: { $0.name == node }) else {
      throw Refusal(
        .notFound,
        "\(node) has no database for service \(name) (the service runs on \(databases.map(\.name).joined(separator: ", ")))"
      )
    }
    if service.paused { throw Refusal(.conflict, "\(name) is paused (run afloat resume \(name) first)") }
    guard let view = NodeName(node).flatMap({ views[$0, name] }) else {
      throw Refusal(.unavailable, "\(node) is unreachable; see afloat members")
    }
    guard view.commandsDone != nil else {
      throw Refusal(.conflict, "\(name) has not started on \(node); run `afloat services \(name)` to see why")
    }
    if view.runsCommand, let hook = view.hook {
      throw Refusal(
        .conflict, "\(node) is busy with the hook '\(hook)'; run `afloat services \(name)` to see the progress")
    }
    // The hook would refuse too, but only after the clients were reset.
    if request.command == .restart, member.role == "leader", let error = member.database?.startError {
      throw Refusal(.conflict, "PostgreSQL on \(node) would not start again: \(error)")
    }
    guard request.command == .reinit else { return member }
    guard let leader = views.primary(of: name)?.text else {
      throw Refusal(
        .conflict,
        "no node leads \(name), so reinit could destroy the newest data "
          + "(run `afloat services \(name)` to see why there is no leader)"
      )
    }
    if leader == node {
      throw Refusal(.conflict, "\(node) leads \(name): move the service first (afloat move \(name) NODE)")
    }
    return member
  }
}
