// Decides when the firewall's rules are read again.

package import Primitives

package struct FirewallSchedule<Version: Equatable & Sendable>: Sendable {
  /// A manager such as ufw loads its rules in many steps.
  private static var stableTime: TimeSpan { .seconds(2) }
  /// Rules are read after this time if they have no version, or never stop changing.
  private static var longestDelay: TimeSpan { .seconds(20) }
  /// A single change is read within this time, so it does not interrupt a verdict.
  private static var longestLag: TimeSpan { .seconds(5) }
  /// Reading a large set of rules takes one part in so many of a core.
  private static var workShare: Int64 { 20 }

  private var read: Version?
  private var seen: Version?
  private var changedAt: Instant = Instant(nanoseconds: 0)
  private var currentAt: Instant = Instant(nanoseconds: 0)
  private var pauseEnd: Instant = Instant(nanoseconds: 0)
  private var wasAlone: Bool = false

  package init() {}

  /// `isExact`: every change of the rules changes the version.
  package mutating func isDue(_ version: Version, isExact: Bool, now: Instant) -> Bool {
    if exchange(&seen, with: version) != version { changedAt = now }
    if version == read, isExact { currentAt = now }
    let isStable: Bool = version != read && now - changedAt >= Self.stableTime
    return read == nil || now >= pauseEnd && (isStable || now - currentAt >= Self.longestDelay)
  }

  func isOutdated(now: Instant) -> Bool { seen != read && now - currentAt > Self.longestLag }

  /// The last read may be outdated, or may have seen a half-loaded set of rules.
  mutating func hurry(now: Instant) { currentAt = now - Self.longestDelay }

  /// A change of the rules may be the reason why heartbeats have stopped or resumed. The others wait for the verdict of a member
  /// that has turned deaf, so it skips the pause, which is long on a busy machine.
  package mutating func note(isAlone: Bool, now: Instant) {
    guard exchange(&wasAlone, with: isAlone) != isAlone else { return }
    hurry(now: now)
    if isAlone { pauseEnd = now }
  }

  package mutating func noteRead(_ version: Version, began: Instant, now: Instant) {
    (read, currentAt, pauseEnd) = (version, now, began + (now - began) * Self.workShare)
  }
}
