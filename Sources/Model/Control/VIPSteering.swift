// Steering: the kernel passes a VIP's packets to other members, or to the servers of a direct listener.

package import Primitives

/// It follows from the key `serve` and from the listeners at the VIP.
package struct VIPSteering: Codable, Hashable, Sendable {
  /// The tunnel's frames have one bit for each member.
  package static let maximumMemberCount = 16
  /// The entries of `shared` in all VIPs. The kernel's map has room for those of two files, as during a reload.
  package static let maximumSharedCount = 32_768

  package var servesAll = false
  /// With `serve: all`: each address of the VIP with each port at which the balancer listens there.
  package var shared: [Endpoint] = []
  package var hasDirectListeners = false
  /// Some servers of those listeners are members.
  package var hasDirectMembers = false

  package init() {}
}

/// The elector's view of the tunnel.
package struct SteeringStatus: Codable, Equatable, Sendable {
  package struct VIP: Codable, Equatable, Sendable {
    /// With `serve: all`: the members to which this node passes new connections. Without any, they go to the holder.
    package var ready: [NodeName] = []
    /// The SYNs that this node has accepted. The count may begin above zero.
    package var acceptedCount: UInt64 = 0
    /// This node has a route for its BGP daemon, whether or not it holds the VIP.
    package var sharesRoute = false

    package init() {}
  }

  package var hasTunnel = false
  /// The voters that send heartbeats, but respond to no probe.
  package var unreachable: [NodeName] = []
  /// The voters to which the kernel passes packets now.
  package var reached: [NodeName]?
  /// By name.
  package var vips: [String: VIP] = [:]
  /// The keys are refusals, unclaimed, rejected and throttled.
  package var counters: [String: UInt64] = [:]

  package init() {}
}
