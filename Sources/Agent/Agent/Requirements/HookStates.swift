// The states of this node for hooks with `events: states`. They follow keepalived's: a node is a standby before it holds a VIP.

package struct HookStates: Sendable {
  /// This node's situation for one VIP.
  package struct Facts: Sendable {
    package var isHeld: Bool
    /// A strict requirement fails. Nil until the requirements have results.
    package var isFaulty: Bool?
    package var isStopping: Bool

    package init(isHeld: Bool, isFaulty: Bool?, isStopping: Bool) {
      (self.isHeld, self.isFaulty, self.isStopping) = (isHeld, isFaulty, isStopping)
    }
  }

  private var told: [String: HookEvent.Kind] = [:]

  package init() {}

  /// A hook that comes to a VIP which is held already, as after an adoption, must not see a takeover.
  package mutating func configure(_ vips: [String], held: Set<String>) {
    told = told.filter { vips.contains($0.key) }
    for vip in vips where told[vip] == nil && held.contains(vip) { told[vip] = .gained }
  }

  /// The events that lead from the last state to the present one.
  package mutating func events(of vip: String, _ facts: Facts) -> [HookEvent.Kind] {
    let before: HookEvent.Kind? = told[vip]
    let unheld: HookEvent.Kind? =
      facts.isFaulty.map { $0 ? .fault : .standby } ?? (before == .gained ? .standby : before)
    guard let state: HookEvent.Kind = facts.isHeld ? .gained : facts.isStopping ? .stopped : unheld, state != before,
      before != .stopped
    else { return [] }
    told[vip] = state
    return state == .gained && before != .standby ? [.standby, .gained] : [state]
  }
}
