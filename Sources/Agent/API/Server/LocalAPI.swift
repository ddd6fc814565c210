// The local API's server: HTTP over the Unix socket RUN_DIR/afloat.sock, for root and the socket's group.

internal import Hummingbird
package import Kernel
package import Logging
internal import ServiceLifecycle
internal import Settings

package struct LocalAPI: Service {
  /// sockaddr_un holds 108 bytes with the final zero.
  package static let maximumPathByteCount = 107

  private let path: String
  /// May use the API, besides root; nil: the usual one.
  private let group: String?
  private let environment: APIEnvironment
  private let logger: Logger
  private let onListening: @Sendable () -> Void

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
    var quiet = logger
    // The framework's own lines say nothing that ours do not.
    quiet.logLevel = .warning
    let application = Application(
      responder: APIRoutes(environment),
      configuration: ApplicationConfiguration(address: .unixDomainSocket(path: path), serverName: "afloat"),
      onServerRunning: { [path, group, logger, onListening] _ in
        do {
          // Created under a umask that gives others nothing.
          try Self.grant(path, to: group)
          try Files.changeMode(path, to: 0o660)
        } catch { logger.error("\(error)") }
        logger.info("API listening", metadata: ["socket": "\(path)"])
        onListening()
      },
      logger: quiet)
    try await withThrowingTaskGroup(of: Void.self) { group in
      group.addTask { try await application.run() }
      group.addTask {
        // A client that holds a request open must not hold up the stop.
        try await gracefulShutdown()
        try await Task.sleep(for: .seconds(1))
      }
      _ = try await group.next()
      group.cancelAll()
      do { try await group.waitForAll() } catch is CancellationError {}
    }
  }
}
