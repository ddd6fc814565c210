// The outcome of a planned stop of a service's units. The move, the drain or the agent's stop fails if a unit was killed.

internal import APIModel
internal import Control
internal import Kernel
internal import Primitives
internal import Services

struct PlannedStop {
  private static let pollInterval: Duration = .milliseconds(10)

  /// From a patient `demote` until the units have stopped. After the end of the lease, another `demote` completes the stop.
  private var isUnderWay: Bool = false
  private var killed: [String] = []
  private var isOfDrain: Bool = false

  mutating func note(_ hook: Hook, _ context: HookContext, _ result: HookResult, isDraining: Bool) {
    if case .promote = hook { self = PlannedStop() }
    guard hook == .demote, context.isPatient || isUnderWay else { return }
    killed += result.killed.filter { !killed.contains($0) }
    (isUnderWay, isOfDrain) = (result.outcome != .done, isDraining)
  }

  mutating func show(in view: inout ServiceView, of node: ServiceNode) {
    if node.copy.running == .demote, node.copy.isStopPatient { view.isStoppingUnits = true }
    if !node.isDraining { isOfDrain = false }
    guard !killed.isEmpty else { return }
    view.stopError = "\(killed.joined(separator: ", ")) did not stop in time on \(node.me), and was killed"
    if isOfDrain { view.drainError = view.stopError }
  }

  /// Returns when the lane has handed its lease on, or lost it.
  static func wait(for lane: ServiceLane) async {
    let deadline: Instant = Clock.monotonic + ServiceConfiguration.longestStop
    while lane.isHandingOver, !lane.view.isPaused, Clock.monotonic < deadline {
      try? await Task.sleep(for: pollInterval)
    }
  }
}
