// The routes of the zone and of rolling runs. Some belong to core members and the others to servers, so each refuses on the
// other kind of node.

internal import APIModel
internal import AgentKit
internal import Primitives

enum ZoneRoutes: AgentPart {
  case core(ZoneOrders, RollingKeeper)
  case server(ZoneMembership)

  func addRoutes(to table: any RouteTable, _ agent: any RunningAgent) {
    table.get(Endpoints.zone) { call in
      let filter = try Self.filter(call)
      return try await ofCore().orders.core.zoneView().page(filter)
    }
    table.post(Endpoints.invite) { request, _ in try await ofCore().orders.invite(request) }
    table.post(Endpoints.label) { request, _ in try await ofCore().orders.label(request) }
    table.post(Endpoints.forget) { request, _ in try await ofCore().orders.forget(request) }

    table.get(Endpoints.membership) { _ in try await ofServer().look() }
    table.post(Endpoints.leave) { request, _ in try await ofServer().leave(request) }
    table.post(Endpoints.join) { _, _ in
      try await ofServer().begin()
      return try await ofServer().look()
    }

    // The agent runs the commands of a rolling run as root, so the socket's group may only look and cancel.
    table.get(Endpoints.rolling) { call in
      let cursor = try call.parameter("after").map { text in
        guard let number = Int64(text) else {
          throw Refusal(.invalid, "the parameter 'after' is not a number: \(text)")
        }
        return number
      }
      var shown = try await ofCore().rolling.show(after: cursor)
      if await !call.isRoot() { shown.lines.removeAll(where: \.output) }
      return shown
    }
    table.post(Endpoints.startRolling) { request, _ in try await ofCore().rolling.begin(request, agent.drains) }
    table.post(Endpoints.resumeRolling) { request, _ in try await ofCore().rolling.resume(request) }
    table.post(Endpoints.cancelRolling) { request, call in
      try await ofCore().rolling.cancel(request, isRoot: call.isRoot())
    }
  }

  func addMetrics(to metrics: inout MetricsText, _ sources: APISources) { metrics.zone(sources) }

  private func ofCore() async throws -> (orders: ZoneOrders, rolling: RollingKeeper) {
    switch self {
    case .core(let orders, let rolling): return (orders, rolling)
    case .server(let membership):
      guard let names = await membership.shown?.core.map(\.name) else {
        throw Refusal(
          .conflict,
          "this node has no cluster, so it cannot manage joined servers (add a `cluster:` section to its configuration)"
        )
      }
      throw Refusal(.conflict, "a server can only manage itself: run this on a core member (\(names.shortList))")
    }
  }

  private func ofServer() throws -> ZoneMembership {
    switch self {
    case .server(let membership): return membership
    case .core(let orders, _):
      throw Refusal(
        .notFound,
        "\(orders.core.plan.node) is a core member, and this request is only for joined servers "
          + "(edit cluster.members to change the members)")
    }
  }

  private static func filter(_ call: APICall) throws -> ZoneFilter {
    var filter = ZoneFilter(label: call.parameter("label"))
    filter.nameStart = call.parameter("name") ?? ""
    filter.after = call.parameter("after") ?? ""
    if let text = call.parameter("state") {
      filter.oldKey = text == "old_key"
      filter.state = APIZoneServer.State(rawValue: text)
      guard filter.oldKey || filter.state != nil else {
        let known = APIZoneServer.State.allCases.map(\.rawValue).joined(separator: ", ")
        throw Refusal(.invalid, "unknown state \(text) (valid states are \(known) and old_key)")
      }
    }
    if let text = call.parameter("limit") {
      guard let limit = Int(text), limit >= 0 else {
        throw Refusal(.invalid, "the parameter 'limit' is not a number of 0 or more: \(text)")
      }
      filter.limit = limit
    }
    return filter
  }
}
