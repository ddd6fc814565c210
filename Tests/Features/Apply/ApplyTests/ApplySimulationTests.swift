// The agreement on configurations under the simulator, and the errors that the simulator has to find.

import Simulator
import Testing

@Suite struct `Simulated applies` {
  @Test func `keep every invariant, and meet every outcome`() {
    var counts: [String: Int] = [:]
    for seed in UInt64(1)...25 {
      let history = ApplySimulation(seed: seed)
      #expect(history.violation == nil)
      counts.merge(history.counts, uniquingKeysWith: +)
    }
    #expect(["applied", "refused", "undone"].allSatisfy { counts[$0, default: 0] > 0 })
  }

  @Test(arguments: ApplyFault.allCases) func `find a planted error`(_ fault: ApplyFault) {
    #expect((UInt64(1)...60).contains { ApplySimulation(seed: $0, fault: fault).violation != nil })
  }
}
