// The conditions that a sound change causes for as long as some members lack it. A trial judges them once all members have it.

package import APIModel
internal import Control
internal import Primitives
package import Settings

package struct DeferredChecks: Sendable {
  /// A VIP that is new, or that is reached in a new way, needs the other members for its election and its handovers.
  private let vips: Set<Condition.Subject>
  /// The standbys lack a port for as long as only the holder still has it.
  private let closesPorts: Bool
  /// A name that only one site may serve is new. It needs the other sites, which a trial cannot change.
  private let awaitsOtherSites: Bool

  package init(from before: Configuration, to next: Configuration) {
    let changed: [VIPConfiguration] = next.vips.filter { new in
      !before.vips.contains { $0.name == new.name && new.isReached(like: $0) && $0.reach == new.reach }
    }
    vips = Set(changed.map { .vip($0.name) })
    closesPorts = !Set(before.listeners.flatMap(\.bind).map(\.port)).isSubset(
      of: next.listeners.flatMap(\.bind).map(\.port))
    awaitsOtherSites = !Self.exclusiveNames(of: next).isSubset(of: Self.exclusiveNames(of: before))
  }

  package func covers(_ condition: Condition) -> Bool {
    condition.code.row.needsAllMembers || vips.contains(condition.subject)
      || closesPorts && condition.code == .vipNoStandby
  }

  /// The way past a trial that has failed by these conditions, if even a sound change may cause them.
  func advice(after failures: [Condition]) -> String? {
    guard awaitsOtherSites, failures.contains(where: { $0.code == .nameOutage }) else { return nil }
    return "with `failover: manual` or `when_split: majority`, no site serves a name until the sites have agreed on it "
      + "(if this outage is expected, skip the trial with --watch 0, and change the other sites at once)"
  }

  private static func exclusiveNames(of file: Configuration) -> Set<String> {
    guard let dns: DNSConfiguration = file.dns else { return [] }
    return Set(dns.names.filter(dns.isExclusive).map(\.fullName))
  }
}
