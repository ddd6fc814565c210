// The simulation of partial faults finds the mistakes that are planted into it.

import Simulator
import Testing

@Suite struct `The simulation of fitness` {
  @Test(arguments: FitnessFault.allCases) func `finds a planted fault`(_ fault: FitnessFault) throws {
    let seed = try #require((UInt64(1)...200).first { FitnessSimulation.run(seed: $0, fault: fault).violation != nil })
    #expect(FitnessSimulation.run(seed: seed).violation == nil)
  }
}
