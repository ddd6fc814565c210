// The verdicts of this host's firewall rules on the VIPs' clients, and on the probes between the members.

package import Control
package import Findings
package import Primitives

package struct FirewallSurvey: Equatable, Sendable {
  package struct Target: Equatable, Sendable {
    package let port: VIPPort
    /// Clients arrive on one of these, at `destination`.
    package let interfaces: [String]
    package var destination: IPAddress
    /// The protocol of a service's port is not known yet, so only a drop of both counts.
    package var mayBeUDP: Bool = false

    package init(_ port: VIPPort, on interfaces: [String]) {
      (self.port, self.interfaces, destination) = (port, interfaces, port.address)
    }
  }

  /// A member that hears nobody asks whether its own rules drop all input.
  package struct Isolation: Equatable, Sendable {
    package struct Entrance: Equatable, Sendable {
      package let vip: String
      package let interface: String
      package let address: IPAddress
    }

    /// The heartbeats of `senders` would arrive on this interface, at one of `destinations`.
    package let interface: String
    package let senders: [IPAddress]
    package let destinations: [Endpoint]
    package let entrances: [Entrance]

    /// Nil without another member.
    package init?(_ cluster: ElectorConfiguration) {
      let peers: [MemberConfiguration] = cluster.members.filter { $0.name != cluster.node }
      guard !peers.isEmpty, let first: String = cluster.interfaces.first,
        let own: IPAddress = cluster.members.first(where: { $0.name == cluster.node })?.address
      else { return nil }
      (interface, senders) = (first, peers.map(\.address))
      destinations =
        [Endpoint(address: own, port: cluster.group.port)] + (cluster.transport == .multicast ? [cluster.group] : [])
      // Such a firewall ends a member's BGP sessions by itself.
      entrances = cluster.vips.filter { $0.announcement != .bgp }.compactMap { vip in
        vip.addresses.first.map { Entrance(vip: vip.name, interface: vip.interface, address: $0.address) }
      }
    }
  }

  package struct Question: Equatable, Sendable {
    package var targets: [Target] = []
    /// The probes use this interface, between `own` and `peers`.
    package var interface: String = ""
    package var own: [IPAddress] = []
    package var peers: [NodeName: IPAddress] = [:]
    package var clients: Set<FailingClient> = []
    package var isolation: Isolation?

    package init() {}
  }

  package let question: Question
  /// The value is true if open connections are dropped too.
  package var drops: [VIPPort: Bool] = [:]
  /// The text of a rule for each of `drops`.
  package var droppingRules: [VIPPort: String] = [:]
  package var droppedClients: Set<FailingClient> = []
  /// A typical client reaches these.
  package var admitted: Set<VIPPort> = []
  /// Of those: a rule that is not understood might still drop every client.
  package var unknown: Set<VIPPort> = []
  /// Typical clients pass at these, but the rules may drop a peer's probe, as a rate limit or a ban does.
  package var unsurePorts: Set<UInt16> = []
  /// By peer: the rules may drop this node's probe of these, or the reply.
  package var unaskablePorts: [NodeName: Set<UInt16>] = [:]
  /// The rules surely drop the heartbeats, and at these VIPs even the packets of open connections to an arbitrary port.
  package var closedVIPs: Set<String> = []

  package init(_ question: Question) { self.question = question }

  package func surelyAdmits(_ ports: [VIPPort]) -> Bool {
    admitted.isSuperset(of: ports) && unknown.isDisjoint(with: ports)
  }
}
