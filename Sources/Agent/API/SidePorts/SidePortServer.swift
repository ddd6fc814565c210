// The connections of one side port. They have the limits of the API's port.

internal import AgentKit
internal import Kernel
internal import NIOCore
internal import NIOHTTP1
internal import Primitives
internal import Synchronization

final class SidePortServer: Sendable {
  private struct Connection: Equatable {
    let channel: any Channel

    static func == (left: Self, right: Self) -> Bool { left.channel === right.channel }
  }

  let port: SidePort
  private let balancerUser: String
  /// Each connection has one request, so the balancer keeps none that a deadline could close under it.
  private let server: HTTPServer = HTTPServer(.init(headByteCount: 65_536, fieldCount: 256, keepsAlive: false))
  /// Nil once the port is closed.
  private let connections: Mutex<ConnectionBook<Connection>?> = Mutex(ConnectionBook())

  init(_ port: SidePort, balancerUser: String) { (self.port, self.balancerUser) = (port, balancerUser) }

  func closeConnections() {
    for connection in connections.withLock({ $0.take()?.all ?? [] }) { connection.channel.close(promise: nil) }
  }

  /// Runs on the channel's event loop. An error closes the channel.
  func admit(_ channel: any Channel) throws {
    let source: Primitives.IPAddress = channel.remoteAddress?.ipAddress.flatMap { Primitives.IPAddress($0) } ?? .anyV4
    if case .behindBalancer(let own) = port.place {
      let client: Endpoint = Endpoint(address: source, port: UInt16(channel.remoteAddress?.port ?? 0))
      guard Users.isClient(client, ofPort: own.port, runBy: balancerUser) else {
        throw ChannelError.operationUnsupported
      }
    }
    let connection: Connection = Connection(channel: channel)
    let surplus: Connection? = connections.withLock { $0 == nil ? connection : $0?.add(connection, from: source) }
    if surplus == connection { throw ChannelError.ioOnClosedChannel }
    surplus?.channel.close(promise: nil)
    channel.closeFuture.whenComplete { _ in self.connections.withLock { $0?.remove(connection) } }
    switch port.speech {
    case .http(let respond): try server.serve(channel) { head, _ in await Self.response(to: head, respond) }
    case .dialogue(let begin):
      try channel.syncOptions?.setOption(.allowRemoteHalfClosure, value: true)
      let stream = try NIOAsyncChannel<ByteBuffer, ByteBuffer>(wrappingChannelSynchronously: channel)
      Task { [port] in
        var user: UInt32?
        if case .unix = port.place { user = await APICaller.socket(channel).user() }
        let dialogue: any Dialogue = begin(user.map(Users.name))
        try? await stream.executeThenClose { input, _ in try await Self.hold(dialogue, input, on: channel) }
      }
    }
  }

  private static func hold(
    _ dialogue: any Dialogue, _ input: NIOAsyncChannelInboundStream<ByteBuffer>, on channel: any Channel
  ) async throws {
    var (dialogue, pieces) = (dialogue, input.makeAsyncIterator())
    // Only a response extends the time, so a trickle of bytes does not keep the connection.
    var deadline: Scheduled<Void> = channel.close(after: .nanoseconds(dialogue.timeout.nanoseconds))
    defer { deadline.cancel() }
    while !dialogue.isOver {
      let piece: ByteBuffer? = try await pieces.next()
      dialogue.receive(piece.map { Array($0.readableBytesView) })
      while let text: String = await dialogue.respond() {
        deadline.cancel()
        deadline = channel.close(after: .nanoseconds(dialogue.timeout.nanoseconds))
        let isSent: Bool = (try? await channel.writeAndFlush(ByteBuffer(string: text)).get()) != nil
        if !isSent, !dialogue.outlastsClient { return }
      }
      if piece == nil { return }
    }
  }

  private static func response(to head: HTTPRequestHead, _ respond: (PlainRequest) async -> PlainResponse) async
    -> Response
  {
    let plain: PlainResponse =
      [.GET, .HEAD, .OPTIONS].contains(head.method)
      ? await respond(PlainRequest(target: head.uri) { head.headers[$0] })
      : PlainResponse(405, "This page is read-only.\n")
    let fields: HTTPHeaders = [
      "Content-Type": plain.contentType, "Cache-Control": "no-cache", "Allow": "GET, HEAD, OPTIONS",
      "X-Content-Type-Options": "nosniff", "Content-Security-Policy": "default-src 'none'; style-src 'unsafe-inline'",
    ]
    return Response(
      status: .init(statusCode: plain.status), headers: fields, body: .bytes(ByteBuffer(string: plain.body)))
  }
}
