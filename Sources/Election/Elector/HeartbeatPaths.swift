// The ways of heartbeats as the shell has them: a socket per interface, and one per member that is reached over it.

import ClusterNode
import Control
import Cryptography
import Kernel
import Membership
import Primitives
import Synchronization
import Wire

/// One of the interfaces over which heartbeats travel.
final class HeartbeatPath: Sendable {
  let interface: String
  let socket: HeartbeatSocket
  /// The routes choose the interface, so the socket is never tied to one.
  let isRouted: Bool
  /// The kernel reports a missing source address with the same errors as a missing route.
  let lacksAddress = Atomic<Bool>(false)
  /// The index that the socket is tied to; 0 before it is.
  private let index = Atomic<UInt32>(0)

  init(interface: String, group: Endpoint, routedAt own: IPAddress?) throws(SystemError) {
    let socket =
      if let own { try HeartbeatSocket(group: group, routedAt: own) } else { try HeartbeatSocket(group: group) }
    (self.interface, isRouted) = (interface, own != nil)
    self.socket = socket
  }

  /// See `HeartbeatSocket.join`.
  func join(_ link: NetworkLink, source: IPAddress, joins: Bool) throws(SystemError) {
    if isRouted { return }
    index.store(link.index, ordering: .relaxed)
    try socket.join(interface: link.index, source: source, joins: joins)
  }

  /// For datagrams of other sockets that are to go the same way.
  var interfaceIndex: UInt32 { index.load(ordering: .relaxed) }
}

/// Where a member is reached over one path, and the socket that nobody else's datagrams wait in.
final class PeerWay: Sendable {
  let endpoint: Endpoint
  private let address: SocketAddress
  /// Nil if the system refused it: the path's socket stands in.
  private let speaker: HeartbeatSpeaker?

  init(_ endpoint: Endpoint, group: Endpoint) {
    self.endpoint = endpoint
    address = SocketAddress(endpoint)
    speaker = try? HeartbeatSpeaker(group: group)
  }

  /// 0, or the errno of the refusal.
  func send(_ bytes: UnsafeRawBufferPointer, from own: SocketAddress, over path: HeartbeatPath) -> Int32 {
    let code =
      speaker?.send(bytes, to: address, from: own, interface: path.interfaceIndex)
      ?? path.socket.send(bytes, to: address, from: own)
    // A member's route ends with that member. This is a loss on the way, and must not shut the survivor's gate.
    return path.isRouted && HeartbeatSocket.lacksRoute(code) && !path.lacksAddress.load(ordering: .relaxed) ? 0 : code
  }
}

/// Ways by slot and path: the heartbeat thread looks them up without allocating.
struct PeerWays: Sendable {
  private var members: [PeerWay?]
  private var own: [SocketAddress]

  /// Allocates and opens sockets; for starts and reloads. What stays as it was in `before` keeps its socket.
  init(of node: borrowing ClusterNode<HeartbeatAuthenticator>, plan: ElectorPlan, before: PeerWays? = nil) {
    let configuration = plan.configuration
    own = plan.addresses.map { SocketAddress(Endpoint(address: $0, port: 0)) }
    members = Array(repeating: nil, count: MemberIndex.limit * Arrival.pathLimit)
    for member in configuration.members where member.name != configuration.node {
      guard let slot = node.memberIndex(member.name)?.value else { continue }
      for (path, address) in member.addresses.prefix(Arrival.pathLimit).enumerated() {
        let place = slot * Arrival.pathLimit + path
        let endpoint = Endpoint(address: address, port: configuration.group.port)
        let known = before?.members[place]
        let isKnown = known?.endpoint == endpoint
        members[place] = isKnown ? known : PeerWay(endpoint, group: configuration.group(ofPath: path))
      }
    }
  }

  func member(_ slot: Int, path: Int) -> PeerWay? { members[slot * Arrival.pathLimit + path] }
  func own(path: Int) -> SocketAddress? { path < own.count ? own[path] : nil }
}
