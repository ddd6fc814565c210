// The sockets of the name server and of the link. The agent opens them, since port 53 needs its powers.

internal import AgentKit
internal import Control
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

  /// Keeps those of `before` that are still needed.
  init(_ plan: SitePlan, before: SiteSockets?) throws(SystemError) {
    var sockets: [Place: Socket] = [:]
    func open(_ endpoint: Endpoint, isStream: Bool = false) throws(SystemError) -> Socket {
      let place = Place(endpoint: endpoint, isStream: isStream)
      let socket = if let known = before?.sockets[place] { known } else { try Self.open(place) }
      sockets[place] = socket
      return socket
    }
    var served: [Socket] = []
    for endpoint in plan.dns.endpoints { served += [try open(endpoint), try open(endpoint, isStream: true)] }
    ofNameServer = OfNameServer(served)
    link = try open(Endpoint(address: plan.dns.localAddresses[0], port: plan.dns.linkPort)).descriptor.raw
    member =
      if let own = plan.members[plan.node] {
        try open(Endpoint(address: own, port: plan.dns.linkPort)).descriptor.raw
      } else { nil }
    self.sockets = sockets
  }

  private static func open(_ place: Place) throws(SystemError) -> Socket {
    guard place.isStream else { return Socket(try DatagramSocket.open(place.endpoint)) }
    try ListeningSocket.checkIsFree(place.endpoint)
    var list = try ListeningSocket.open(place.endpoint, .init(count: 1))
    guard let listener = list.takeFirst() else { preconditionFailure("one listener was opened") }
    return Socket(listener)
  }
}
