// A near sender's buffer stays small until its stream has proved fast.

import Balancer
import Testing

@Suite("The probation of a sender") struct SenderProbationTests {
  private func read(_ probation: inout SenderProbation, parts: UInt32, millisecondsApart: UInt32, isNear: Bool = true) {
    for part in 0..<parts {
      if probation.noteRead(32 * 1024) { probation.review(atMillisecond: part * millisecondsApart) { isNear } }
    }
  }

  @Test(
    "only a long stream of a near sender is limited, and only while it is not known to be fast",
    arguments: [
      (1, 0, true, false), (16, 0, true, true), (500, 10, true, true), (30, 1, true, false), (16, 0, false, false),
    ]
      as [(UInt32, UInt32, Bool, Bool)])
  func limits(parts: UInt32, milliseconds: UInt32, isNear: Bool, isLimited: Bool) {
    var probation = SenderProbation()
    read(&probation, parts: parts, millisecondsApart: milliseconds, isNear: isNear)
    #expect(probation.isLimited == isLimited)
  }

  @Test("the limit pauses between responses, whose bytes add up") func pauses() {
    var (probation, limits) = (SenderProbation(), [Bool]())
    for _ in 0..<4 {
      read(&probation, parts: 8, millisecondsApart: 0)
      limits.append(probation.isLimited)
      probation.pause()
      #expect(!probation.isLimited)
    }
    #expect(limits == [true, true, true, false])
  }

  @Test("responses of a single read can prove a sender fast") func shortResponses() {
    var probation = SenderProbation()
    for _ in 0..<30 {
      read(&probation, parts: 1, millisecondsApart: 0)
      probation.pause()
    }
    let isDue = probation.noteRead(32 * 1024)
    #expect(!isDue)
  }
}
