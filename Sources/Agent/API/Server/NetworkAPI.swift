// The listening sockets of `api.listen`, which follow reloads. A port that cannot be had is a warning and is tried again, because
// the node must serve its VIPs all the same. One thread of its own, made at the first use, keeps strangers from the Unix socket's.

internal import APIModel
package import AgentKit
internal import Kernel
package import Logging
internal import NIOCore
internal import NIOPosix
internal import Primitives
package import Settings

package actor NetworkAPI: AgentPart {
  private static let retryPause = Duration.seconds(2)
  private static let backlog: Int32 = 128
  /// The pipeline parses all that waits in the kernel when a client closes.
  private static let receiveByteCount = 32 * 1024

  private let certificates: APICertificates
  private let logger: Logger
  private var environment: APIEnvironment?
  private var gate: NetworkGate?
  private lazy var loop = MultiThreadedEventLoopGroup(numberOfThreads: 1)
  private var tokens: [[UInt8]] = []
  private var sockets: [Endpoint: EventLoopFuture<any Channel>] = [:]
  private var faults: [Endpoint: String] = [:]
  private var retrying: Task<Void, any Error>?

  package init(certificates: APICertificates, logger: Logger) {
    self.certificates = certificates
    self.logger = logger
  }

  package func contribute(to sources: inout APISources) {
    sources.warn(.apiNotListening, .agent, faults.values.sorted())
  }

  package func serve(_ environment: APIEnvironment, _ loaded: LoadedConfiguration) async {
    self.environment = environment
    await take(loaded)
  }

  /// Refuses a reload whose new port is taken.
  package func prepare(_ reload: inout Reload) throws -> PreparedReload? {
    guard !reload.needsRestart else { return nil }
    let loaded = reload.loaded
    let ownPorts = Set(sockets.keys.map(\.port))
    for endpoint in endpoints(loaded) where !ownPorts.contains(endpoint.port) && faults[endpoint] == nil {
      do { try ListeningSocket.checkIsFree(endpoint) } catch { throw Refusal(.conflict, Self.words(error)) }
    }
    if !tokens.isEmpty, !loaded.apiTokens.isEmpty, tokens != loaded.apiTokens + loaded.apiReadTokens {
      reload.changes.append("api: tokens changed")
    }
    return PreparedReload(commit: { await self.take(loaded) })
  }

  /// Calls must not overlap, as reloads do not.
  private func take(_ loaded: LoadedConfiguration) async {
    let wanted = endpoints(loaded)
    guard let environment, gate != nil || !wanted.isEmpty else { return }
    retrying?.cancel()
    // Old sockets close before the terms change, so a public address never speaks without TLS.
    for endpoint in sockets.keys.filter({ !wanted.contains($0) }) {
      try? await sockets.removeValue(forKey: endpoint)?.flatMap { $0.close() }.get()
    }
    let gate = self.gate ?? NetworkGate(environment, certificates: certificates, logger: logger)
    (self.gate, tokens, faults) = (gate, loaded.apiTokens + loaded.apiReadTokens, [:])
    gate.take(loaded.configuration.api, tokens: loaded.apiTokens, readTokens: loaded.apiReadTokens)
    for endpoint in wanted where sockets[endpoint] == nil { open(endpoint, gate) }
    for fault in faults.values.sorted() { logger.warning("\(fault)") }
    retrying = Task {
      while !faults.isEmpty {
        try await Task.sleep(for: Self.retryPause)
        try Task.checkCancellation()
        for endpoint in Array(faults.keys) { open(endpoint, gate) }
      }
    }
  }

  private func endpoints(_ loaded: LoadedConfiguration) -> [Endpoint] {
    environment.map { loaded.configuration.apiEndpoints(of: $0.node) } ?? []
  }

  private func open(_ endpoint: Endpoint, _ gate: NetworkGate) {
    do throws(SystemError) {
      try ListeningSocket.checkIsFree(endpoint)
      var opened = try ListeningSocket.open(endpoint, .init(count: 1, backlog: Self.backlog))
      guard let socket = opened.takeFirst() else { preconditionFailure("one socket was asked for") }
      sockets[endpoint] = ServerBootstrap.accepting(on: loop, gate.admit)
        .childChannelOption(.maxMessagesPerRead, value: 1)
        .childChannelOption(.socketOption(.so_rcvbuf), value: Self.receiveByteCount)
        .withBoundSocket(socket.release())
      faults[endpoint] = nil
      logger.info("API listening", metadata: ["address": "\(endpoint)"])
    } catch { faults[endpoint] = Self.words(error) }
  }

  private static func words(_ error: SystemError) -> String {
    "api.listen: \(error)" + (error.code == SystemError.addressInUse ? " (`ss -ltnp` shows the port's owner)" : "")
  }
}
