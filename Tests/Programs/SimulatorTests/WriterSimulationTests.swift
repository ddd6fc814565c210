// The simulation of a pool with `balance: one` is sound, and finds each planted fault.

import Services
import Simulator
import Testing

@Suite struct `The simulation of one writer` {
  @Test(arguments: 1...6 as ClosedRange<UInt64>) func `never has two writers`(seed: UInt64) {
    let outcome = WriterSimulation(seed: seed)
    #expect(outcome.violation == nil, "\(outcome.log.joined(separator: "\n"))")
  }

  @Test(arguments: WriterNode.Fault.allCases) func `finds a planted fault`(fault: WriterNode.Fault) {
    let seed = (1...5_000).first { WriterSimulation(seed: $0, fault: fault).violation?.contains("forwards to") == true }
    #expect(seed.map { WriterSimulation(seed: $0).violation == nil } == true)
  }
}
