// The set-up that all listening sockets of the agent's API share.

internal import NIOCore
internal import NIOPosix

extension ServerBootstrap {
  /// `admit` runs on the event loop of each new connection, and its error closes that connection.
  static func accepting(on loop: any EventLoopGroup, _ admit: @escaping @Sendable (any Channel) throws -> Void)
    -> ServerBootstrap
  {
    ServerBootstrap(group: loop)
      .serverChannelInitializer { channel in
        // Without a pause, the thread would spin for as long as the process has no free descriptor.
        channel.eventLoop.makeCompletedFuture { try channel.pipeline.syncOperations.addHandler(AcceptBackoffHandler()) }
      }
      .childChannelInitializer { channel in channel.eventLoop.makeCompletedFuture { try admit(channel) } }
  }
}
