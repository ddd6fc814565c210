// One part's findings about this node for one VIP. The part compares no members; the module Fitness does that, in the elector.

package import Primitives

package struct CheckFacts: Equatable, Sendable {
  package enum Source: CaseIterable, Sendable {
    case clock, paths, uplink, serving, certificates, steering, bgp, direct, clients, listeners
    /// These report only obstacles.
    case tlsFiles, route, cloud, flows, start

    /// The name under which `afloat vips` shows an obstacle.
    package var requirement: String { [.tlsFiles: "certificates", .route: "bgp", .flows: "direct"][self] ?? "\(self)" }
  }

  /// The cause of each bad check. A fault overrules a pass.
  package var faults: [Checks: String] = [:]
  package var good: Checks = []
  /// It makes this node ineligible, whereas a fault counts only beside a better member. A service's leader hands over instead.
  package var obstacle: String?
  /// The obstacle keeps the VIP away even if no other member can take it.
  package var isStrict: Bool = false
  /// See `CheckResults`.
  package var advisory: Checks = []
  package var isLinkSilent: Bool = false

  package init() {}
  package init(obstacle: String) { self.obstacle = obstacle }

  /// One check, which is good without a fault.
  package init(_ check: Checks, fault: String?) { (good, faults[check]) = (check, fault) }
}

extension CheckResults {
  /// A fault overrules a pass, whichever part has reported it.
  package mutating func add(_ facts: CheckFacts) {
    bad.formUnion(Checks(facts.faults.keys))
    good = good.union(facts.good).subtracting(bad)
    advisory.formUnion(facts.advisory)
    isLinkSilent = isLinkSilent || facts.isLinkSilent
  }
}
