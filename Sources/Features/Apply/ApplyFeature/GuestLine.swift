// A connection between a member and a machine that joins, or that asks whether it was removed. Both sides poll it. A join:
//
//   machine                         member
//   hello: name, networks    ───▶
//                            ◀───   offer: the ports and files that it will need
//   listening                ───▶   tests the way to the machine
//                            ◀───   probed
//   ready                    ───▶   commits a version that lists the machine
//                            ◀───   the bundle in pieces, then welcome: version, apply.key

internal import AgentKit
internal import Apply
internal import Control
internal import Kernel
internal import Primitives
internal import TLS

enum GuestFrame: Codable, Sendable {
  /// The networks are by interface. Release 0.3.0 sends no level.
  case hello(name: NodeName, networks: [String: [AddressPrefix]], level: ProtocolLevel?)
  /// `files` are needed, but no bundle carries them. `endpoints` will get the machine's heartbeats.
  case offer(binds: [Endpoint], files: [String], endpoints: [Endpoint]?, databases: [NeededDatabase]?)
  case listening
  case probed(hasConnected: Bool)
  case ready
  case piece(BundleStore.Piece)
  /// A witness gets no key.
  case welcome(version: Version, applyKey: Bundle.File?, formerMembers: [IPAddress]?)
  case refused(message: String, isFinal: Bool)
  /// The only frame of a removal notice. It has the member's installed version.
  case standing(Version?, isRemoved: Bool)
}

final class GuestLine {
  static let pollInterval = TimeSpan.milliseconds(10)

  let connection: ChannelConnection
  private var unsent: [[UInt8]] = []
  private var received: [GuestFrame] = []
  private var buffer = [UInt8](repeating: 0, count: ChannelConnection.readByteCount)

  init(_ connection: ChannelConnection) { self.connection = connection }

  /// Begins to connect.
  init(from source: IPAddress, to endpoint: Endpoint, _ tls: ChannelTLS, identity: String, key: [UInt8]) throws {
    connection = ChannelConnection(
      token: 0, descriptor: try PeerSocket.connect(from: source, to: endpoint), address: endpoint.address, peer: nil,
      isDialer: true, now: Clock.monotonic)
    connection.session = try ChannelSession(tls, descriptor: connection.raw, identity: identity, key: key)
  }

  static func pause() async throws { try await Task.sleep(for: .milliseconds(pollInterval.milliseconds)) }

  /// Advances the connect and the handshake without waiting.
  func isEstablished() throws -> Bool {
    guard connection.phase != .connecting || PeerSocket.isDecided(connection.raw) else { return false }
    return try connection.isProved || connection.advanceHandshake()
  }

  func send(_ frame: GuestFrame) throws {
    guard let bytes = try ChannelFrame.frame(of: frame) else { throw ChannelFault.unexpected("a message is too long") }
    unsent.append(bytes)
  }

  /// Moves bytes both ways without waiting, and returns the next frame if one has come.
  func poll() throws -> GuestFrame? {
    guard received.isEmpty else { return received.removeFirst() }
    while let next = unsent.first, connection.enqueue(next) { unsent.removeFirst() }
    do {
      try connection.flush(now: Clock.monotonic)
      try buffer.withUnsafeMutableBytes { room in
        try connection.receiveFrames(now: Clock.monotonic, into: room) { body in
          if let frame = try ChannelFrame.decode(GuestFrame.self, from: body) { received.append(frame) }
        }
      }
    } catch  where !received.isEmpty {
      // The peer may close right behind its last frame.
    }
    return received.isEmpty ? nil : received.removeFirst()
  }
}
