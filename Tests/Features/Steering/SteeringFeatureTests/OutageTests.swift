// A member's dead link, and its return.

import Primitives
import SteeringFeature
import Testing

struct OutageTests {
  private func at(_ seconds: Int64) -> Instant { Instant(nanoseconds: seconds * 1_000_000_000) }

  private func paths(_ heard: [Bool?]...) -> DeadLinks.Paths {
    Dictionary(uniqueKeysWithValues: zip(["n2", "n3"].compactMap { (text: String) in NodeName(text) }, heard))
  }

  @Test func anAccusationNeedsAWorkingPathToAnotherMember() {
    #expect(Array(DeadLinks.accusations(paths([false, true], [true, true])).values) == [[0]])
    #expect(DeadLinks.accusations(paths([false, true], [false, true])).isEmpty)
    #expect(DeadLinks.accusations(paths([false, false], [true, true])).isEmpty)
    #expect(DeadLinks.accusations(paths([nil, true], [true, true])).isEmpty)
  }

  @Test func aLinkIsDeadFromALastingAccusationUntilAHeartbeat() {
    var links = DeadLinks()
    func dead(_ second: Int64, _ paths: DeadLinks.Paths, _ accused: Set<Int>) -> Set<Int> {
      links.follow(paths, accused: accused, delay: .seconds(1), now: at(second))
      return links.dead
    }
    let silent = paths([false, true], [false, true])
    #expect(dead(0, silent, []).isEmpty)
    #expect(dead(5, silent, [0, 9]).isEmpty)
    #expect(dead(6, silent, [0, 9]) == [0])
    #expect(dead(7, silent, []) == [0])
    #expect(dead(8, paths([false, true], [true, true]), [0]).isEmpty)
  }

  @Test func onlyAReturningMemberWaitsForItsPool() {
    var state = ReturnGuard()
    func waits(_ second: Int64, live: Set<String>?, isAbsent: Bool = false) -> Bool {
      state.follow(dead: ["app"], live: live, isAbsent: isAbsent, now: at(second))
    }
    #expect(!waits(0, live: ["app"]))
    #expect(waits(1, live: nil, isAbsent: true))
    #expect(waits(20, live: ["app"]))
    #expect(!waits(21, live: []))
  }
}
