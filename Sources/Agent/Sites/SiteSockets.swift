// The sockets of the name server and of the link. The agent opens them, since port 53 needs its powers.

internal import Control
internal import Kernel
internal import Primitives

final class SiteSockets: Sendable {
  private final class Socket: Sendable {
    let descriptor: FileDescriptor
    init(_ descriptor: consuming FileDescriptor) { self.descriptor = descriptor }
  }

  private struct Place: Hashable {
    var endpoint: Endpoint
    var isStream = false
  }

  private let sockets: [Place: Socket]
  /// For each of the name server's addresses, a UDP socket and then a TCP listener.
  let ofNameServer: [Int32]
  /// On the site's address.
  let link: Int32
  /// On this member's own address, for the other members of its cluster.
  let member: Int32?

  /// Keeps those of `before` that are still needed.
  init(_ plan: SitePlan, before: SiteSockets?) throws(SystemError) {
    var sockets: [Place: Socket] = [:]
    func open(_ endpoint: Endpoint, isStream: Bool = false) throws(SystemError) -> Int32 {
      let place = Place(endpoint: endpoint, isStream: isStream)
      let socket = if let known = before?.sockets[place] { known } else { try Self.open(place) }
      sockets[place] = socket
      return socket.descriptor.raw
    }
    var raws: [Int32] = []
    for endpoint in plan.dns.endpoints { raws += [try open(endpoint), try open(endpoint, isStream: true)] }
    ofNameServer = raws
    link = try open(Endpoint(address: plan.dns.localAddresses[0], port: plan.dns.linkPort))
    member =
      if let own = plan.members[plan.node] { try open(Endpoint(address: own, port: plan.dns.linkPort)) } else { nil }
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
