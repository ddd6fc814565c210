// The simulation of drains finds each planted fault, and none without one.

import Simulator
import Testing

@Suite struct DrainSimulationTests {
  @Test func `the shipped rules keep their promises`() {
    #expect((1...20).compactMap { DrainSimulation(seed: $0).violation } == [])
  }

  @Test(arguments: DrainFault.allCases) func `each planted fault is found`(fault: DrainFault) {
    #expect((1...500).contains { DrainSimulation(seed: $0, fault: fault).violation != nil })
  }
}
