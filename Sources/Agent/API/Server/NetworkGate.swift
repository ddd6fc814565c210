// Between the network and the routes: admits connections, judges each request's origin and token, and writes its answer.
// The decisions are the values of the folder Admission.

internal import APIModel
internal import AgentKit
internal import Control
internal import HTTPTypes
internal import Hummingbird
internal import Kernel
internal import Logging
internal import NIOCore
internal import NIOHTTP1
internal import Primitives
internal import Settings
internal import Synchronization

final class NetworkGate: Sendable {
  private struct Connection: Equatable {
    let channel: any Channel
    let source: Primitives.IPAddress
    let isSecure: Bool

    static func == (left: Self, right: Self) -> Bool { left.channel === right.channel }
  }

  private struct State {
    var api: Configuration.API
    var tokens = TokenCheck()
    var connections = ConnectionBook<Connection>()
    var nextComplaint = Instant(nanoseconds: 0)
  }

  /// Longer heads are refused with 400.
  private static let maximumHeadByteCount = 16 * 1024
  private static let maximumFieldCount = 100
  /// A client that takes longer to read an answer, or one part of a stream, is closed.
  private static let writeTime = TimeAmount.seconds(30)
  /// While more than this waits for slow clients, callers without a token get 503 instead of costly answers.
  private static let maximumUnsentByteCount = 32 << 20

  private let routes: APIRoutes
  private let controls: any NodeControls
  private let certificates: APICertificates
  private let logger: Logger
  private let state: Mutex<State>
  private let turnstile = Turnstile()
  private let unsentByteCount = Atomic(0)

  init(_ environment: APIEnvironment, certificates: APICertificates, logger: Logger) {
    routes = APIRoutes(environment)
    controls = environment.controls
    self.certificates = certificates
    self.logger = logger
    state = Mutex(State(api: environment.configuration.api))
  }

  /// Other terms close all connections, so that no stream outlives the terms that admitted it.
  func take(_ api: Configuration.API, tokens: [[UInt8]], readTokens: [[UInt8]]) {
    let retired: [Connection] = state.withLock { state in
      let old = exchange(&state.api, with: api)
      let isRevoked = state.tokens.take(tokens, readOnly: readTokens)
      return isRevoked || (old.listen, old.tls, old.view) != (api.listen, api.tls, api.view)
        ? state.connections.all : []
    }
    for connection in retired {
      connection.channel.pipeline.fireUserInboundEventTriggered(ConnectionHandler.Retirement())
    }
  }

  // MARK: Connections

  /// Runs on the channel's event loop.
  func admit(_ channel: any Channel) throws {
    let listener = state.withLock { $0.api.listener }
    let source = channel.remoteAddress?.ipAddress.flatMap { Primitives.IPAddress($0) } ?? .anyV4
    let connection = Connection(channel: channel, source: source, isSecure: listener != nil)
    let surplus = state.withLock { $0.connections.add(connection, from: source) }
    surplus?.channel.close(promise: nil)
    if surplus == connection { return }
    channel.closeFuture.whenComplete { _ in self.state.withLock { $0.connections.remove(connection) } }
    var limits = NIOHTTPDecoderLimitConfiguration()
    limits.maxHeaderFieldSize = Self.maximumHeadByteCount
    limits.maxHeaderListSize = Self.maximumHeadByteCount
    limits.maxHeaderFieldCount = Self.maximumFieldCount
    let pipeline = channel.pipeline.syncOperations
    if let listener { try pipeline.addHandler(TLSHandler(certificates, listener)) }
    try pipeline.configureHTTPServerPipeline(
      withPipeliningAssistance: true, withErrorHandling: true, withOutboundHeaderValidation: false,
      withEncoderConfiguration: .init(), withDecoderLimitConfiguration: limits)
    try pipeline.addHandler(
      ConnectionHandler { head, body in
        do {
          try await self.send(self.answer(head, body, connection), for: head, to: channel)
        } catch { channel.close(promise: nil) }
      })
  }

  // MARK: Requests

