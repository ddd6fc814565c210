// The changes about which the preflight asks every part.

package import Control
package import Primitives
package import Settings

package enum ProposedChange: Sendable {
  /// The risks that are the same on all members. `apply` asks only the member on which it was typed.
  case configuration(ConfigurationChange)
  /// The risks of a new configuration on this machine.
  case load(Reload)
  /// A member's drain. The parts must respond at once, because other drains wait meanwhile.
  case departure(NodeName)
  case removal(NodeName, afterDrain: Bool)
  /// VIPs that follow no service, in a move or a drain. A drain asks once for each successor.
  case move([VIPConfiguration], to: NodeName)
  /// An order that changes the servers of pools, or the pools of routes.
  case order(@Sendable (inout Forecast) -> Void)
  /// These VIPs get another holder, by a move or a drain. The parts may take seconds to ask the world outside.
  case rerouting([String], to: NodeName?)
}

package struct ConfigurationChange: Sendable {
  package let before: Configuration
  package let after: Configuration
  /// The cluster's new keys. Nil for a rotation, which checks them itself.
  package var keys: [[UInt8]]?
  /// The VIPs whose addresses are to be looked up in the network, with this member's interfaces.
  package var probedVIPs: [VIPConfiguration] = []
  /// Some member may already have these addresses.
  package var knownVIPs: [VIPConfiguration]

  package init(from before: Configuration, to after: Configuration) {
    (self.before, self.after, knownVIPs) = (before, after, before.vips)
  }
}

extension [any AgentPart] {
  package func risks(of change: ProposedChange) async -> [Risk] {
    var all: [Risk] = []
    for part in self { all += await part.risks(of: change) }
    return all
  }
}
