// One method on one path, with the callers that may use it.

internal import APIModel
internal import AgentKit
internal import NIOHTTP1
internal import Settings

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
      if let nothing = NoBody() as? Body { return try APIRoutes.json(await handler(nothing, call)) }
      let order: Order<Body> = try APIRoutes.body(of: request)
      if case .network = caller, let field = order.mistypedCheck {
        throw Refusal(.invalid, "there is no field \"\(field)\", so nothing was done (did you mean \"check\"?)")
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

/// Unknown fields are ignored, but an ignored `check` would carry out an order that was only meant as a question.
private struct Order<Body: Decodable>: Decodable {
  private struct Flag: Decodable { var check: Bool? }
  private struct Skipped: Decodable { init(from decoder: any Decoder) {} }

  let body: Body
  let needsPreflight: Bool
  /// A field that was probably meant as `check`.
  let mistypedCheck: String?

  init(from decoder: any Decoder) throws {
    let body = try Body(from: decoder)
    needsPreflight = try Flag(from: decoder).check == true && Mirror(reflecting: body).descendant("check") == nil
    let fields = try [String: Skipped](from: decoder)
    mistypedCheck = fields.keys.sorted().first { (field: String) -> Bool in
      field != "check" && Spelling.nearest(to: field, among: ["check", "check_only", "dry_run", "preflight"]) != nil
    }
    self.body = body
  }
}
