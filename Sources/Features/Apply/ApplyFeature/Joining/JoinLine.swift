// The connection between an invited machine and the member that invited it. Both sides poll it.
//
//   machine                         member
//   hello: name, networks    ───▶
//                            ◀───   offer: the ports and files that it will need
//   ready                    ───▶   commits a version that lists the machine
//                            ◀───   the bundle in pieces, then welcome: version, apply.key

internal import AgentKit
internal import Apply
internal import Control
internal import Kernel
internal import Primitives

enum JoinFrame: Codable, Sendable {
  /// By interface.
  case hello(name: NodeName, networks: [String: [AddressPrefix]])
  /// `files` are keys and certificates that no bundle carries.
  case offer(binds: [Endpoint], files: [String])
  case ready
  case piece(BundleStore.Piece)
  /// A witness gets no key.
  case welcome(version: Version, applyKey: Bundle.File?)
  case refused(message: String, isFinal: Bool)
}

final class JoinLine {
  static let pollInterval = TimeSpan.milliseconds(10)

  let connection: ChannelConnection
  private var unsent: [[UInt8]] = []
  private var received: [JoinFrame] = []
  private var buffer = [UInt8](repeating: 0, count: ChannelConnection.readByteCount)

  init(_ connection: ChannelConnection) { self.connection = connection }

  func send(_ frame: JoinFrame) throws {
    guard let bytes = try ChannelFrame.frame(of: frame) else { throw ChannelFault.unexpected("a message is too long") }
    unsent.append(bytes)
  }

  /// Moves bytes both ways without waiting, and returns the next frame if one has come.
  func poll() throws -> JoinFrame? {
    guard received.isEmpty else { return received.removeFirst() }
    while let next = unsent.first, connection.enqueue(next) { unsent.removeFirst() }
    do {
      try connection.flush(now: Clock.monotonic)
      try buffer.withUnsafeMutableBytes { room in
        try connection.receiveFrames(now: Clock.monotonic, into: room) { body in
          if let frame = try ChannelFrame.decode(JoinFrame.self, from: body) { received.append(frame) }
        }
      }
    } catch  where !received.isEmpty {
      // The peer may close right behind its last frame.
    }
    return received.isEmpty ? nil : received.removeFirst()
  }
}
