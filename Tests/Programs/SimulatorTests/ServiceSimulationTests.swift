// The record of services under faults, without the help of leases, and the proof that the simulator sees faults.

import Services
import Simulator
import Testing

@Suite struct `Services in a simulated cluster` {
  @Test func `lose no write that a client knows of, and come to rest with every copy`() {
    var totals = ServiceTotals()
    for seed in UInt64(1)...10 {
      let outcome = ServiceSimulation.run(ServiceSimulationSetup(seed: seed))
      #expect(outcome.violation == nil)
      totals.add(outcome.totals)
    }
    #expect(totals.acknowledged > 200 && totals.promotions > 16 && totals.rebuilds > 8 && totals.crashes > 40)
    #expect(totals.removals > 0 && totals.questions > 0 && totals.startsByHand > 0)
    #expect(totals.resumes > 0 && totals.keptPauses > 0 && totals.recoveries > 0)
  }

  @Test(arguments: [UInt64(15), 430, 851, 1127, 1577, 1598, 2927, 3010, 3500, 4552])
  func `pass the histories that once broke a promise`(
    seed: UInt64
  ) {
    #expect(ServiceSimulation.run(ServiceSimulationSetup(seed: seed)).violation == nil)
  }

  /// Each with a seed that shows it: `afloat-sim --service database --seeds 5000 --plant NAME` finds one.
  static let faults: [(name: String, seed: UInt64)] = [
    ("hears-too-few", 32), ("resumes-deposed", 76), ("forgets-records", 13), ("opens-early", 21),
    ("believes-replay", 325), ("overwrites-newer", 2), ("trusts-restored-disks", 1), ("marks-in-dumps", 25),
    ("skips-comparison", 1164), ("reads-before-fence", 271), ("compares-positions", 261), ("opens-unregistered", 393),
    ("relaxes-early", 1379), ("counts-unfinished-copies", 52), ("forgets-promises", 5447),
    ("keeps-removed-records", 1), ("overwrites-own-writes", 6), ("reconnects-uncompared", 13), ("ends-pause-early", 3),
    ("ignores-paused-voters", 7), ("outlives-lease", 15),
    ("trusts-rebooted-leader", 163), ("trusts-recovered-record", 4), ("continues-alone", 3),
  ]

  @Test(arguments: faults) func `show a planted fault`(name: String, seed: UInt64) {
    var setup = ServiceSimulationSetup(seed: seed)
    setup.faults = ServiceFaults.all.first { $0.name == name }?.fault ?? []
    setup.worldFault = ServiceWorldFault(rawValue: name)
    #expect(!setup.faults.isEmpty || setup.worldFault != nil)
    #expect(ServiceSimulation.run(setup).violation != nil)
  }

  /// Only these seeds start a replica as a primary. The search ends at the first loss.
  @Test func `lose acknowledged writes if a replica credits its own writes to the last term`() {
    let seeds = (UInt64(1)...110).filter { (6...8).contains($0 % 11) }
    let isFound = seeds.contains { seed in
      var setup = ServiceSimulationSetup(seed: seed)
      setup.worldFault = .creditsHandWrites
      let words = (ServiceSimulation.run(setup).violation ?? "").split(separator: " ")
      return words.contains("leads") && words.contains("without")
    }
    #expect(isFound)
  }
}

@Suite struct `Services without data in a simulated cluster` {
  @Test func `never run twice, and come to rest with a leader`() {
    var totals = ServiceTotals()
    for seed in Array(UInt64(1)...20) + [475, 1373] {
      let outcome = UnitSimulation.run(ServiceSimulationSetup(seed: seed))
      #expect(outcome.violation == nil)
      totals.add(outcome.totals)
    }
    #expect(totals.promotions > 80 && totals.crashes > 80)
    #expect(totals.removals > 0 && totals.renames > 0 && totals.restores > 0 && totals.recoveries > 0)
  }

  @Test(arguments: [
    ("starts-beside", 3), ("starts-unregistered", 26),
  ]) func `show a planted fault`(
    name: String, seed: UInt64
  ) {
    var setup = ServiceSimulationSetup(seed: seed)
    setup.faults = ServiceFaults.all.first { $0.name == name }?.fault ?? []
    #expect(UnitSimulation.run(setup).violation != nil)
  }
}

@Suite struct `Removals in a simulated cluster` {
  /// `afloat-sim --service database|unit --seeds 5000 --plant NAME` finds a new seed.
  @Test(arguments: [
    ("ends-alone", true, 41), ("ends-deposed", true, 49), ("ends-alone", false, 6), ("starts-unasked", false, 8),
    ("votes-after-removal", false, 1992),
  ])
  func `show a planted fault`(name: String, hasData: Bool, seed: UInt64) throws {
    var setup = ServiceSimulationSetup(seed: seed)
    setup.faults = try #require(ServiceFaults.all.first { $0.name == name }?.fault)
    #expect((hasData ? ServiceSimulation.run(setup) : UnitSimulation.run(setup)).violation != nil)
  }
}
