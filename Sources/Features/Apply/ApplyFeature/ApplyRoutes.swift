// The routes of `apply` and of the changes of members and keys. A node without a cluster refuses them.

internal import APIModel
internal import AgentKit

struct ApplyRoutes: AgentPart {
  let orders: ApplyOrders?
  let admission: MemberAdmission?

  func addRoutes(to table: any RouteTable, _ agent: any RunningAgent) {
    table.get(Endpoints.versions) { _ in orders?.place.store.versions(agent.configurations) ?? [] }
    table.post(Endpoints.apply) { request, _ in try await ofMember(orders).apply(request, agent) }
    table.post(Endpoints.rollbackAll) { request, _ in try await ofMember(orders).rollBack(request, agent) }
    table.post(Endpoints.inviteMember) { request, _ in try await ofMember(admission).invite(request, agent) }
    table.post(Endpoints.removeMember) { request, _ in try await ofMember(orders).remove(request, agent) }
    table.post(Endpoints.rotateKey) { request, _ in
      // The rotation goes on when the client leaves.
      try await Task { try await KeyRotation(orders: ofMember(orders)).run(request, agent) }.value
    }
  }

  private func ofMember<Part>(_ part: Part?) throws -> Part {
    guard let part else {
      throw Refusal(
        .conflict,
        "this node is not a member of a cluster "
          + "(run this command on a member, or run `afloat reload` to load this node's own configuration file)")
    }
    return part
  }
}
