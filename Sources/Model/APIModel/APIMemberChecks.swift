// One member's checks for one VIP.

package struct APIMemberChecks: Codable, Equatable, Sendable {
  package var node: String
  /// A check that is in neither list is unknown, or does not apply.
  package var good: [String]
  package var bad: [String]

  package init(node: String, good: [String], bad: [String]) { (self.node, self.good, self.bad) = (node, good, bad) }
}
