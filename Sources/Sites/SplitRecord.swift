// Whether resolvers reached this site while another was silent. After a split, that tells a site which was cut off from the
// one which served.

internal import Primitives

struct SplitRecord: Sendable {
  private(set) var isReached = false
  private(set) var silent: Set<SiteID> = []
  private var firstLookup: Instant?
  /// Set while no split is under way, until the record has served.
  private var healedAt: Instant?

  mutating func noteLookup(_ now: Instant) { if !silent.isEmpty, firstLookup == nil { firstLookup = now } }

  mutating func adopt(isReached: Bool, silent: Set<SiteID>, now: Instant) {
    self = SplitRecord(isReached: isReached, silent: silent, healedAt: silent.isEmpty ? now : nil)
  }

  /// True where the marks of the latest split are void: a new one has begun, or the last has long been settled.
  mutating func update(silent next: Set<SiteID>, deadAfter: TimeSpan, now: Instant) -> Bool {
    defer { silent = next }
    if !next.isSubset(of: silent) || healedAt.map({ now - $0 > deadAfter * 2 }) == true {
      (isReached, firstLookup, healedAt) = (false, nil, nil)
      return true
    }
    if next.isEmpty {
      if !silent.isEmpty { healedAt = now }
    } else if let firstLookup, now - firstLookup > deadAfter / 2 {
      // Resolvers may be back a moment before the link is, so the newest lookups prove nothing.
      isReached = true
    }
    return false
  }
}
