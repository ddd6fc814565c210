// Tells the voters that announced their stop from those that vanished.

package import Primitives

package struct PlannedStops: Sendable {
  /// UDP flows wait this long for a voter that may be restarting.
  private static let restartTime = TimeSpan.seconds(5)

  private var leavingAt: [NodeName: Instant] = [:]

  package init() {}

  /// Returns the voters that were reachable and leaving a moment ago.
  package mutating func advance(_ paths: ServerPaths, now: Instant) -> Set<NodeName> {
    leavingAt = leavingAt.filter { now - $0.value < Self.restartTime }
    for voter in paths.leaving.subtracting(paths.unreachable) { leavingAt[voter] = now }
    return Set(leavingAt.keys)
  }
}
