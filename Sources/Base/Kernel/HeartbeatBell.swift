// Tells a poller that an urgent heartbeat has arrived, so that routine ones can wait in their socket without waking anybody.
// A raw socket gets a copy of each matching datagram, whether multicast or unicast. A filter on a second UDP socket would count
// every routine heartbeat among the host's UDP errors.

internal import CLinux
internal import Glibc
package import Primitives

/// Becomes readable with each UDP datagram to one port that lacks one flag. Its copies are never parsed. Needs CAP_NET_RAW.
package final class HeartbeatBell: Sendable {
  /// The smallest buffer holds a few copies. If more arrive during `clear`, the bell stays readable.
  private static let largestClearCount: Int = 8

  package let descriptor: FileDescriptor

  /// - Parameters:
  ///   - group: only its family and its port count.
  ///   - quietFlag: a mask for the 16 bits at `flagsOffset` of the UDP payload. Shorter datagrams do not ring.
  package init(group: Endpoint, quietFlag: UInt16, flagsOffset: Int) throws(SystemError) {
    let isV4: Bool = group.address.family == .v4
    let kind: Int32 = Int32(SOCK_RAW.rawValue | SOCK_NONBLOCK.rawValue | SOCK_CLOEXEC.rawValue)
    let file: FileDescriptor = FileDescriptor(
      owning: try checkedCall("open a raw socket for urgent heartbeats") {
        socket(isV4 ? AF_INET : AF_INET6, kind, Int32(IPPROTO_UDP))
      })
    let (skipIPHeader, skipNothing, loadHalf): (UInt16, UInt16, UInt16) = (0xb1, 0x01, 0x48)
    let (ifEqual, ifAnySet, keep): (UInt16, UInt16, UInt16) = (0x15, 0x45, 0x06)
    let (portOffset, udpHeaderByteCount): (UInt32, UInt32) = (2, 8)
    // Only an IPv4 socket sees the IP header.
    let code: [PacketSocket.Instruction] = [
      (isV4 ? skipIPHeader : skipNothing, 0, 0, 0),
      (loadHalf, 0, 0, portOffset), (ifEqual, 0, 3, UInt32(group.port)),
      (loadHalf, 0, 0, udpHeaderByteCount + UInt32(flagsOffset)), (ifAnySet, 1, 0, UInt32(quietFlag)),
      (keep, 0, 0, .max), (keep, 0, 0, 0),
    ]
    let raw: Int32 = file.raw
    try file.attachFilter(code, "filter urgent heartbeats")
    var smallest: Int32 = 0
    setsockopt(raw, SOL_SOCKET, SO_RCVBUF, &smallest, socklen_t(MemoryLayout<Int32>.size))
    descriptor = file
  }

  /// Discards the copies. Never blocks, allocates nothing.
  package func clear() {
    var byte: UInt8 = 0
    for _ in 0..<Self.largestClearCount where recv(descriptor.raw, &byte, 1, 0) < 0 { return }
  }
}
