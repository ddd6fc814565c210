// From a request to its answer: finds the route, checks the caller, and turns refusals into JSON.

internal import APIModel
internal import AgentKit
internal import Control
internal import FoundationEssentials
internal import HTTPTypes
internal import Hummingbird
internal import NIOCore

struct APIRoutes: HTTPResponder {
  typealias Context = APICaller

  /// Longer bodies are refused with 413.
  static let maximumBodyByteCount = 64 * 1024

  private let routes: [Route]

  init(_ environment: APIEnvironment) { routes = Self.table(environment) }

  func respond(to request: Request, context: Context) async throws -> Response {
    let response = try await answer(request, context)
    return request.method == .head ? response.createHeadResponse() : response
  }

  func route(for request: Request) -> Route? {
    // HAProxy's checks use OPTIONS by default.
    let isCheck = request.method == .options && request.uri.path.hasPrefix("/v1/leader/")
    let method: HTTPRequest.Method = request.method == .head || isCheck ? .get : request.method
    return candidates(request.uri.path).first { $0.method == method }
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
    response.headers[.allow] = allowed
    return response
  }

  private func answer(_ request: Request, _ context: Context) async throws -> Response {
    do {
      guard let route = route(for: request) else { return try refuseUnknown(request.uri.path) }
      if let refusal = await context.refusal(of: route.access) { throw refusal }
      if route.method == .post, request.uri.queryParameters["check"] != nil {
        throw Refusal(.invalid, "nothing was done: for a dry run, send \"check\": true in the body, not in the URL")
      }
      return try await route.handler(request, context)
    } catch let refusal as Refusal {
      return try Self.refuse(refusal)
    } catch is NIOTooManyBytesError {
      return try Self.json(
        APIError(error: "the body is longer than \(Self.maximumBodyByteCount) bytes"), .contentTooLarge)
    } catch {
      return try Self.json(APIError(error: "internal error: \(error)"), .internalServerError)
    }
  }

  // MARK: JSON

  static func body<Body: Decodable>(of request: Request) async throws -> Body {
    let buffer = try await request.body.collect(upTo: maximumBodyByteCount)
    guard buffer.readableBytes <= maximumBodyByteCount else {
      throw NIOTooManyBytesError(maxBytes: maximumBodyByteCount)
    }
    do {
      return try JSONDecoder().decode(Body.self, from: Data(buffer.readableBytesView))
    } catch let error as DecodingError {
      throw Refusal(.invalid, "the body is not valid for \(request.uri.path): \(describe(error))")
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

  static func json(_ value: some Encodable, _ status: HTTPResponse.Status = .ok) throws -> Response {
    let body = ResponseBody(byteBuffer: ByteBuffer(string: try line(value)))
    return Response(status: status, headers: [.contentType: "application/json"], body: body)
  }

  static func refuse(_ refusal: Refusal) throws -> Response {
    var response = try json(refusal.body, .init(code: refusal.status))
    if refusal.status == 401 { response.headers[.wwwAuthenticate] = "Bearer realm=\"afloat\"" }
    return response
  }
}
