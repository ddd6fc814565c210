// The part of a member's report that other members cannot observe themselves.

package import Control
package import Primitives

package struct NetworkSights: Codable, Equatable, Sendable {
  /// A report leaves further dead pools out.
  package static let maximumPoolCount = 16
  private static let maximumClaimCount: Int = 32

  /// Members that are heard on some interface only by unicast, although they send multicasts.
  package var unicastOnly: [NodeName]
  /// By VIP: the hardware address of a stranger that claims it. At most `maximumClaimCount` are told.
  package var claims: [String: String]
  /// The holder of a VIP names the pools in which it finds every server down.
  package var deadPools: [String]?
  package var listeners: [ListenerProbe]?
  /// Release 0.3.0 sends its probes at VIPs apart.
  private var vipListeners: [ListenerProbe]?
  package var serving: ServingState?
  /// See `ServedPorts`.
  package var servedPorts: [Endpoint]?
  /// See `ServicePorts`.
  package var servicePorts: [VIPPort]?
  /// Clients have been served at these ports since their probes began to fail.
  package var overruledPorts: [UInt16]?
  /// The member's firewall surely drops new connections to these. Nil if its rules are unknown.
  package var droppedPorts: [VIPPort]?
  /// Its rules let a typical client reach these.
  package var admittedPorts: [VIPPort]?
  /// Of both lists: the UDP ports at which it has received no datagrams lately. See `DatagramPorts`.
  package var idlePorts: [VIPPort]?
  /// A probe of these would prove nothing, because its firewall may drop only the probe, or no program listens.
  package var unprobedPorts: [UInt16]?
  /// The cause, if its clients' handshakes fail.
  package var failingClients: String?
  /// The cause, if too few clients fail for a proof, or all members drop them.
  package var doubtfulClients: String?
  /// Their handshakes fail here, so every member evaluates its rules for them.
  package var askedClients: [FailingClient]?
  /// Of all members' asked clients: its rules surely drop these, and may admit those. Nil if its rules are unknown.
  package var droppedClients: [FailingClient]?
  package var passedClients: [FailingClient]?
  /// See `OtherAddresses`.
  package var otherAddresses: [IPAddress]?
  /// The node has refused its file at the start, and runs on the last accepted one.
  package var isFallback: Bool?

  package init(unicastOnly: [NodeName] = [], claims: [String: String] = [:]) {
    self.unicastOnly = unicastOnly
    self.claims = claims
  }

  package mutating func add(_ probes: [ListenerProbe]) { listeners = probes.isEmpty ? nil : probes }

  package var probes: [ListenerProbe] {
    guard ProtocolLevel.floor < .numbered else { return listeners ?? [] }
    return (listeners ?? []) + (vipListeners ?? [])
  }

  package init(_ elector: ElectorStatus?, pools: [PoolStatus], usesMulticast: Bool) {
    let dead = pools.filter { !$0.servers.isEmpty && $0.servers.allSatisfy { $0.state == .down } }
    if !dead.isEmpty, elector?.vips.contains(where: { $0.role == .holder }) == true {
      deadPools = dead.prefix(Self.maximumPoolCount).map(\.name)
    }
    let members = usesMulticast ? elector?.members ?? [] : []
    unicastOnly = members.filter { $0.state != .dead && $0.paths.contains { $0.isMulticast == false } }.map(\.name)
    claims = [:]
    for vip in elector?.vips ?? [] where vip.rivals.isEmpty && claims.count < Self.maximumClaimCount {
      claims[vip.name] = vip.claimedBy
    }
  }
}
