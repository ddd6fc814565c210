// Sees the attempts to connect to a TCP port that have passed the host's firewall. Needs CAP_NET_RAW.

internal import CLinux
internal import Glibc
package import Primitives

package final class SYNWatcher {
  /// Further attempts wait for the next call, or overflow the socket's buffer.
  private static let maximumCount = 256

  private let socket: FileDescriptor

  private init(_ family: IPAddress.Family, protocol number: Int) throws(SystemError) {
    let type = Int32(SOCK_RAW.rawValue | SOCK_NONBLOCK.rawValue | SOCK_CLOEXEC.rawValue)
    let raw = try checkedCall("open a raw socket") {
      Glibc.socket(family == .v4 ? AF_INET : AF_INET6, type, Int32(number))
    }
    socket = FileDescriptor(owning: raw)
  }

  package convenience init(port: UInt16, family: IPAddress.Family) throws(SystemError) {
    try self.init(family, protocol: IPPROTO_TCP)
    try checkedCall("attach a filter") { afloat_keep_opening_segments(socket.raw, port, family == .v4 ? 1 : 0) }
    // Other segments may have arrived before the filter.
    _ = sources()
  }

  /// Watches all ports of an address that this host has.
  package convenience init(at address: IPAddress) throws(SystemError) {
    try self.init(port: 0, family: address.family)
    try bind(to: address)
  }

  /// UDP has no opening segments, so every datagram counts as an attempt.
  package convenience init(ofDatagramsAt address: IPAddress) throws(SystemError) {
    try self.init(address.family, protocol: IPPROTO_UDP)
    try bind(to: address)
  }

  private func bind(to address: IPAddress) throws(SystemError) {
    var (storage, length) = PeerSocket.address(Endpoint(address: address, port: 0))
    try checkedCall("watch \(address)") { afloat_bind(socket.raw, &storage, length) }
    _ = sources()
  }

  /// The senders since the last call.
  package func sources() -> [IPAddress] { attempts().map(\.source) }

  package func attempts() -> [(source: IPAddress, port: UInt16)] {
    var found: [(source: IPAddress, port: UInt16)] = []
    // The longest IPv4 header, and the two ports.
    var head: [UInt8] = [UInt8](repeating: 0, count: 64)
    while found.count < Self.maximumCount {
      var peer = SocketAddress()
      var length = peer.length
      let result = withUnsafeMutablePointer(to: &peer.storage) {
        $0.withMemoryRebound(to: sockaddr.self, capacity: 1) { recvfrom(socket.raw, &head, head.count, 0, $0, &length) }
      }
      if result < 0 { break }
      let start: Int = peer.address.family == .v4 ? Int(head[0] & 0xf) * 4 : 0
      found.append((peer.address, UInt16(head[start + 2]) << 8 | UInt16(head[start + 3])))
    }
    return found
  }
}
