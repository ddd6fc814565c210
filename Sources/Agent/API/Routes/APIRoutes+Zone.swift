// The API's handlers for the zone: some belong to core members, the others to servers.

internal import APIModel
internal import Control
internal import Hummingbird
internal import Primitives

extension APIEnvironment {
  func core() async throws -> any ZoneRequests {
    if let zone { return zone }
    guard let names = await membership?.shown?.core.map(\.name) else {
      throw Refusal(409, "this node has no cluster, so it has no servers (add cluster: to its configuration)")
    }
    throw Refusal(409, "a server speaks for itself only: run this on a core member (\(names.shortList))")
  }

  func server() throws -> any MembershipRequests {
    guard let membership else {
      throw Refusal(404, "\(node) is a core member: it comes and goes by cluster.members of the configuration")
    }
    return membership
  }
}

extension APIRoutes {
  static func zone(_ request: Request, _ environment: APIEnvironment) async throws -> APIZonePage {
    let parameters = request.uri.queryParameters
    var filter = ZoneFilter(label: parameters["label"].map(String.init))
    filter.nameStart = String(parameters["name"] ?? "")
    filter.after = String(parameters["after"] ?? "")
    if let text = parameters["state"] {
      filter.oldKey = text == "old_key"
      filter.state = APIZoneServer.State(rawValue: String(text))
      guard filter.oldKey || filter.state != nil else {
        let known = APIZoneServer.State.allCases.map(\.rawValue).joined(separator: ", ")
        throw Refusal(400, "there is no state \(text) (there are \(known) and old_key)")
      }
    }
    if let text = parameters["limit"] {
      guard let limit = Int(text), limit >= 0 else { throw Refusal(400, "limit is not a number: \(text)") }
      filter.limit = limit
    }
    return try await environment.core().page(filter)
  }

  static func join(_ environment: APIEnvironment) async throws -> APIMembership {
    let membership = try environment.server()
    await membership.begin()
    return try await membership.look()
  }
}
