// Heartbeats to one member's address. The kernel keeps datagrams to an address that nobody resolves for up to three seconds, and
// counts them against the socket that sent them. So each member has a socket of its own: one that is switched off fills
// that, and delays no other datagram.

internal import CLinux
internal import Glibc
package import Primitives

/// A non-blocking socket that sends from the heartbeats' port, as the one that receives does (a firewall that lets only answers
/// in knows them by it), and receives nothing.
package struct HeartbeatSpeaker: ~Copyable, Sendable {
  private let descriptor: FileDescriptor

  /// - Parameter group: a multicast address of the family that the member has, and the port of all heartbeats.
  package init(group: Endpoint) throws(SystemError) {
    var address = SocketAddress(group)
    var step: UnsafePointer<CChar>?
    let raw = afloat_heartbeat_open(&address.storage, 0, Int32(AFLOAT_SPEAKS_FROM_PORT.rawValue), 0, &step)
    guard raw >= 0 else {
      throw .last("\(step.map { String(cString: $0) } ?? "open the heartbeat socket") (port \(group.port))")
    }
    descriptor = FileDescriptor(owning: raw)
  }

  /// Sends one datagram through the interface of that index; 0, or the errno of the refusal (EAGAIN while earlier ones wait for
  /// the address to be resolved). Never blocks, allocates nothing.
  package borrowing func send(
    _ bytes: UnsafeRawBufferPointer, to address: SocketAddress, from source: SocketAddress, interface: UInt32
  ) -> Int32 {
    var (to, from) = (address, source)
    return afloat_heartbeat_send(descriptor.raw, bytes.baseAddress, bytes.count, &to.storage, &from.storage, interface)
  }
}
