// Copies the heads of chosen packets from all interfaces, without their link headers. Needs CAP_NET_RAW.

internal import CLinux
internal import Glibc

package final class PacketTap: Sendable {
  package enum Traffic: UInt16, Sendable {
    /// These have passed the kernel gate and steering, but not yet the firewall.
    case arrivingV4 = 0x0800, arrivingV6 = 0x86dd
    /// The kernel copies every outgoing packet for such a tap, whatever its filter says.
    case all = 3
  }

  /// The kernel drops further packets. It counts their whole buffers, and doubles this number.
  private static let bufferByteCount: Int32 = 512 * 1_024
  /// Further packets count as lost.
  private static let maximumReadCount: Int = 2_048
  private static let headByteCount: Int = 128

  private let socket: PacketSocket
  private let traffic: Traffic

  /// Nothing arrives before the first filter.
  package init(_ traffic: Traffic) throws(SystemError) {
    let type: Int32 = Int32(SOCK_DGRAM.rawValue | SOCK_NONBLOCK.rawValue | SOCK_CLOEXEC.rawValue)
    let raw: Int32 = try checkedCall("open a packet socket") { Glibc.socket(AF_PACKET, type, 0) }
    socket = PacketSocket(owning: FileDescriptor(owning: raw))
    self.traffic = traffic
    // A user namespace may not force the size, and then only gets a smaller sample.
    var size: Int32 = Self.bufferByteCount
    for option: Int32 in [SO_RCVBUF, SO_RCVBUFFORCE] { setsockopt(raw, SOL_SOCKET, option, &size, 4) }
  }

  package func filter(_ code: [PacketSocket.Instruction]) throws(SystemError) {
    try socket.attach(code, etherType: traffic.rawValue)
  }

  /// Passes on the packets since the last call. Returns false if some were lost.
  package func read(_ take: (UnsafeRawBufferPointer) -> Void) -> Bool {
    let raw: Int32 = socket.descriptor.raw
    let isEmpty: Bool = withUnsafeTemporaryAllocation(byteCount: Self.headByteCount, alignment: 8) { head in
      for _ in 0..<Self.maximumReadCount {
        let count: Int = recv(raw, head.baseAddress, head.count, 0)
        if count < 0 { return true }
        take(UnsafeRawBufferPointer(rebasing: head[..<count]))
      }
      return false
    }
    // PACKET_STATISTICS gives a `tpacket_stats`, and resets it.
    let (level, option): (Int32, Int32) = (263, 6)
    var (counts, length): ((packets: UInt32, drops: UInt32), socklen_t) = ((0, 0), 8)
    return getsockopt(raw, level, option, &counts, &length) == 0 && counts.drops == 0 && isEmpty
  }
}