  private func answer(_ head: HTTPRequestHead, _ body: ByteBuffer, _ connection: Connection) async throws -> Response {
    guard let request = Request(head, body) else {
      return try APIRoutes.refuse(Refusal(.invalid, "the request target is not an ASCII path"))
    }
    let origin = RequestOrigin(
      host: head.headers.first(name: "host"), origin: head.headers.first(name: "origin"),
      fetchSite: head.headers.first(name: "sec-fetch-site"))
    if let refusal = origin.refusal(isSecure: connection.isSecure, isOrder: head.method == .POST) {
      return try APIRoutes.refuse(refusal)
    }
    let (outcome, api) = state.withLock { state in
      let outcome = state.tokens.judge(request.headers[.authorization], from: connection.source, now: Clock.monotonic)
      if outcome == .right { state.connections.noteToken(on: connection) }
      return (outcome, state.api)
    }
    let caller = APICaller.network(connection.source, outcome, api)
    switch outcome {
    // A reader shares the limits of strangers, so that it cannot crowd out operators.
    case .absent, .readOnly: return try await answerWithoutToken(request, caller)
    case .wrong: return try APIRoutes.refuse(Refusal(.unauthorized, "the token is wrong (see the api.token file)"))
    case .barred(let seconds): return try bar(connection.source, seconds: seconds)
    case .right:
      let response = try await routes.respond(to: request, context: caller)
      if head.method == .POST {
        logger.info("API: POST \(request.uri.path.prefix(100)) from \(connection.source): \(response.status.code)")
      }
      return response
    }
  }

  private func answerWithoutToken(_ request: Request, _ caller: APICaller) async throws -> Response {
    guard let access = routes.route(for: request)?.access, access != .open, await caller.refusal(of: access) == nil
    else { return try await routes.respond(to: request, context: caller) }
    do { return try await answerInTurn(request, caller) } catch let refusal as Refusal {
      return try APIRoutes.refuse(refusal)
    }
  }

  private func answerInTurn(_ request: Request, _ caller: APICaller) async throws -> Response {
    try await turnstile.pass { [self] in
      guard unsentByteCount.load(ordering: .relaxed) <= Self.maximumUnsentByteCount else {
        return try APIRoutes.refuse(
          Refusal(.unavailable, "too many responses are waiting for slow clients (try again, or send the API token)"))
      }
      return try await routes.respond(to: request, context: caller)
    }
  }

  private func bar(_ source: Primitives.IPAddress, seconds: Int64) throws -> Response {
    let now = Clock.monotonic
    let complains = state.withLock { state in
      if now < state.nextComplaint { return false }
      // Strangers must not push other events out of the log.
      state.nextComplaint = now + .seconds(3_600)
      return true
    }
    let cause = "\(TokenCheck.maximumGuesses) wrong API tokens were sent from \(source)"
    if complains { controls.record("api_guessing", subject: "\(source)", cause: cause) }
    var response = try APIRoutes.refuse(Refusal(.tooFrequent, "\(cause) (try again in \(seconds) s)"))
    response.headers[.retryAfter] = "\(seconds)"
    return response
  }

  // MARK: Answers

  private struct BodyWriter: ResponseBodyWriter {
    let gate: NetworkGate
    let channel: any Channel

    func write(_ buffer: ByteBuffer) async throws {
      gate.unsentByteCount.add(buffer.readableBytes, ordering: .relaxed)
      defer { gate.unsentByteCount.subtract(buffer.readableBytes, ordering: .relaxed) }
      try await send(.body(.byteBuffer(buffer)))
    }

    consuming func finish(_ trailingHeaders: HTTPFields?) async throws { try await send(.end(nil)) }

    func send(_ part: HTTPServerResponsePart) async throws {
      let deadline = channel.close(after: NetworkGate.writeTime)
      defer { deadline.cancel() }
      try await channel.writeAndFlush(part).get()
    }
  }

  private func send(_ response: Response, for request: HTTPRequestHead, to channel: any Channel) async throws {
    var fields = HTTPHeaders(response.headers.map { ($0.name.rawName, $0.value) } + StaticFile.protectingFields)
    if !fields.contains(name: "cache-control") { fields.add(name: "Cache-Control", value: "no-store") }
    if request.isLast { fields.add(name: "Connection", value: "close") }
    let head = HTTPResponseHead(
      version: request.version == .http1_0 ? .http1_0 : .http1_1, status: .init(statusCode: response.status.code),
      headers: fields)
    let writer = BodyWriter(gate: self, channel: channel)
    try await writer.send(.head(head))
    try await (request.method == .HEAD ? ResponseBody() : response.body).write(writer)
  }
}

extension Request {
  fileprivate init?(_ head: HTTPRequestHead, _ body: ByteBuffer) {
    guard head.uri.hasPrefix("/"), head.uri.utf8.allSatisfy({ (33...126).contains($0) }),
      let method = HTTPRequest.Method(head.method.rawValue)
    else { return nil }
    let fields = head.headers.compactMap { field in
      HTTPField.Name(field.name).map { HTTPField(name: $0, value: field.value) }
    }
    self.init(
      head: HTTPRequest(method: method, scheme: nil, authority: nil, path: head.uri, headerFields: HTTPFields(fields)),
      body: RequestBody(buffer: body))
  }
}
