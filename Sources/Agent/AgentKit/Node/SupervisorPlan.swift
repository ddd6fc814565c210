// What the supervisor starts, and with what: settled before its thread runs.

package import Control
internal import Kernel
package import Primitives

/// Everything of the configuration that supervision needs.
package struct SupervisorPlan: Sendable {
  package var node: NodeName
  /// Nil for a lone balancer.
  package var elector: ElectorConfiguration?
  /// Nil where no listener is configured.
  package var balancer: BalancerConfiguration?
  /// See `Configuration.votedPools`.
  package var votedPools: [PoolConfiguration] = []
  /// The children run as this user.
  package var user: String
  /// All that checks and hooks get, `NAME=VALUE` each.
  package var programEnvironment: ProgramEnvironment = []
  /// What the balancer is given on a stop for what is in flight.
  package var drainOnStop: TimeSpan
  /// What the elector is given afterwards to give up the VIPs that nobody has taken.
  package var handoverOnStop = TimeSpan.seconds(3)
  /// Those of `dns.key`. All sites derive one ACME account from them.
  package var siteKeys: [[UInt8]] = []
  /// The other sites learn of a stop only when they ask, so the site's speaker stays for this long.
  package var farewellToSites = TimeSpan.zero
  /// With `cluster.adopt`: the VIPs whose requirements are looked at, although the elector may know none of them.
  package var judgedVIPs: [VIPConfiguration]?
  /// This node may not hold these, whatever they require.
  package var withheldVIPs: Set<String> = []
  /// The kernel gate lets their packets pass, also while it is shut.
  package var ungatedVIPs: Set<String> = []
  /// A warning for each unsafe default that a listener has kept over an upgrade.
  package var earlierDefaults: [String] = []

  package init(
    node: NodeName, elector: ElectorConfiguration?, balancer: BalancerConfiguration?, user: String,
    drainOnStop: TimeSpan
  ) {
    self.node = node
    self.elector = elector
    self.balancer = balancer
    self.user = user
    self.drainOnStop = drainOnStop
  }

  /// Addresses of a VIP, without their prefix length.
  package func addresses(of vip: String) -> [IPAddress] {
    elector?.vips.first { $0.name == vip }?.addresses.map(\.address) ?? []
  }
}
