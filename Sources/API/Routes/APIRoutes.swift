// From a request to its answer: finds the route, checks the caller, and turns refusals into JSON.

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

  private func answer(_ request: Request, _ context: Context) async throws -> Response {
    do {
      let here = routes.filter { $0.takes(request.uri.path) }
      guard !here.isEmpty else {
        let known = routes.map { "\($0.method.rawValue) \($0.path)" }.joined(separator: ", ")
        throw Refusal(404, "there is no \(request.uri.path); there are \(known)")
      }
      let method: HTTPRequest.Method = request.method == .head ? .get : request.method
      guard let route = here.first(where: { $0.method == method }) else {
        let allowed = here.map(\.method.rawValue).joined(separator: ", ")
        var refusal = try Self.json(
          APIError(error: "\(request.uri.path) answers to \(allowed) only"), .methodNotAllowed)
        refusal.headers[.allow] = allowed
        return refusal
      }
      if route.access == .root, await !context.isRoot {
        throw Refusal(403, "only root may ask for this, since the agent carries it out as root (use sudo)")
      }
      return try await route.handler(request, context)
    } catch let refusal as Refusal {
      return try Self.json(refusal.body, .init(code: refusal.status))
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
    do {
      return try JSONDecoder().decode(Body.self, from: Data(buffer.readableBytesView))
    } catch let error as DecodingError {
      throw Refusal(400, "the body is not what \(request.uri.path) takes: \(describe(error))")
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

  static func json(_ value: some Encodable, _ status: HTTPResponse.Status = .ok) throws -> Response {
    let encoder = JSONEncoder()
    encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes]
    var buffer = ByteBuffer(bytes: try encoder.encode(value))
    buffer.writeString("\n")
    return Response(
      status: status, headers: [.contentType: "application/json"], body: ResponseBody(byteBuffer: buffer))
  }
}
