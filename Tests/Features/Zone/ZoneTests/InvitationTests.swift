// The times at which an invitation can exist.

import Testing
import Zone

@Suite struct InvitationTests {
  @Test(arguments: [Int64(0), 366, 368, 10_000]) func `a clock before the longest life is wrong`(_ daysLeft: Int64) {
    let invitation: Invitation = Invitation(round: 1, end: 1_800_000_000, nonce: "n", labels: [])
    #expect(invitation.wasMade(after: (invitation.end - daysLeft * 86_400) * 1_000_000_000) == (daysLeft > 366))
  }
}
