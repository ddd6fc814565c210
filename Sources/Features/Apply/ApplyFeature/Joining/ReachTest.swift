// Tests whether a member reaches a joining machine. Behind a firewall it would become a voter that never votes, and take the VIPs.

internal import Kernel
internal import Primitives

/// An instance is the machine's side. It listens where its agent will.
final class ReachTest {
  private final class Ear {
    let endpoint: Endpoint
    let socket: FileDescriptor

    init(_ endpoint: Endpoint) throws(SystemError) {
      self.endpoint = endpoint
      socket = try DatagramSocket.open(endpoint)
    }
  }

  /// Covers one lost SYN.
  private static let connectTime: TimeSpan = .seconds(3)
  private static let datagramCount: Int = 10

  private let ears: [Ear]
  private let listener: FileDescriptor?

  /// `endpoints` is not empty, and its first is that of the channel.
  init(listeningOn endpoints: [Endpoint]) throws(SystemError) {
    try ListeningSocket.checkIsFree(endpoints[0])
    var sockets = try ListeningSocket.open(endpoints[0], .init(count: 1, backlog: 256))
    ears = try endpoints.map(Ear.init)
    listener = sockets.takeFirst()
  }

  /// The member's side. True if it could connect.
  static func probe(_ endpoints: [Endpoint], from sources: [IPAddress]) async throws -> Bool {
    let socket = try PeerSocket.connect(from: sources[0], to: endpoints[0])
    let deadline = Clock.monotonic + connectTime
    for _ in 0..<datagramCount {
      for (endpoint, source) in zip(endpoints, sources) {
        let sender = try DatagramSocket.open(Endpoint(address: source, port: 0))
        _ = DatagramSocket.send([0], from: sender.raw, to: SocketAddress(endpoint))
      }
      try await GuestLine.pause()
    }
    while !PeerSocket.isDecided(socket.raw) {
      guard Clock.monotonic < deadline else { return false }
      try await GuestLine.pause()
    }
    return PeerSocket.pendingError(socket.raw, "connect") == nil
  }

  /// Call it after the member's probe.
  func closedPorts(hasConnected: Bool) -> [String] {
    var batch = ReplyBatch()
    var closed = hasConnected ? [] : ["TCP \(ears[0].endpoint)"]
    for ear in ears where batch.receive(from: ear.socket.raw) == 0 { closed.append("UDP \(ear.endpoint)") }
    return closed
  }
}
