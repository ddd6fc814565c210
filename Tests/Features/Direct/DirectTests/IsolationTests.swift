// The eligibility of a voter that hears no other voter.

import Direct
import Primitives
import Testing

struct IsolationTests {
  private var watch = IsolationWatch()

  private mutating func yields(
    _ holder: IsolationWatch.Holder, _ seconds: Double, isAlone: Bool = false, packet: Double = 0, isPair: Bool = false
  ) -> Bool {
    watch.advance(
      holders: ["v": holder], isAlone: isAlone, hearsAll: false, isPair: isPair, packetAt: at(packet), now: at(seconds))
    return watch.vips == ["v"]
  }

  @Test mutating func aHolderWithoutClientsYieldsUntilItHasCaughtUp() {
    let seen = [
      yields(.another, 1), yields(.thisNode, 2, isAlone: true), yields(.nobody, 3), yields(.another, 11),
      yields(.another, 12),
    ]
    #expect(seen == [false, true, true, true, false])
  }

  @Test mutating func aHolderListensBrieflyForAnotherHolder() {
    let seen = [yields(.thisNode, 2, isAlone: true), yields(.thisNode, 2.5), yields(.thisNode, 3)]
    #expect(seen == [true, true, false])
  }

  @Test(arguments: [0, 2.1]) mutating func oneOfTwoVotersWaitsBrieflyForClients(packet: Double) {
    let first = yields(.thisNode, 2, isAlone: true, isPair: true)
    let later = yields(.thisNode, 2.4, isAlone: true, packet: packet, isPair: true)
    #expect(!first && later == (packet == 0))
  }

  @Test mutating func theLastVoterTakesOverAndStaysEligible() {
    let seen = [yields(.nobody, 1, isAlone: true), yields(.thisNode, 3, isAlone: true, packet: 2), yields(.another, 4)]
    #expect(seen == [false, false, false])
  }
}
