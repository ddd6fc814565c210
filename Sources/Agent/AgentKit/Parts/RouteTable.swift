// The way by which parts add routes to the API. They see requests and responses as values, and nothing of HTTP.

package import APIModel

package protocol RouteTable: AnyObject {
  /// Handlers throw `Refusal`.
  func get<Response>(
    _ endpoint: APIEndpoint<NoBody, Response>, _ handler: @escaping @Sendable (APICall) async throws -> Response)

  /// `preflight` answers a request with `check: true`, unless the request has that field itself.
  func post<Request, Response>(
    _ endpoint: APIEndpoint<Request, Response>,
    _ handler: @escaping @Sendable (Request, APICall) async throws -> Response,
    preflight: (@Sendable (Request) async throws -> Preflight)?)
}

extension RouteTable {
  package func post<Request, Response>(
    _ endpoint: APIEndpoint<Request, Response>,
    _ handler: @escaping @Sendable (Request, APICall) async throws -> Response
  ) { post(endpoint, handler, preflight: nil) }
}

package struct APICall: Sendable {
  /// The value of a parameter in the query.
  package let parameter: @Sendable (String) -> String?
  package let isRoot: @Sendable () async -> Bool

  package init(parameter: @escaping @Sendable (String) -> String?, isRoot: @escaping @Sendable () async -> Bool) {
    self.parameter = parameter
    self.isRoot = isRoot
  }
}
