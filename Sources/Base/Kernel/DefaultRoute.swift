// Asks the kernel how responses from an address would reach a distant client. No packet is sent.

internal import CLinux
internal import Glibc
package import Primitives

package struct DefaultRoute: Sendable {
  package let interface: UInt32
  package let gateway: IPAddress?

  /// The kernel names no next hop for an IPv4 source that the host lacks, so a standby gets the one of its own packets.
  package init?(from source: IPAddress, _ netlink: borrowing NetlinkConnection) {
    let (target, connection): ([UInt8], OpaquePointer) = (Self.distant(source.family).bytes, netlink.connection)
    var hop: afloat_next_hop = afloat_next_hop()
    guard
      afloat_netlink_next_hop(connection, target, source.bytes, Int32(target.count), &hop) == 0
        || afloat_netlink_next_hop(connection, target, nil, Int32(target.count), &hop) == 0
    else { return nil }
    let words: (high: UInt64, low: UInt64) = withUnsafeBytes(of: hop.gateway) {
      ($0.loadUnaligned(as: UInt64.self).bigEndian, $0.loadUnaligned(fromByteOffset: 8, as: UInt64.self).bigEndian)
    }
    interface = hop.interface
    gateway =
      switch hop.length {
      case 4: IPAddress(v4: UInt32(words.high >> 32))
      case 16: IPAddress(v6High: words.high, low: words.low)
      default: nil
      }
  }

  /// This also works for a source that the host lacks. Needs CAP_NET_RAW or CAP_NET_ADMIN.
  package static func isMissing(from source: IPAddress) -> Bool {
    let target: SocketAddress = SocketAddress(Endpoint(address: distant(source.family), port: 9))
    guard isUnreachable(DatagramSocket.connect(to: target)) else { return false }
    // A routing rule may give the source a table of its own.
    guard let bound: Int32 = try? DatagramSocket.open(Endpoint(address: source, port: 0)).release() else {
      return false
    }
    var on: Int32 = 1
    setsockopt(bound, Int32(IPPROTO_IP), IP_TRANSPARENT, &on, socklen_t(MemoryLayout<Int32>.size))
    return isUnreachable(StreamSocket.connect(bound, to: target))
  }

  /// A documentation address, which only a default route covers.
  private static func distant(_ family: IPAddress.Family) -> IPAddress {
    family == .v4 ? IPAddress(v4: 0xcb00_71fe) : IPAddress(v6High: 0x2001_0db8_ffff_ffff, low: 1)
  }

  private static func isUnreachable(_ result: Int32) -> Bool {
    if result >= 0 { StreamSocket.close(result) }
    return StreamSocket.isUnreachable(-result)
  }
}
