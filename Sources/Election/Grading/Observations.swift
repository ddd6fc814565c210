// The inputs of a member's checks. Collectors read them from the kernel and from the other processes, and judge nothing.

package import Control
package import Findings
package import Primitives

/// The cluster at one moment, as this member's children and its peers report it.
package struct CheckView: Sendable {
  package var now: Instant
  package var elector: ElectorStatus?
  package var balancer: BalancerStatus?
  package var links: [LinkStatus] = []
  /// This node has handed these over, and still has their addresses.
  package var keptVIPs: Set<String> = []
  /// The fresh reports, this member's own among them.
  package var sights: [NodeName: NetworkSights] = [:]
  package var otherAddresses: [NodeName: [IPAddress]] = [:]
  /// The peers' probes call these ports of the services that this member leads blocked.
  package var closedServicePorts: Set<UInt16> = []
  /// `mayPass`: a deployment may be replacing them.
  package var missingFiles: [(cause: String, mayPass: Bool)] = []

  package init(now: Instant) { self.now = now }

  var heldVIPs: Set<String> { Set((elector?.vips ?? []).filter { $0.role == .holder }.map(\.name)) }

  package func isAlone(_ node: NodeName) -> Bool {
    elector?.members.allSatisfy { $0.name == node || $0.state == .dead } == true
  }

  /// With slow heartbeats, this begins seconds before `isAlone`.
  func missesAll(_ plan: CheckPlan) -> Bool {
    plan.cluster.members.count > 1
      && elector?.members.allSatisfy { $0.name == plan.node || $0.state == .dead || $0.state == .suspect } == true
  }
}

/// The last results of the slow collectors.
package struct HostObservations: Equatable, Sendable {
  package var survey: FirewallSurvey?
  package var knowsAllRules: Bool = false
  /// The rules have changed since the survey, and have not been read again yet.
  package var isSurveyOutdated: Bool = false
  /// The TCP ports on which programs listen at the plain VIPs.
  package var listening: Set<UInt16> = []
  package var binds: BindGrader.Binds = [:]
  package var openServicePorts: [VIPPort] = []
  var probes: [ListenerProbe] = []

  var currentSurvey: FirewallSurvey? { knowsAllRules && !isSurveyOutdated ? survey : nil }
}

/// An address and protocol at which a collector watches for clients behind the firewall.
package struct WatchedPlace: Hashable, Sendable {
  package let address: IPAddress
  package let isUDP: Bool

  package init(_ address: IPAddress, isUDP: Bool) { (self.address, self.isUDP) = (address, isUDP) }
}

package struct WatchedPort: Hashable, Sendable {
  let address: IPAddress
  let port: TransportPort

  package init(_ address: IPAddress, _ port: TransportPort) { (self.address, self.port) = (address, port) }
}

/// The packets since the last step.
package struct Arrivals: Sendable {
  /// The SYNs and datagrams that have passed the firewall.
  package var attempts: [(source: IPAddress, target: WatchedPort)] = []
  /// Clients' datagrams have arrived at these, in front of the firewall.
  package var datagrams: Set<VIPPort> = []

  package init() {}
}

/// Listing a host's sockets and networks can be slow, so the check `clients` asks only for what it needs.
package protocol ClientHost {
  /// `isUrgent`: the result must be at most a second old.
  mutating func listens(on port: UInt16, at address: IPAddress, isUrgent: Bool, now: Instant) -> Bool
  /// Nil for an address on another link of this host, such as a container's.
  mutating func isRouted(_ client: IPAddress, to vip: VIPConfiguration, now: Instant) -> Bool?
}
