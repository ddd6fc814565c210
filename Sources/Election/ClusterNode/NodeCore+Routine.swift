// Marks the heartbeats that only repeat earlier ones, so that a peer may read them at its own next heartbeat. The mark is a hint
// for the peer's shell: no decision of a node depends on it.

internal import Membership
internal import Primitives

struct Routine: Sendable {
  /// The heartbeat that was begun last is a routine one.
  fileprivate(set) var isInForce: Bool = false
  /// Heartbeats stay urgent for a detection time after any news, because the first ones may be lost.
  fileprivate var resumesAt: Instant = Instant(nanoseconds: .min)
  /// A hash of the fields that may change without `hasNews`, and that a peer acts on.
  fileprivate var told: UInt64 = 0
}

extension NodeCore {
  /// Call before `beginTelling`. `isOutOfTurn`: something other than the timer has asked for this heartbeat.
  mutating func noteRoutine(isOutOfTurn: Bool, now: Instant) {
    var told: UInt64 = StableHash.combine(configuration.digest, intentsDigest)
    var isSteady: Bool = !isOutOfTurn && !hasOwnNews(now: now) && !usesLeases
    for slot in 0..<memberCount where isSteady && slot != selfIndex.value && members[MemberIndex(slot)].isConfigured {
      let member: MemberIndex = MemberIndex(slot)
      isSteady =
        members.isHeardBothWays(member, now: now) && !members.isSuspect(member, now: now) && !members[member].starting
        && members.reportCount(of: member, now: now) == 1
      told = StableHash.combine(told, UInt64(members.multicastPaths(from: member, now: now)))
    }
    if exchange(&routine.told, with: told) != told || !isSteady { routine.resumesAt = now + detectionTime }
    routine.isInForce = now >= routine.resumesAt
  }

  private func hasOwnNews(now: Instant) -> Bool {
    hasNews || hasNotices || !lastLines.isEmpty || listening || leaving || doubt != nil || now < stall.flaggedUntil
  }

  /// A promise runs from the reading of its request, and a grant counts from its reading. Late reading would thus delay a
  /// failover, and shorten a lease's margin.
  var usesLeases: Bool { !services.isEmpty || (0..<vipCount).contains { vips[$0].needsLease } }
}
