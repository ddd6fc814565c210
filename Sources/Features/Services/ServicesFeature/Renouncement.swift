// The times until which this node does not take a service over, because this node or the leader removes that service.

internal import APIModel
internal import Primitives

struct Renouncement {
  private var end: Instant = Instant(nanoseconds: .min)
  private var endOfOwnRemoval: Instant = Instant(nanoseconds: .min)

  /// It never ends early, because the leader may have relied on it.
  mutating func extend(until time: Instant, isRemoving: Bool) {
    end = max(end, time)
    if isRemoving { endOfOwnRemoval = max(endOfOwnRemoval, time) }
  }

  func holds(at now: Instant) -> Bool { now < end }

  func show(in view: inout ServiceView, at now: Instant) {
    guard holds(at: now) else { return }
    view.isRenounced = true
    if now < endOfOwnRemoval { return view.isRemoving = true }
    guard let leader: NodeName = view.leader, view.phase == .following else { return }
    view.reason =
      "it does not take over, because \(leader) may still run the service after removing it "
      + "(give all members the same configuration, or stop the service and the agent on \(leader))"
  }
}
