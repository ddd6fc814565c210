// Between the network and the routes: admits connections, and judges each request's origin and token.
// The decisions are the values of the folder Admission.

internal import APIModel
internal import AgentKit
internal import Control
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

  /// While more than this waits for slow clients, callers without a token get 503 instead of costly answers.
  private static let maximumUnsentByteCount = 32 << 20

  private let routes: APIRoutes
  private let controls: any NodeControls
  private let certificates: APICertificates
  private let logger: Logger
  private let state: Mutex<State>
  private let turnstile = Turnstile()
  private let server = HTTPServer(.init(headByteCount: 16 * 1024, fieldCount: 100))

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
    if let listener { try channel.pipeline.syncOperations.addHandler(TLSHandler(certificates, listener)) }
    try server.serve(channel) { head, body in
      var response = try await self.answer(head, body, connection)
      response.headers.add(contentsOf: StaticFile.protectingFields)
      if !response.headers.contains(name: "Cache-Control") {
        response.headers.add(name: "Cache-Control", value: "no-store")
      }
      return response
    }
  }

  // MARK: Requests

  private func answer(_ head: HTTPRequestHead, _ body: ByteBuffer, _ connection: Connection) async throws -> Response {
    guard let request = Request(head, body) else { return try APIRoutes.refuseTarget() }
    let origin = RequestOrigin(
      host: head.headers.first(name: "host"), origin: head.headers.first(name: "origin"),
      fetchSite: head.headers.first(name: "sec-fetch-site"))
    if let refusal = origin.refusal(isSecure: connection.isSecure, isOrder: head.method == .POST) {
      return try APIRoutes.refuse(refusal)
    }
    let (outcome, api) = state.withLock { state in
      let outcome = state.tokens.judge(request.header("Authorization"), from: connection.source, now: Clock.monotonic)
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
      let response = try await routes.respond(to: request, from: caller)
      if head.method == .POST {
        logger.info("API: POST \(request.path.prefix(100)) from \(connection.source): \(response.status.code)")
      }
      return response
    }
  }

  private func answerWithoutToken(_ request: Request, _ caller: APICaller) async throws -> Response {
    guard let access = routes.route(for: request)?.access, access != .open, await caller.refusal(of: access) == nil
    else { return try await routes.respond(to: request, from: caller) }
    do { return try await answerInTurn(request, caller) } catch let refusal as Refusal {
      return try APIRoutes.refuse(refusal)
    }
  }

  private func answerInTurn(_ request: Request, _ caller: APICaller) async throws -> Response {
    try await turnstile.pass { [self] in
      guard server.unsentByteCount <= Self.maximumUnsentByteCount else {
        return try APIRoutes.refuse(
          Refusal(.unavailable, "too many responses are waiting for slow clients (try again, or send the API token)"))
      }
      return try await routes.respond(to: request, from: caller)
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
    response.headers.add(name: "Retry-After", value: "\(seconds)")
    return response
  }
}
