// While no member is eligible, the election leaves a VIP with its holder. But a holder without any session serves no client, so it
// must give way to a member that has one, and that perhaps lacks only a pool or the other address family.

package import Primitives

package struct YieldTracker: Sendable {
  /// An eligible member takes over well within this time, and the sessions of a restarted router return.
  private static let patience = TimeSpan.seconds(3)

  package private(set) var withholdsRoutes = false
  private var stuckSince: Instant?

  package init() {}

  /// `isOutdone`: this node has no session, and another voter has one. The routes stay withheld for as long as that lasts, or this
  /// node would take the VIP back as the last resort.
  package mutating func follow(isOutdone: Bool, holdsVIP: Bool, now: Instant) {
    stuckSince = isOutdone && holdsVIP ? stuckSince ?? now : nil
    withholdsRoutes = isOutdone && (withholdsRoutes || now - (stuckSince ?? now) >= Self.patience)
  }
}
