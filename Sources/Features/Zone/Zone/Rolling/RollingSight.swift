// The cluster's present knowledge of one target of a rolling run.

package import Drains
package import Primitives

package struct RollingSight: Sendable {
  package enum Drain: Equatable, Sendable {
    case absent, ours
    case foreign(by: String)
  }

  package var hasLeft = false
  package var drain = Drain.absent
  /// Nil once it is drained.
  package var blocker: String?
  /// Connections keep it from being drained.
  package var hasClients: Bool = false
  /// The VIPs for which it is eligible.
  package var vips: [String] = []
  /// The checks of its paths that fail.
  package var pathFaults: Checks = []
  package var isPastDeadline: Bool = false
  /// The UDP flows that the members have moved off it.
  package var movedFlows: Int = 0
  /// A pool has lost all its other servers since the drain was admitted.
  package var isNeeded = false
  /// Its drain had to kill a service's unit.
  package var drainError: String?
  /// Nil for a core member.
  package var life: ServerLife?
  /// See `Roster.isInDoubt`.
  package var isInDoubt: Bool = false
  package var boot: String?
  package var health: DrainHealth = DrainHealth()
  /// Nil once it takes clients.
  package var idleCause: String?

  package init() {}

  /// A run skips such a server.
  package var isLost: Bool { !isInDoubt && life.map { $0.isSilent && $0.isLost || $0.isGone } == true }

  /// The loss of a server shows only after some seconds, so a run asks for a later sign of life.
  func hasRun(since moment: Instant) -> Bool { life?.hasRun(since: moment) ?? true }

  /// False while another machine may have its address.
  func ownsAddress(since moment: Instant, now: Instant) -> Bool {
    hasRun(since: moment) && life?.ownsAddress(now: now) != false
  }
}
