// A drain hides its node's absence. So a drain that should have ended by itself long ago needs a condition of its own.

package import APIModel
package import AgentKit
package import Intents
package import Primitives
internal import Zone

package enum OverdueReboots {
  package static func conditions(_ drains: [NodeName: DrainIntent], _ clock: DrainClock, now: Instant) -> [Condition] {
    // The time counts from the drain's deadline.
    let limit: TimeSpan = ZoneTiming.longestReboot
    let minutes: Int64 = limit.milliseconds / 60_000
    let overdue = drains.filter {
      $0.value.endsByItself && clock.elapsed(of: $0.key, now: now) >= limit + ($0.value.span ?? .zero)
    }
    return overdue.sorted { $0.key < $1.key }.map { name, drain in
      let state = drain.untilReboot ? "has not finished that reboot" : "is still unhealthy"
      return Condition(
        .rebootOverdue, .node(name.text),
        "\(name) was drained for a reboot more than \(minutes) minutes ago, and \(state)",
        remedy: "check that machine; to keep it out of service, run `afloat drain \(name) --reason TEXT`",
        nodes: [name.text])
    }
  }
}
