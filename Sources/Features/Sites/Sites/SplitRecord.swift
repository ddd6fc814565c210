// Whether resolvers reached this site while another was missing. After a split, that tells a site which was cut off from the
// one which served.

internal import Primitives

struct SplitRecord: Sendable {
  private(set) var isReached = false
  private(set) var missing: Set<SiteID> = []
  private var firstLookup: Instant?
  /// Set while no split is under way, until the record has served.
  private var healedAt: Instant?

  mutating func noteLookup(_ now: Instant) { if !missing.isEmpty, firstLookup == nil { firstLookup = now } }

  mutating func adopt(isReached: Bool, missing: Set<SiteID>, now: Instant) {
    self = SplitRecord(isReached: isReached, missing: missing, healedAt: missing.isEmpty ? now : nil)
  }

  /// True where the marks of the latest split are void: a new one has begun, or the last has long been settled.
  mutating func update(missing next: Set<SiteID>, terms: SiteTerms, now: Instant) -> Bool {
    defer { missing = next }
    if !next.isSubset(of: missing) || healedAt.map({ now - $0 > terms.deadAfter * 2 }) == true {
      (isReached, firstLookup, healedAt) = (false, nil, nil)
      return true
    }
    if next.isEmpty {
      if !missing.isEmpty { healedAt = now }
    } else if let firstLookup, now - firstLookup > terms.suspectAfter {
      // Resolvers may be back a moment before the link is, so the newest lookups prove nothing.
      isReached = true
    }
    return false
  }
}
