// One method on one path, with the callers that may use it.

internal import HTTPTypes
internal import Hummingbird

/// The Unix socket admits its users to all but `root`. The other cases differ on the network only.
package enum RouteAccess: Sendable {
  case open
  /// These two need the token unless `api.metrics` or `api.view` is open.
  case metrics, view
  /// Needs the token.
  case operate
  /// The Unix socket only: the route shows secrets or changes root's files.
  case local
  /// Root on the Unix socket only.
  case root
}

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

  static func post<Body: Decodable & SendableMetatype>(
    _ path: String, _ access: RouteAccess = .operate,
    _ handler: @escaping @Sendable (Body) async throws -> (HTTPResponse.Status, any Encodable)
  ) -> Route {
    Route(method: .post, path: path, access: access) { request, caller in
      let body: Body = try await APIRoutes.body(of: request)
      let (status, value) = try await handler(await caller.sign(body))
      return try APIRoutes.json(value, status)
    }
  }
}
