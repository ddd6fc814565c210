// Random histories of leases, with each planted fault found.

import Quorum
import Testing

@Suite struct LeaseHistoryTests {
  @Test func noHistoryHasTwoHolders() {
    var held = 0
    var documents = 0
    for seed in 1...UInt64(300) {
      let outcome = LeaseHistory.run(seed: seed)
      #expect(!outcome.hadTwo, "seed \(seed), step \(outcome.steps)")
      held += outcome.held
      documents += outcome.documents
    }
    // The histories must exercise what they are to prove.
    #expect(held > 300 * LeaseHistory.steps / 3, "held in \(held) steps")
    #expect(documents > 300 * 8, "\(documents) documents")
  }

  /// Rare ones are looked for from a seed that is known to show them.
  @Test(arguments: [
    ("successor-of-unchosen", 1), ("settles-at-once", 2_170), ("release-frees-newer", 55), ("counts-released", 1),
    ("outdated-document", 630), ("no-quiet-time", 115), ("counts-from-newest", 1), ("short-promise", 300),
    ("half-is-enough", 1),
  ])
  func aPlantedFaultGivesTwoHolders(_ name: String, from first: UInt64) throws {
    let fault = try #require(QuorumFaults.all.first { $0.name == name }).fault
    let found = (first...first + 3_000).first { LeaseHistory.run(seed: $0, faults: fault).hadTwo }
    #expect(found != nil)
  }
}
