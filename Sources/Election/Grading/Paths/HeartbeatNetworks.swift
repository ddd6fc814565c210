// With several heartbeat networks, the heartbeats show a dead link sooner than the probes do.

package import Primitives

package struct HeartbeatNetworks: Sendable {
  private let heard: [NodeName: [Bool?]]

  /// `heard` tells for each other member and network whether its heartbeats arrive there. Nil means unknown.
  package init(_ heard: [NodeName: [Bool?]]) { self.heard = heard.filter { $0.value.contains(true) } }

  /// Heartbeats of several members arrive, but none on this network. With one other member, either end may be at fault.
  package func isSilent(_ network: Int) -> Bool { heard.count > 1 && !works(network) }

  package func works(_ network: Int) -> Bool { heard.values.contains { $0.dropFirst(network).first == true } }
}
