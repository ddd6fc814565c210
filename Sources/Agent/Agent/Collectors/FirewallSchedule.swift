// Decides when the firewall's rules are read again.

internal import Kernel
internal import Primitives

struct FirewallSchedule: Sendable {
  /// A manager such as ufw loads its rules in many steps.
  private static let stableTime: TimeSpan = .seconds(2)
  /// Rules are read after this time if they have no version, or never stop changing.
  private static let longestDelay: TimeSpan = .seconds(20)
  /// A single change is read within this time, so it does not interrupt a verdict.
  private static let longestLag: TimeSpan = .seconds(5)
  /// Reading a large set of rules takes one part in so many of a core.
  private static let workShare: Int64 = 20

  private var read: FirewallVersion?
  private var seen: FirewallVersion?
  private var changedAt: Instant = Instant(nanoseconds: 0)
  private var currentAt: Instant = Instant(nanoseconds: 0)
  private var pauseEnd: Instant = Instant(nanoseconds: 0)

  mutating func isDue(_ version: FirewallVersion, now: Instant) -> Bool {
    if exchange(&seen, with: version) != version { changedAt = now }
    if version == read, version.generation != 0, !version.hasLegacyTables { currentAt = now }
    let isStable: Bool = version != read && now - changedAt >= Self.stableTime
    return read == nil || now >= pauseEnd && (isStable || now - currentAt >= Self.longestDelay)
  }

  func isOutdated(now: Instant) -> Bool { seen != read && now - currentAt > Self.longestLag }

  /// The last read may be outdated, or may have seen a half-loaded set of rules.
  mutating func hurry(now: Instant) { currentAt = now - Self.longestDelay }

  /// The holder waits only a few seconds for the verdict of a member that has turned deaf. A busy machine makes long pauses.
  mutating func endPause(now: Instant) { pauseEnd = now }

  mutating func noteRead(_ version: FirewallVersion, began: Instant, now: Instant) {
    (read, currentAt, pauseEnd) = (version, now, began + (now - began) * Self.workShare)
  }
}
