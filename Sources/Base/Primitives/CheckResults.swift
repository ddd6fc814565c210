// The agent's results of its own node's checks for one VIP.

package struct CheckResults: Hashable, Codable, Sendable {
  package var bad: Checks
  package var good: Checks
  /// These checks are reported, but decide nothing.
  package var advisory: Checks = Checks()
  /// No frame arrives on the VIP's interface, although a gateway has responded there before.
  package var isLinkSilent: Bool = false

  package init(bad: Checks = Checks(), good: Checks = Checks()) { (self.bad, self.good) = (bad, good) }

  /// The results of path checks expire unless the agent repeats them.
  package var needsRefresh: Bool { isLinkSilent || !bad.union(good).isDisjoint(with: .paths) }
}
