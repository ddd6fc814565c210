// The simulation of the members' checks finds a needless and a missed move for each row of the table of evidence.

import Simulator
import Testing

/// `afloat-sim --checks --plant FAULT --seeds 5000` names a new seed if the histories change.
private let seeds: [String: UInt64] = [
  "needless-loss": 29, "missed-loss": 29, "needless-smallLoss": 24, "missed-smallLoss": 10,
  "needless-shutOutClients": 51, "missed-shutOutClients": 51, "needless-failingStrangers": 11,
  "missed-failingStrangers": 7, "needless-droppedPort": 4, "missed-droppedPort": 7, "needless-droppedUnwatchedPort": 24,
  "missed-droppedUnwatchedPort": 24, "needless-failedProbe": 4, "missed-failedProbe": 10,
  "needless-droppedUnusedPort": 74, "missed-droppedUnusedPort": 963,
]

@Suite struct `The simulation of checks` {
  @Test(arguments: ChecksFault.allCases.map(\.description))
  func `finds a planted fault`(name: String) throws {
    let fault = try #require(ChecksFault(name))
    let seed = try #require(seeds[name])
    #expect(ChecksSimulation.run(seed: seed, fault: fault).violation != nil)
    #expect(ChecksSimulation.run(seed: seed).violation == nil)
  }
}
