// Decides how long UDP pins wait for a voter that is their server. Meanwhile the kernel sends the datagrams to other servers.

package import Primitives

package struct VoterAbsences: Sendable {
  private static let restartTime = TimeSpan.seconds(5)
  /// Default checks give other servers about as long.
  private static let silenceTime = TimeSpan.seconds(3)

  private var deadlines: [NodeName: Instant] = [:]

  package init() {}

  /// Returns the voters that were reachable a moment ago.
  package mutating func advance(_ paths: ServerPaths, now: Instant) -> Set<NodeName> {
    deadlines = deadlines.filter { now < $0.value }
    for voter in paths.voters.values where !paths.unreachable.contains(voter) {
      let deadline = now + (paths.leaving.contains(voter) ? Self.restartTime : Self.silenceTime)
      deadlines[voter] = max(deadlines[voter] ?? deadline, deadline)
    }
    return Set(deadlines.keys)
  }
}
