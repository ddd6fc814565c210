// The members to which a node passes a VIP's new connections. A seat is a member's slot, if that is below `seatCount`.

import Election
internal import Fitness
import Membership
import Primitives

package struct SteeringView: Equatable, Sendable {
  package static let seatCount = 16

  /// Masks of seats. A member with another digest for the VIP might drop the packets, so it is in neither.
  package var ready: UInt16 = 0
  package var holder: UInt16 = 0
}

extension NodeCore {
  func steeringView(_ vip: VIPIndex, now: Instant) -> SteeringView {
    var view = SteeringView()
    let holder = vips[vip.value].isClaimed ? selfIndex : vips[vip.value].holderSeen
    for seat in 0..<min(memberCount, SteeringView.seatCount) {
      let member = MemberIndex(seat)
      let (isSelf, told) = (member == selfIndex, candidacies[vip, member])
      guard isSelf || members.isAlive(member) && told.hasAddresses(vips[vip.value].addresses) else { continue }
      if isSelf ? ineligibility(vip, now: now) == nil : told.mayBeNamed && !lacksServers(told, vip), !told.isBeaten {
        view.ready |= 1 << UInt16(seat)
      }
      if member == holder { view.holder = 1 << UInt16(seat) }
    }
    return view
  }

  /// A returning member calls itself beaten only after it has heard a better one.
  private func lacksServers(_ told: Candidacy, _ vip: VIPIndex) -> Bool {
    let own: Candidacy = candidacies[vip, selfIndex]
    return told.knownGrades.bad.contains(.pools) && own.knownGrades.good.contains(.pools)
      && own.beats(told.knownGrades, isEligible: told.eligible, ignoring: Checks())
  }
}
