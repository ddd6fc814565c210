// The local API's server: HTTP over the Unix socket RUN_DIR/afloat.sock, for root and the socket's group.

package import Kernel
package import Logging
internal import NIOCore
internal import NIOPosix
internal import ServiceLifecycle
internal import Settings

package struct LocalAPI: Service {
  /// sockaddr_un holds 108 bytes with the final zero.
  package static let maximumPathByteCount = 107
  private static let backlog: Int32 = 256

  private let path: String
  /// May use the API, besides root; nil: the usual one.
  private let group: String?
  private let environment: APIEnvironment
  private let logger: Logger
  private let onListening: @Sendable () -> Void
  private let loop: MultiThreadedEventLoopGroup = MultiThreadedEventLoopGroup(numberOfThreads: 1)

  package init(
    path: String, group: String?, environment: APIEnvironment, logger: Logger,
    onListening: @escaping @Sendable () -> Void
  ) {
    self.path = path
    self.group = group
    self.environment = environment
    self.logger = logger
    self.onListening = onListening
  }

  /// Gives the socket to the members of `group`; nil: to those of the usual one where there is one, else to root alone.
  package static func grant(_ path: String, to group: String?) throws(SystemError) {
    let wanted = group ?? Configuration.API.usualGroup
    // A group that is missing is said by the configuration's warnings.
    try Files.changeGroup(path, to: Files.faultOfGroup(wanted) == nil ? wanted : "root")
  }

  package func run() async throws {
    let connections = SocketConnections(APIRoutes(environment))
    let listener = try await ServerBootstrap.accepting(on: loop, connections.admit)
      .serverChannelOption(.backlog, value: Self.backlog)
      .childChannelOption(.allowRemoteHalfClosure, value: true)
      .bind(unixDomainSocketPath: path, cleanupExistingSocketFile: true).get()
    do {
      // Created under a umask that gives others nothing.
      try Self.grant(path, to: group)
      try Files.changeMode(path, to: 0o660)
    } catch { logger.error("\(error)") }
    logger.info("API listening", metadata: ["socket": "\(path)"])
    onListening()
    // Only a cancellation throws, and it ends the server too.
    try? await gracefulShutdown()
    try? await listener.close()
    await connections.close()
  }
}
