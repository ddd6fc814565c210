// One method on one path, with the callers that may use it.

internal import HTTPTypes
internal import Hummingbird
internal import Settings

struct Route: Sendable {
  var method: HTTPRequest.Method
  /// A segment in capitals stands for any name.
  var path: String
  var access: RouteAccess
  var handler: @Sendable (Request, APICaller) async throws -> Response

  func takes(_ asked: String) -> Bool {
    func segments(_ path: String) -> [Substring] { path.split(separator: "/", omittingEmptySubsequences: false) }
    guard path.last?.isUppercase == true else { return path == asked }
    return segments(path).elementsEqual(segments(asked)) { $0.first?.isUppercase == true ? !$1.isEmpty : $0 == $1 }
  }

  static func get(
    _ path: String, _ access: RouteAccess = .view,
    _ handler: @escaping @Sendable (Request) async throws -> some Encodable & SendableMetatype
  ) -> Route {
    Route(method: .get, path: path, access: access) { request, _ in try APIRoutes.json(await handler(request)) }
  }

  /// `preflight` answers a body with `check: true`, unless the body has that field itself.
  static func post<Body: Decodable & SendableMetatype>(
    _ path: String, _ access: RouteAccess = .operate,
    _ handler: @escaping @Sendable (Body) async throws -> (HTTPResponse.Status, any Encodable),
    preflight: (@Sendable (Body) async throws -> Preflight)? = nil
  ) -> Route {
    Route(method: .post, path: path, access: access) { request, caller in
      let order: Order<Body> = try await APIRoutes.body(of: request)
      if case .network = caller, let field = order.mistypedCheck {
        throw Refusal(400, "there is no field \"\(field)\", so nothing is done (did you mean \"check\"?)")
      }
      if order.needsPreflight {
        guard let preflight else { throw Refusal(400, "\(path) has no preflight, so nothing is done (remove check)") }
        return try APIRoutes.json(await preflight(order.body))
      }
      let (status, value) = try await handler(await caller.sign(order.body))
      return try APIRoutes.json(value, status)
    }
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
