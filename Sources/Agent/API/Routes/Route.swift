// One method on one path, with the callers that may use it.

internal import APIModel
internal import AgentKit
internal import FoundationEssentials
internal import NIOCore
internal import NIOHTTP1

struct Route: Sendable {
  var method: HTTPMethod
  /// A segment in capitals stands for any name.
  var path: String
  var access: RouteAccess
  var handler: @Sendable (Request, APICaller) async throws -> Response

  func takes(_ asked: String) -> Bool {
    func segments(_ path: String) -> [Substring] { path.split(separator: "/", omittingEmptySubsequences: false) }
    guard path.last?.isUppercase == true else { return path == asked }
    return segments(path).elementsEqual(segments(asked)) { $0.first?.isUppercase == true ? !$1.isEmpty : $0 == $1 }
  }
}

/// Turns the handlers of the core and of the parts into routes.
final class RouteList: RouteTable {
  private(set) var routes: [Route] = []

  /// For a route that needs HTTP itself.
  func add(_ route: Route) { routes.append(route) }

  func get<Value>(
    _ endpoint: APIEndpoint<NoBody, Value>, _ handler: @escaping @Sendable (APICall) async throws -> Value
  ) {
    add(
      Route(method: .GET, path: endpoint.path, access: endpoint.access) {
        try APIRoutes.json(await handler(APICall($0, $1)))
      })
  }

  func post<Body, Value>(
    _ endpoint: APIEndpoint<Body, Value>, _ handler: @escaping @Sendable (Body, APICall) async throws -> Value,
    preflight: (@Sendable (Body) async throws -> Preflight)?
  ) { post(endpoint, status: { _ in .ok }, handler, preflight: preflight) }

  func post<Body, Value>(
    _ endpoint: APIEndpoint<Body, Value>, status: @escaping @Sendable (Value) -> HTTPResponseStatus,
    _ handler: @escaping @Sendable (Body, APICall) async throws -> Value,
    preflight: (@Sendable (Body) async throws -> Preflight)?
  ) {
    let route = Route(method: .POST, path: endpoint.path, access: endpoint.access) { request, caller in
      let call = APICall(request, caller)
      if let nothing = NoBody() as? Body, request.body.readableBytes == 0 {
        return try APIRoutes.json(await handler(nothing, call))
      }
      let order: Order<Body> = try APIRoutes.body(of: request)
      if let field = order.unknownField {
        throw Refusal(
          .invalid,
          "\(endpoint.path) has no field \"\(field.prefix(64))\", so nothing was done "
            + "(/openapi.json lists the fields; a dry run is \"check\": true)")
      }
      if order.needsPreflight {
        guard let preflight else {
          throw Refusal(.invalid, "\(endpoint.path) has no dry run, so nothing was done (remove \"check\")")
        }
        return try APIRoutes.json(await preflight(order.body))
      }
      let value = try await handler(await caller.sign(order.body), call)
      return try APIRoutes.json(value, status(value))
    }
    add(route)
  }
}

extension APICall {
  fileprivate init(_ request: Request, _ caller: APICaller) {
    self.init(parameter: { request.parameter($0) }, isRoot: { await caller.isRoot })
  }
}

/// An ignored field, such as `dry_run`, would have a command carried out in another way than its sender meant.
private struct Order<Body: Codable>: Decodable {
  private struct Flag: Decodable { var check: Bool? }
  private struct Skipped: Decodable { init(from decoder: any Decoder) {} }

  let body: Body
  let needsPreflight: Bool
  /// The first field with a value that the body has not taken.
  let unknownField: String?

  init(from decoder: any Decoder) throws {
    let body = try Body(from: decoder)
    needsPreflight = try Flag(from: decoder).check == true && Mirror(reflecting: body).descendant("check") == nil
    let taken = try JSONDecoder().decode([String: Skipped?].self, from: JSONEncoder().encode(body))
    unknownField = try [String: Skipped?](from: decoder).filter { $1 != nil && $0 != "check" && taken[$0] == nil }.keys
      .min()
    self.body = body
  }
}
