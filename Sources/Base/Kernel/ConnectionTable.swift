// The kernel's own list of connections and listeners: what is really open, whoever serves it.

internal import CLinux
package import Primitives

package enum ConnectionTable {
  package struct Connection: Hashable, Sendable {
    package let local: Endpoint
    package let remote: Endpoint
  }

  /// A listening TCP socket, or a UDP socket without a peer.
  package struct Listener: Sendable {
    package let local: Endpoint
    /// Tells a restarted program's sockets from its earlier ones.
    package let inode: UInt64
    /// Without this option, a socket at `::` receives IPv4 too.
    package let isIPv6Only: Bool
    /// The inode number of its cgroup's directory. Nil where the kernel does not tell.
    package let cgroup: UInt64?
  }

  /// Connections of this network namespace that still have something to do on one of these local addresses: we can send, or what
  /// we have sent, the end included, is not confirmed. A program that has closed its socket leaves the kernel with up to some
  /// megabytes that a slow client has still to get. Reads a table of all connections: for an occasional look, not for a hot path.
  package static func open(addresses: Set<IPAddress>) throws(SystemError) -> [Connection] {
    try connections(addresses: addresses, in: [.sending, .delivering])
  }

  /// Those among them that no program has any more: the kernel delivers the rest.
  package static func deliveringCount(addresses: Set<IPAddress>, ports: Set<UInt16>) throws(SystemError) -> Int {
    try connections(addresses: addresses, in: .delivering).count { ports.contains($0.local.port) }
  }

  /// Incoming handshakes that wait for their last step (SYN_RECV), on all addresses.
  package static func halfOpen() throws(SystemError) -> [Connection] { try connections(addresses: nil, in: .halfOpen) }

  /// The ports at which a program listens on one of these addresses, or on all.
  package static func listeningPorts(at addresses: Set<IPAddress>) throws(SystemError) -> Set<UInt16> {
    Set(try listeners(isUDP: false).filter { $0.address.isUnspecified || addresses.contains($0.address) }.map(\.port))
  }

  package static func listeners(isUDP: Bool) throws(SystemError) -> [Endpoint] {
    try sockets(isUDP: isUDP).map(\.local)
  }

  /// The listeners' endpoints, where a dual-stack socket has the wildcards of both families. Empty after an error.
  package static func listenersByFamily(isUDP: Bool) -> [Endpoint] {
    let all = (try? sockets(isUDP: isUDP)) ?? []
    let dualStack = all.filter { $0.local.address == .anyV6 && !$0.isIPv6Only }
    return all.map(\.local) + dualStack.map { Endpoint(address: .anyV4, port: $0.local.port) }
  }

  /// The kernel keeps TCP listeners in a table of their own, so the cost does not grow with the connections.
  package static func sockets(isUDP: Bool) throws(SystemError) -> [Listener] {
    try ListedSocket.list(isUDP: isUDP, in: isUDP ? .unconnected : .listening) {
      Listener(
        local: $0.local, inode: UInt64($0.raw.message.idiag_inode), isIPv6Only: $0.raw.is_ipv6_only != 0,
        cgroup: $0.raw.cgroup == 0 ? nil : $0.raw.cgroup)
    }
  }

  /// Whether a UDP socket, with or without a peer, has this port. False after an error.
  package static func hasUDPPort(_ port: UInt16) -> Bool {
    (try? ListedSocket.list(isUDP: true, in: [.unconnected, .sending]) { $0.local.port })?.contains(port) ?? false
  }

  private static func connections(addresses: Set<IPAddress>?, in states: ListedSocket.States) throws(SystemError)
    -> [Connection]
  {
    try ListedSocket.list(isUDP: false, in: states) {
      addresses?.contains($0.local.address) ?? true ? Connection(local: $0.local, remote: $0.remote) : nil
    }
  }
}
