// The record of services under faults, without the help of leases, and the proof that the simulator sees faults.

import Services
import Simulator
import Testing

@Suite struct `Services in a simulated cluster` {
  @Test func `lose no write that a client knows of, and come to rest with every copy`() {
    var totals = ServiceTotals()
    for seed in UInt64(1)...8 {
      let outcome = ServiceSimulation.run(ServiceSimulationSetup(seed: seed))
      #expect(outcome.violation == nil)
      totals.add(outcome.totals)
    }
    #expect(totals.acknowledged > 200 && totals.promotions > 16 && totals.rebuilds > 8 && totals.crashes > 40)
  }

  @Test(arguments: [UInt64(18416), 20399]) func `lead again after a late promotion by an earlier agent`(seed: UInt64) {
    #expect(ServiceSimulation.run(ServiceSimulationSetup(seed: seed)).violation == nil)
  }

  /// Each with a seed that shows it: `afloat-sim --service database --seeds 5000 --plant NAME` finds one.
  static let faults: [(name: String, seed: UInt64)] = [
    ("hears-too-few", 6), ("resumes-deposed", 3), ("reads-before-fence", 53), ("forgets-records", 2),
    ("compares-positions", 720), ("opens-early", 19), ("opens-unregistered", 662), ("relaxes-early", 572),
    ("believes-replay", 77), ("counts-unfinished-copies", 471), ("forgets-promises", 76),
  ]

  @Test(arguments: faults) func `show a planted fault`(name: String, seed: UInt64) {
    var setup = ServiceSimulationSetup(seed: seed)
    setup.faults = ServiceFaults.all.first { $0.name == name }?.fault ?? []
    setup.worldFault = ServiceWorldFault(rawValue: name)
    #expect(!setup.faults.isEmpty || setup.worldFault != nil)
    #expect(ServiceSimulation.run(setup).violation != nil)
  }
}

@Suite struct `Services without data in a simulated cluster` {
  @Test func `never run twice, and come to rest with a leader`() {
    var totals = ServiceTotals()
    for seed in UInt64(1)...20 {
      let outcome = UnitSimulation.run(ServiceSimulationSetup(seed: seed))
      #expect(outcome.violation == nil)
      totals.add(outcome.totals)
    }
    #expect(totals.promotions > 80 && totals.crashes > 80)
  }

  @Test(arguments: [("starts-beside", 3), ("starts-unregistered", 23)]) func `show a planted fault`(
    name: String, seed: UInt64
  ) {
    var setup = ServiceSimulationSetup(seed: seed)
    setup.faults = ServiceFaults.all.first { $0.name == name }?.fault ?? []
    #expect(UnitSimulation.run(setup).violation != nil)
  }
}
