// Keeps the features' side ports open. During a migration the former program still has them, so a taken place is tried again.

internal import APIModel
package import AgentKit
internal import Control
internal import Kernel
internal import NIOCore
internal import NIOPosix
internal import Primitives
internal import Settings

package actor SidePortKeeper: AgentPart {
  private struct Opened {
    let server: SidePortServer
    let listener: EventLoopFuture<any Channel>
    /// Of a Unix socket. Another program may remove or replace it.
    let file: FileIdentity?
  }

  private static let pollInterval: Duration = .seconds(1)
  private static let backlog: Int32 = 128

  private let balancerUser: String
  private let board: ConfigurationBoard
  private var agent: (any RunningAgent)?
  private lazy var loop: MultiThreadedEventLoopGroup = MultiThreadedEventLoopGroup(numberOfThreads: 1)
  private var wanted: [SidePort] = []
  private var opened: [SidePort.Place: Opened] = [:]
  private var failures: [SidePort.Place: Condition] = [:]
  private var polling: Task<Void, any Error>?

  package init(_ context: FeatureContext) { (balancerUser, board) = (context.plan.user, context.board) }

  package func serve(_ agent: any RunningAgent) async {
    self.agent = agent
    await take(ports(of: board.configuration))
  }

  package func contribute(to sources: inout APISources) {
    sources.conditions += failures.values.sorted { $0.message < $1.message }
  }

  package func prepare(_ reload: inout Reload) -> PreparedReload? {
    let ports: [SidePort] = ports(of: reload.configuration)
    return reload.needsRestart ? nil : PreparedReload(commit: { await self.take(ports) })
  }

  /// The sockets' files stay, because a monitor's `socat stdio PATH` would create a regular file in their place.
  package func stop() async {
    polling?.cancel()
    for place in opened.keys { try? await close(place)?.get() }
  }

  private func ports(of configuration: Configuration) -> [SidePort] {
    guard let agent else { return [] }
    return agent.parts.flatMap { ($0 as? any SidePortProviding)?.sidePorts(of: configuration, agent) ?? [] }
  }

  private func take(_ ports: [SidePort]) async {
    (wanted, failures) = (ports, [:])
    polling?.cancel()
    for (place, one) in opened where !ports.contains(where: { $0.place == place && $0.terms == one.server.port.terms })
    {
      if case .unix(let socket) = place, FileIdentity(path: socket.path) == one.file { try? Files.remove(socket.path) }
      try? await close(place)?.get()
    }
    if ports.isEmpty { return }
    openMissing()
    polling = Task {
      while true {
        try await Task.sleep(for: Self.pollInterval)
        try Task.checkCancellation()
        openMissing()
      }
    }
  }

  private func close(_ place: SidePort.Place) -> EventLoopFuture<Void>? {
    let one: Opened? = opened.removeValue(forKey: place)
    one?.server.closeConnections()
    return one?.listener.flatMap { $0.close() }
  }

  private func openMissing() {
    for port in wanted {
      if case .unix(let socket) = port.place, FileIdentity(path: socket.path) != opened[port.place]?.file {
        _ = close(port.place)
      }
      guard opened[port.place] == nil else { continue }
      do throws(SystemError) {
        try open(port)
        failures[port.place] = nil
      } catch { failures[port.place] = Self.condition(port, error) }
    }
  }

  private func open(_ port: SidePort) throws(SystemError) {
    let raw: Int32
    var file: FileIdentity?
    switch port.place {
    case .unix(let socket):
      raw = try socket.open().release()
      file = FileIdentity(path: socket.path)
    case .network(let endpoint), .behindBalancer(let endpoint):
      try ListeningSocket.checkIsFree(endpoint)
      var sockets: FileDescriptorList = try ListeningSocket.open(endpoint, .init(count: 1, backlog: Self.backlog))
      guard let socket = sockets.takeFirst() else { preconditionFailure("one socket was asked for") }
      raw = socket.release()
    }
    let server: SidePortServer = SidePortServer(port, balancerUser: balancerUser)
    let listener: EventLoopFuture<any Channel> = ServerBootstrap.accepting(on: loop, server.admit)
      .childChannelOption(.maxMessagesPerRead, value: 1)
      .withBoundSocket(raw)
    opened[port.place] = Opened(server: server, listener: listener, file: file)
  }

  /// The tools still reach the former program at its Unix socket, so that is only a warning.
  private static func condition(_ port: SidePort, _ error: SystemError) -> Condition {
    if case .unix(let socket) = port.place, error.code == SystemError.addressInUse {
      return Condition(
        as: .warning, .portNotOpen, .agent, "\(port.setting): another program listens on \(socket.path)",
        remedy: "Afloat takes the socket once that program has stopped")
    }
    return Condition(.portNotOpen, .agent, "\(port.setting): \(error.explained)")
  }
}
