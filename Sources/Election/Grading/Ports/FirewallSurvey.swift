// The verdicts of this host's firewall rules on the VIPs' clients, and on the probes between the members.

internal import Control
package import Findings
package import Primitives

package struct FirewallSurvey: Sendable {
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

  package struct Question: Equatable, Sendable {
    package var targets: [Target] = []
    /// The probes use this interface, between `own` and `peers`.
    package var interface: String = ""
    package var own: [IPAddress] = []
    package var peers: [NodeName: IPAddress] = [:]
    package var clients: Set<FailingClient> = []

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

  package init(_ question: Question) { self.question = question }

  package func surelyAdmits(_ ports: [VIPPort]) -> Bool {
    admitted.isSuperset(of: ports) && unknown.isDisjoint(with: ports)
  }
}
