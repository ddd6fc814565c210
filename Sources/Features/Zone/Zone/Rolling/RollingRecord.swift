// The part of a rolling run that outlives the agent. It is on the disk before any step that it describes is taken.

internal import Drains
internal import Intents
package import Primitives

package struct RollingTarget: Codable, Equatable, Sendable {
  package enum Phase: String, Codable, Sendable {
    case waiting
    /// Its drain is asked for, until the cluster admits it.
    case admitting
    case draining
    /// The command runs, or the reboot is asked for.
    case acting
    case returning
    /// Its drain is ended, and it has to take clients.
    case undraining
    case done, skipped, failed

    package var isUnderWay: Bool { ![.waiting, .done, .skipped, .failed].contains(self) }
  }

  /// The progress of the command or the reboot. A resumed run repeats only an action that has not succeeded.
  package enum Action: String, Codable, Sendable { case notBegun, begun, succeeded }

  package let name: NodeName
  /// Nil for a core member. Another machine that joins under this name is no target.
  package let serial: Serial?
  package internal(set) var phase = Phase.waiting
  package internal(set) var action = Action.notBegun
  /// The machine's boot id before its reboot.
  package internal(set) var boot: String?
  /// It could hold these VIPs before its drain, and must be able to again.
  package internal(set) var vips: [String]?
  /// These checks of its paths failed before its drain too.
  package internal(set) var pathFaults: Checks?
  /// The cause of a skip or a failure.
  package internal(set) var cause: String?
  /// The agent that ran the command has ended before it.
  var isResultUnknown: Bool?
  /// It is to be skipped for this cause. If it is lost, its drain ends first.
  var skipCause: String?
  /// The run has drained it, and then found that it was lost before.
  var wasLostEarly: Bool?

  package init(name: NodeName, serial: Serial?) {
    self.name = name
    self.serial = serial
  }
}

package struct RollingRecord: Codable, Equatable, Sendable {
  package enum Wish: String, Codable, Sendable {
    case proceed
    /// Targets whose action has begun are seen through.
    case cancel
    /// Such targets stay drained.
    case abandon
  }

  /// The core member that carries the run out.
  package let node: NodeName
  package let reboots: Bool
  package let parallel: Int
  /// Bounds each phase of each target.
  package let timeout: TimeSpan
  /// The deadline of each drain; zero: none. Nil: `balancer.drain_timeout`, at which the run only moves UDP flows.
  package var deadline: TimeSpan?
  /// The connections that remain at the deadline are reset.
  package var forces: Bool?
  package internal(set) var targets: [RollingTarget]
  package internal(set) var wish = Wish.proceed

  /// A returning member's requirements are watched this long at most, because a rare script could keep it drained for days.
  package var longestSettling: TimeSpan { max(timeout, .seconds(30)) }

  /// A deadline takes the place of the timeout while a target drains, so the two need not fit each other.
  var longestDrain: TimeSpan? { deadline.flatMap { $0 == .zero ? nil : $0 + DrainOwner.timeToEmpty } }

  package init(node: NodeName, targets: [RollingTarget], reboots: Bool, parallel: Int, timeout: TimeSpan) {
    self.node = node
    self.targets = targets.filter { $0.name != node } + targets.filter { $0.name == node }
    self.reboots = reboots
    self.parallel = parallel
    self.timeout = timeout
  }
}
