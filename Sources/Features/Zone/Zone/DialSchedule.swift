// A server's times towards one core member: when it dials, reports, and gives a connection up.

package import Primitives

package struct DialSchedule: Sendable {
  package enum Action: Sendable { case dial, report, giveUp }
  private enum Phase { case waiting, greeting, open }

  private var phase = Phase.waiting
  private var deadline: Instant
  private var nextReport = Instant.distantFuture
  private var random: SeededRandom

  /// `atOnce`: the server has just joined, and an operator waits for it.
  package init(now: Instant, seed: UInt64, atOnce: Bool) {
    random = SeededRandom(seed: seed)
    deadline = now
    if !atOnce { closed(now: now) }
  }

  package var isOpen: Bool { phase == .open }
  package var due: Instant { min(deadline, nextReport) }

  /// The caller answers `giveUp` with `closed`.
  package mutating func action(now: Instant) -> Action? {
    if now >= deadline {
      guard phase == .waiting else { return .giveUp }
      phase = .greeting
      deadline = now + ZoneTiming.greeting
      return .dial
    }
    guard now >= nextReport else { return nil }
    planReport(now)
    return .report
  }

  /// The core member has admitted the server, or has said anything since.
  package mutating func heard(now: Instant) {
    if phase != .open { planReport(now) }
    phase = .open
    deadline = now + ZoneTiming.connectionSilence
  }

  package mutating func closed(now: Instant) {
    phase = .waiting
    nextReport = .distantFuture
    deadline = now + .nanoseconds(Int64(random.next() % UInt64(ZoneTiming.dialSpread.nanoseconds)))
  }

  /// Reports fall on whole seconds of the machine's own clock, so one wake-up serves all core members.
  private mutating func planReport(_ now: Instant) {
    nextReport = now + ZoneTiming.report - .nanoseconds(now.nanoseconds % ZoneTiming.report.nanoseconds)
  }
}
