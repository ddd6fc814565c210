// A node that does not return from its own reboot is reported, and an operator's drain may last for ever.

import APIModel
import AgentKit
import Intents
import Primitives
import Testing
import ZoneFeature

@Test func `a drain for a reboot is overdue after half an hour`() {
  let start = Instant(nanoseconds: 0)
  let held = DrainIntent(reason: "", sinceUnixNanoseconds: 1, by: "root@n1")
  var (rebooting, sick, clock) = (held, held, DrainClock())
  (rebooting.untilReboot, sick.untilHealthy) = (true, true)
  let drains = [NodeName("s1")!: held, NodeName("s2")!: rebooting, NodeName("s3")!: sick]
  clock.follow(drains, now: start)
  #expect(OverdueReboots.conditions(drains, clock, now: start + .seconds(1_799)).isEmpty)
  #expect(OverdueReboots.conditions(drains, clock, now: start + .seconds(1_800)).flatMap(\.nodes) == ["s2", "s3"])
}
