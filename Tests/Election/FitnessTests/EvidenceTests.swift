// The authority of each sign of a blocked port.

import Fitness
import Testing

private let situations: [Evidence.Situation] = (0..<8).map {
  Evidence.Situation(isHolder: $0 & 1 != 0, hasHint: $0 & 2 != 0, isCostly: $0 & 4 != 0)
}

struct EvidenceTests {
  @Test(arguments: situations)
  func `only a loss makes the status critical`(situation: Evidence.Situation) {
    let critical = Evidence.allCases.filter { $0.authority(in: situation).status == .critical }
    #expect(critical == (situation.isHolder ? [.loss] : []))
  }

  @Test(arguments: [
    (false, false, [Evidence.loss, .droppedUnwatchedPort]), (false, true, [.droppedUnwatchedPort]),
    (true, false, [.loss, .smallLoss, .failingStrangers, .droppedUnwatchedPort]),
    (true, true, [.loss, .smallLoss, .failingStrangers, .droppedUnwatchedPort]),
  ])
  func `a holder hands over only on proof`(hasHint: Bool, isCostly: Bool, expected: [Evidence]) {
    let situation = Evidence.Situation(isHolder: true, hasHint: hasHint, isCostly: isCostly)
    #expect(Evidence.allCases.filter { $0.authority(in: situation).acts } == expected)
  }

  @Test func `a standby ranks last for its rules, and not for a probe or an unused port`() {
    let standby = Evidence.Situation(isHolder: false)
    #expect(Evidence.droppedPort.authority(in: standby).acts)
    for hint in [Evidence.failedProbe, .droppedUnusedPort, .failingStrangers] {
      #expect(!hint.authority(in: standby).acts && hint.authority(in: standby).status == .warning)
    }
  }
}
