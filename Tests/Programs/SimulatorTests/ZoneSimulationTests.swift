// The simulated zone notices each planted fault, and a seed replays exactly.

import Simulator
import Testing

@Suite struct ZoneSimulationTests {
  @Test(arguments: ZoneFault.allCases) func aPlantedFaultIsFound(fault: ZoneFault) {
    // A small fleet's limit of drains rarely depends on its gone servers.
    let count = fault == .countsGoneServers ? 20 : 10
    #expect(
      (UInt64(1)...30).contains { ZoneSimulation.run(seed: $0, serverCount: count, fault: fault).violation != nil })
  }

  @Test func aSeedReplays() {
    let runs = (0..<2).map { _ in ZoneSimulation.run(seed: 1, serverCount: 10, keepsLog: true) }
    #expect(runs[0].violation == nil)
    #expect(runs[0].log == runs[1].log)
  }
}
