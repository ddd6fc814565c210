// The routes choose the source of the tunnel's packets, and prefer an interface's first address to the member's listed one.

internal import Kernel
package import Primitives

package enum TunnelSources {
  /// For each member. Packets from further addresses are dropped.
  static let maximumCount = 16

  /// Sends nothing, and does not block.
  package static func find(towards peers: [IPAddress], except known: [IPAddress]) -> [IPAddress] {
    Array(Set(peers.compactMap(source)).subtracting(known).sorted().prefix(maximumCount))
  }

  private static func source(towards peer: IPAddress) -> IPAddress? {
    let raw = DatagramSocket.connect(to: SocketAddress(Endpoint(address: peer, port: SteeringTunnel.port)))
    guard raw >= 0 else { return nil }
    defer { StreamSocket.close(raw) }
    return StreamSocket.localAddress(raw)?.address
  }
}
