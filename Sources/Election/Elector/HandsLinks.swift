// Who hears whom, told to the agent now and then: it is for people, and may be long.

import ClusterNode
import Control
import Kernel
import Primitives
import Reporting

extension Hands {
  /// In a small cluster every second; the list grows with the square of the members.
  private static let rareFrom = 16

  func reportLinksIfDue(_ snapshot: StatusSnapshot) {
    let interval = TimeSpan.seconds(snapshot.livingSlots(names.members).count > Self.rareFrom ? 5 : 1)
    guard snapshot.takenAt - linksToldAt >= interval - HeartbeatLoop.statusLead * 4 else { return }
    linksToldAt = snapshot.takenAt
    // The status follows at once, so the agent wakes up once for both.
    statusFilter.forget()
    reporter.report(.links(snapshot.linkStatuses(names.members)))
  }
}
