// A member's checks fail while it is cut off. It must not get its share back before they pass again.

package import Primitives

package struct ReturnGuard {
  /// A check that began during the outage may fail after it.
  private static let checkLag = TimeSpan.seconds(3)

  private var absentAt: Instant?
  private var liveElsewhere: Set<String> = []
  private var awaited: Set<String> = []

  package init() {}

  /// Returns whether to wait for a pool. `live` has the other members' live pools, and is nil while none of them reports.
  package mutating func follow(dead: Set<String>, live: Set<String>?, isAbsent: Bool, now: Instant) -> Bool {
    liveElsewhere = live ?? liveElsewhere
    if isAbsent { absentAt = now }
    if let absentAt, now - absentAt <= Self.checkLag { awaited = dead }
    awaited = awaited.intersection(dead).intersection(liveElsewhere)
    return !awaited.isEmpty
  }
}
