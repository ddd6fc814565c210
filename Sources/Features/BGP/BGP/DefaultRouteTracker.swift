// A session may stay up while its host loses the way back to the clients: a leaf loses its spines, or the daemon fails to install
// the route. Some hosts need no default route, so only the loss of one counts.

package import Primitives

package struct DefaultRouteTracker: Sendable {
  /// A daemon may remove a route before it adds the next best.
  private static let patience = TimeSpan.milliseconds(1_500)

  private var present: Set<IPAddress.Family> = []
  package private(set) var lost: Set<IPAddress.Family> = []
  private var missingSince: [IPAddress.Family: Instant] = [:]

  package init() {}

  package mutating func take(_ families: Set<IPAddress.Family>, now: Instant) {
    for family in present { missingSince[family] = now }
    for family in families { missingSince[family] = nil }
    (present, lost) = (families, Set(missingSince.filter { now - $0.value >= Self.patience }.keys))
  }
}
