// The routes of the core, followed by those of the parts. Paths are few and fixed, so a table serves as the router and as the
// list in a 404.

internal import APIModel
internal import AgentKit
internal import Control
internal import NIOCore
internal import NIOHTTP1
internal import Primitives
internal import Settings

extension APIRoutes {
  static func table(_ agent: APIEnvironment) -> [Route] {
    let table = RouteList()
    addViews(to: table, agent)
    addOrders(to: table, agent)
    for part in agent.parts { part.addRoutes(to: table, agent) }
    return table.routes
  }

  private static func addViews(to table: RouteList, _ agent: APIEnvironment) {
    let status = SharedStatus(agent)
    func add(
      _ path: String, _ access: RouteAccess,
      _ handler: @escaping @Sendable (Request, APICaller) async throws -> Response
    ) {
      table.add(Route(method: .GET, path: path, access: access, handler: handler))
    }
    add("/healthz", .open) { _, _ in try json(["node": agent.node.text, "version": Software.version]) }
    add("/v1/access", .open) { _, caller in
      try await json(["view": caller.refusal(of: .view) == nil, "operate": caller.refusal(of: .operate) == nil])
    }
    add("/v1/activity", .view) { _, _ in try json(await agent.activity.collect(agent)) }
    add("/metrics", .metrics) { _, _ in await metrics(agent) }
    add(Endpoints.events.path, Endpoints.events.access) { request, _ in try events(request, agent.events, status) }
    add(Endpoints.leader.path, Endpoints.leader.access) { request, _ in
      try json(leader(of: String(request.path.split(separator: "/").last ?? ""), agent))
    }
    table.get(Endpoints.status) { _ in await agent.status() }
    table.get(Endpoints.members) { _ in await agent.sources().members }
    table.get(Endpoints.vips) { _ in await agent.sources().vips }
    table.get(Endpoints.pools) { _ in await agent.sources().pools }
    table.get(Endpoints.listeners) { _ in await agent.sources().listeners }
    table.get(Endpoints.figures) { _ in try await agent.figures() }
    table.get(Endpoints.drains) { _ in await agent.drains.drains() }
    table.get(Endpoints.rules) { _ in
      let file = agent.configuration
      return APIRules(voters: file.cluster?.leaders ?? [], vips: file.vips, services: file.services, pools: file.pools)
    }
  }

  private static func addOrders(to table: RouteList, _ agent: APIEnvironment) {
    table.post(
      Endpoints.move, { request, _ in try await agent.move(request) },
      preflight: { try await PlannedMove($0, agent).preflight })
    table.post(
      Endpoints.switchRoute, { request, _ in try await switchRoute(request, agent) },
      preflight: { try await preflight($0, agent) })
    table.post(
      Endpoints.undrain, { request, _ in try await undrain(request, agent) },
      preflight: { try await preflight($0, agent) })
    table.post(
      Endpoints.drain, status: { $0.recorded ? .accepted : .ok },
      { request, _ in try await agent.drains.drain(request, from: agent.node) }, preflight: nil)
    table.post(Endpoints.server) { request, _ in
      try await agent.setServer(request)
    } preflight: {
      Preflight($0, warnings: try await admit($0, agent))
    }
  }

  private static func metrics(_ agent: APIEnvironment) async -> Response {
    let sources = await agent.sources()
    // Without a balancer the rest is worth knowing all the more.
    var metrics = MetricsText(sources, try? await agent.figures())
    for part in agent.parts { part.addMetrics(to: &metrics, sources) }
    return Response(
      headers: ["Content-Type": MetricsText.contentType], body: .bytes(ByteBuffer(string: metrics.description)))
  }

  /// Answers 503 on every other node, so that a balancer or a client library finds the leader by asking all.
  private static func leader(of name: String, _ environment: APIEnvironment) throws -> APILeader {
    let configuration = environment.configuration
    let leader: NodeName?
    let verb: String
    if configuration.services.contains(where: { $0.name == name }) {
      (leader, verb) = (environment.services?.leader(of: name), "leads")
    } else if configuration.vips.contains(where: { $0.name == name }) {
      let vip = environment.controls.view.elector?.vips.first { $0.name == name }
      (leader, verb) = (vip?.role == .holder ? environment.node : vip?.holder, "holds")
    } else {
      throw Refusal(.notFound, "there is no service or VIP \(name)")
    }
    guard leader == environment.node else {
      throw Refusal(.unavailable, "\(leader?.text ?? "no known node") \(verb) \(name)")
    }
    return APILeader(name: name, leader: environment.node.text)
  }
}
