// From a request to its answer: finds the route, checks the caller, and turns refusals into JSON.

internal import APIModel
internal import AgentKit
internal import Control
internal import FoundationEssentials
internal import NIOCore
internal import NIOHTTP1

struct APIRoutes: Sendable {
  /// Longer bodies are refused with 413.
  static let maximumBodyByteCount = 64 * 1024

  private let routes: [Route]

  init(_ environment: APIEnvironment) { routes = Self.table(environment) }

  func route(for request: Request) -> Route? {
    // HAProxy's checks use OPTIONS by default.
    let isCheck = request.method == .OPTIONS && request.path.hasPrefix("/v1/leader/")
    let method: HTTPMethod = request.method == .HEAD || isCheck ? .GET : request.method
    return candidates(request.path).first { $0.method == method }
  }

  private func candidates(_ path: String) -> [Route] {
    StaticFile.route(path).map { [$0] } ?? routes.filter { $0.takes(path) }
  }

  private func refuseUnknown(_ path: String) throws -> Response {
    let allowed = candidates(path).map(\.method.rawValue).joined(separator: ", ")
    guard !allowed.isEmpty else {
      let known = routes.map { "\($0.method.rawValue) \($0.path)" }.joined(separator: ", ")
      throw Refusal(.notFound, "there is no endpoint \(path); available: GET /, GET /openapi.json, \(known)")
    }
    var response = try Self.refuse(Refusal(.wrongMethod, "\(path) accepts only \(allowed)"))
    response.headers.add(name: "Allow", value: allowed)
    return response
  }

  func respond(to request: Request, from caller: APICaller) async throws -> Response {
    do {
      guard let route = route(for: request) else { return try refuseUnknown(request.path) }
      if let refusal = await caller.refusal(of: route.access) { throw refusal }
      if route.method == .POST, request.parameter("check") != nil {
        throw Refusal(.invalid, "nothing was done: for a dry run, send \"check\": true in the body, not in the URL")
      }
      return try await route.handler(request, caller)
    } catch let refusal as Refusal {
      return try Self.refuse(refusal)
    } catch is NIOTooManyBytesError {
      return try Self.json(
        APIError(error: "the body is longer than \(Self.maximumBodyByteCount) bytes"), .payloadTooLarge)
    } catch {
      return try Self.json(APIError(error: "internal error: \(error)"), .internalServerError)
    }
  }

  // MARK: JSON

  static func body<Body: Decodable>(of request: Request) throws -> Body {
    guard request.body.readableBytes <= maximumBodyByteCount else {
      throw NIOTooManyBytesError(maxBytes: maximumBodyByteCount)
    }
    do {
      return try JSONDecoder().decode(Body.self, from: Data(request.body.readableBytesView))
    } catch let error as DecodingError {
      throw Refusal(.invalid, "the body is not valid for \(request.path): \(describe(error))")
    }
  }

  private static func describe(_ error: DecodingError) -> String {
    func path(_ context: DecodingError.Context) -> String {
      context.codingPath.map(\.stringValue).joined(separator: ".")
    }
    switch error {
    case .keyNotFound(let key, _): return "\"\(key.stringValue)\" is missing"
    case .typeMismatch(_, let context), .valueNotFound(_, let context): return "\"\(path(context))\" has the wrong type"
    case .dataCorrupted(let context):
      return context.codingPath.isEmpty ? "not valid JSON" : "\"\(path(context))\": \(context.debugDescription)"
    @unknown default: return "\(error)"
    }
  }

  /// JSON in one line, with its end.
  static func line(_ value: some Encodable) throws -> String {
    let encoder = JSONEncoder()
    encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes]
    return String(decoding: try encoder.encode(value), as: UTF8.self) + "\n"
  }

  static func json(_ value: some Encodable, _ status: HTTPResponseStatus = .ok) throws -> Response {
    let body = ByteBuffer(string: try line(value))
    return Response(status: status, headers: ["Content-Type": "application/json"], body: .bytes(body))
  }

  static func refuseTarget() throws -> Response {
    try refuse(Refusal(.invalid, "the request target is not an ASCII path"))
  }

  static func refuse(_ refusal: Refusal) throws -> Response {
    var response = try json(refusal.body, .init(statusCode: refusal.status))
    if refusal.status == 401 { response.headers.add(name: "WWW-Authenticate", value: "Bearer realm=\"afloat\"") }
    return response
  }
}
