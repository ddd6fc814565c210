// Asks the kernel how responses from an address would reach a distant client. No packet is sent.

internal import CLinux
internal import Glibc
package import Primitives

package struct DefaultRoute: Sendable {
  package let interface: UInt32
  package let gateway: IPAddress?

  /// The kernel names no next hop for an IPv4 source that the host lacks, so a standby gets the one of its own packets.
  package init?(from source: IPAddress, _ netlink: borrowing NetlinkConnection) {
    let connection: OpaquePointer = netlink.connection
    var hop: afloat_next_hop = afloat_next_hop()
    func findsHop(to target: [UInt8]) -> Bool {
      afloat_netlink_next_hop(connection, target, source.bytes, Int32(target.count), &hop) == 0
        || afloat_netlink_next_hop(connection, target, nil, Int32(target.count), &hop) == 0
    }
    guard Self.targets(source.family).map(\.bytes).contains(where: findsHop) else { return nil }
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
    targets(source.family).allSatisfy { isMissing(from: source, to: SocketAddress(Endpoint(address: $0, port: 9))) }
  }

  private static func isMissing(from source: IPAddress, to target: SocketAddress) -> Bool {
    guard isUnreachable(DatagramSocket.connect(to: target)) else { return false }
    // A routing rule may give the source a table of its own.
    guard let bound: Int32 = try? DatagramSocket.open(Endpoint(address: source, port: 0)).release() else {
      return false
    }
    var on: Int32 = 1
    setsockopt(bound, Int32(IPPROTO_IP), IP_TRANSPARENT, &on, socklen_t(MemoryLayout<Int32>.size))
    return isUnreachable(StreamSocket.connect(bound, to: target))
  }

  /// Only a default route covers these. Hosts often declare the documentation networks unreachable, so the second lies beside them.
  package static func targets(_ family: IPAddress.Family) -> [IPAddress] {
    family == .v4
      ? [IPAddress(v4: 0xcb00_71fe), IPAddress(v4: 0xcb00_72fe)]
      : [IPAddress(v6High: 0x2001_0db8_ffff_ffff, low: 1), IPAddress(v6High: 0x2001_0db9_ffff_ffff, low: 1)]
  }

  private static func isUnreachable(_ result: Int32) -> Bool {
    if result >= 0 { StreamSocket.close(result) }
    return StreamSocket.isUnreachable(-result)
  }
}
