// Faults of the network that the cluster survives, so that nothing else would show them before the next failure.

package import Primitives

package struct NetworkFaults: Equatable, Sendable {
  /// Another member holds a VIP, and finds every server of this pool down.
  package struct DeadPool: Hashable, Sendable {
    package let name: String
    package let holder: NodeName

    package init(name: String, holder: NodeName) {
      self.name = name
      self.holder = holder
    }
  }

  package struct BrokenLink: Equatable, Sendable {
    package let message: String
    package let nodes: [NodeName]

    package init(_ message: String, nodes: [NodeName] = []) {
      self.message = message
      self.nodes = nodes
    }
  }

  package var deadPools: Set<DeadPool> = []
  /// By voter: see `ServingState.livePools`.
  package var livePools: [NodeName: [String]] = [:]
  /// Links between living members that work in one direction or in none. They make the verdict DEGRADED.
  package var links: [BrokenLink] = []
  /// By member that could not serve a VIP's clients: the reason.
  package var closedPorts: [NodeName: String] = [:]
  /// Of those members: no loss of clients proves the fault, so the verdict is at most DEGRADED.
  package var unproven: Set<NodeName> = []
  /// By member: the ports that its own rules or its peers' probes call blocked.
  package var blockedPorts: [NodeName: Set<UInt16>] = [:]
  /// By member: a hint that only warns, such as a failed probe.
  package var doubts: [NodeName: String] = [:]
  /// Members that run on their last accepted file.
  package var fallbacks: [NodeName] = []
  /// A warning about multicasts that do not arrive.
  package var multicast: String?
  /// By VIP: the hardware address of a stranger that claims it, as another member reports.
  package var claims: [String: String] = [:]

  package init() {}
}
