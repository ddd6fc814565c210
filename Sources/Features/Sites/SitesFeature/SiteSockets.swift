// The sockets of the name server and of the link. The agent opens them, since port 53 needs its powers.

internal import AgentKit
internal import Control
internal import Glibc
internal import Kernel
internal import Primitives

final class SiteSockets: Sendable {
  fileprivate final class Socket: Sendable {
    let descriptor: FileDescriptor
    init(_ descriptor: consuming FileDescriptor) { self.descriptor = descriptor }
  }

  /// Keeps its sockets open for the next balancer, and none of the link's.
  final class OfNameServer: SharedSockets {
    private let sockets: [Socket]
    fileprivate init(_ sockets: [Socket]) { self.sockets = sockets }
    /// For each address a UDP socket, and then a TCP listener.
    var raws: [Int32] { sockets.map { $0.descriptor.raw } }
  }

  private struct Place: Hashable {
    var endpoint: Endpoint
    var isStream = false
  }

  private let sockets: [Place: Socket]
  let ofNameServer: OfNameServer
  /// On the site's address.
  let link: Int32
  /// On this member's own address, for the other members of its cluster.
  let member: Int32?
  /// The name server's addresses that have no sockets.
  let busy: [Endpoint]

  /// Keeps those of `before` that are still needed. A busy address of the name server is left out if it was busy `before`,
  /// or with `skipsBusy`.
  init(_ plan: SitePlan, before: SiteSockets?, skipsBusy: Bool = false) throws(SystemError) {
    var sockets: [Place: Socket] = [:]
    func open(_ endpoint: Endpoint, isStream: Bool = false) throws(SystemError) -> Socket {
      let place = Place(endpoint: endpoint, isStream: isStream)
      let socket = if let known = before?.sockets[place] { known } else { try Self.open(place, before: before) }
      sockets[place] = socket
      return socket
    }
    var served: [Socket] = []
    var busy: [Endpoint] = []
    for endpoint in plan.dns.endpoints {
      do throws(SystemError) { served += [try open(endpoint), try open(endpoint, isStream: true)] } catch {
        guard error.code == SystemError.addressInUse, skipsBusy || before?.busy.contains(endpoint) == true else {
          throw error
        }
        sockets[Place(endpoint: endpoint)] = nil
        busy.append(endpoint)
      }
    }
    self.busy = busy
    ofNameServer = OfNameServer(served)
    link = try open(Endpoint(address: plan.dns.localAddresses[0], port: plan.dns.linkPort)).descriptor.raw
    member =
      if let own = plan.members[plan.node] {
        try open(Endpoint(address: own, port: plan.dns.linkPort)).descriptor.raw
      } else { nil }
    self.sockets = sockets
  }

  /// A wildcard and a single address exclude each other, but the old socket must work until the reload is committed.
  /// They share the port only during the `bind`, so no other program can join them later.
  private static func open(_ endpoint: Endpoint, beside old: [Int32]) throws(SystemError) -> Socket {
    func set(_ raw: Int32, _ level: Int32, _ option: Int32, _ value: Int32) {
      var value = value
      setsockopt(raw, level, option, &value, socklen_t(MemoryLayout<Int32>.size))
    }
    let family = endpoint.address.family == .v4 ? AF_INET : AF_INET6
    let kind = Int32(SOCK_DGRAM.rawValue | SOCK_CLOEXEC.rawValue | SOCK_NONBLOCK.rawValue)
    let raw = try checkedCall("create a socket for \(endpoint)") { Glibc.socket(family, kind, 0) }
    let socket = Socket(FileDescriptor(owning: raw))
    set(raw, Int32(IPPROTO_IP), IP_FREEBIND, 1)
    set(raw, SOL_SOCKET, SO_RCVBUF, 1 << 20)
    for one in old + [raw] { set(one, SOL_SOCKET, SO_REUSEADDR, 1) }
    defer { withExtendedLifetime(socket) { for one in old + [raw] { set(one, SOL_SOCKET, SO_REUSEADDR, 0) } } }
    // Both forms begin with the family and the port.
    var address = sockaddr_in6()
    (address.sin6_family, address.sin6_port) = (sa_family_t(family), endpoint.port.bigEndian)
    try checkedCall("listen on UDP \(endpoint)") {
      withUnsafeMutableBytes(of: &address) { bytes in
        UnsafeMutableRawBufferPointer(rebasing: bytes[(family == AF_INET ? 4 : 8)...]).copyBytes(
          from: endpoint.address.bytes)
        return bind(raw, bytes.baseAddress?.assumingMemoryBound(to: sockaddr.self), socklen_t(bytes.count))
      }
    }
    return socket
  }

  private static func open(_ place: Place, before: SiteSockets?) throws(SystemError) -> Socket {
    let overlapping = (before?.sockets ?? [:]).filter { old, _ in
      !old.isStream && old.endpoint.port == place.endpoint.port
        && (old.endpoint.address.isUnspecified || place.endpoint.address.isUnspecified)
    }
    if !place.isStream, !overlapping.isEmpty {
      return try open(place.endpoint, beside: overlapping.values.map { $0.descriptor.raw })
    }
    guard place.isStream else { return Socket(try DatagramSocket.open(place.endpoint)) }
    try ListeningSocket.checkIsFree(place.endpoint)
    var list = try ListeningSocket.open(place.endpoint, .init(count: 1))
    guard let listener = list.takeFirst() else { preconditionFailure("one listener was opened") }
    return Socket(listener)
  }
}
