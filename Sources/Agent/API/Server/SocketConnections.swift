// The connections of the API's Unix socket. The socket's mode admits them, and the kernel names the user behind each.

internal import NIOCore
internal import NIOHTTP1
internal import Synchronization

final class SocketConnections: Sendable {
  /// A client that holds a request open must not hold up the agent's stop for longer.
  private static let gracePeriod: TimeAmount = .seconds(1)

  private let routes: APIRoutes
  /// Only administrators can connect, and they may read a stream of events as slowly as they like.
  private let server: HTTPServer = HTTPServer(.init(headByteCount: 80 * 1024, fieldCount: 1_000, timeouts: nil))
  private let open: Mutex<[ObjectIdentifier: any Channel]> = Mutex([:])

  init(_ routes: APIRoutes) { self.routes = routes }

  /// Runs on the channel's event loop.
  func admit(_ channel: any Channel) throws {
    let key = ObjectIdentifier(channel)
    open.withLock { $0[key] = channel }
    channel.closeFuture.whenComplete { _ in self.open.withLock { $0[key] = nil } }
    try server.serve(channel) { [routes] head, body in
      guard let request = Request(head.withoutAuthority, body) else { return try APIRoutes.refuseTarget() }
      return try await routes.respond(to: request, from: .socket(channel))
    }
  }

  /// Closes idle connections at once, and the others after their response or the grace period.
  /// A command that takes longer ends with the process, as in a crash.
  func close() async {
    let channels = open.withLock { Array($0.values) }
    for channel in channels {
      channel.pipeline.fireUserInboundEventTriggered(ConnectionHandler.Shutdown())
      _ = channel.close(after: Self.gracePeriod)
    }
    for channel in channels { try? await channel.closeFuture.get() }
  }
}

extension HTTPRequestHead {
  /// Some clients of Unix sockets send the whole URL as the target.
  fileprivate var withoutAuthority: HTTPRequestHead {
    guard let rest = uri.split(separator: "://", maxSplits: 1).dropFirst().first, !uri.hasPrefix("/") else {
      return self
    }
    var head = self
    head.uri = "/" + rest.drop { $0 != "/" && $0 != "?" }.trimmingPrefix("/")
    return head
  }
}
