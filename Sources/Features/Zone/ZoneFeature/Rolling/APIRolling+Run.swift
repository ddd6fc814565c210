// A rolling run as operators see it. Values in, values out.

internal import APIModel
internal import Control
internal import Primitives
internal import Zone

extension APIRolling {
  /// A brief answer omits the nodes that wait or are simply done.
  init(_ head: StoredRolling, _ run: RollingRun, drained: Set<NodeName>, isBrief: Bool) {
    self.init(
      id: head.id, state: State(rawValue: run.state.rawValue) ?? .running, action: head.action, by: head.by,
      started: APITime(unixNanoseconds: head.startedUnixNanoseconds))
    total = run.record.targets.count
    done = run.record.targets.count { $0.phase == .done }
    skipped = run.record.targets.count { $0.phase == .skipped }
    for (target, note) in run.notes where !isBrief || target.phase.isUnderWay || note != nil {
      nodes.append(
        Node(name: target.name.text, phase: target.phase.rawValue, note: note, drained: drained.contains(target.name)))
    }
  }
}

extension RollingTarget {
  /// A watcher's line for the phase that it has entered.
  func news(reboots: Bool) -> String? {
    switch phase {
    case .waiting, .admitting: nil
    case .draining: "draining"
    case .acting: reboots ? "drained, rebooting" : "drained, running the command"
    case .returning: "waiting for the node to become healthy"
    case .undraining: "healthy"
    case .done, .skipped, .failed: phase.rawValue + (cause.map { ": \($0)" } ?? "")
    }
  }
}
