// The simulation of the members' checks finds the needless and the missed moves that are planted into it.

import Simulator
import Testing

@Suite struct `The simulation of checks` {
  @Test(
    arguments: [
      ("needless-loss", 235), ("missed-loss", 33), ("missed-smallLoss", 43), ("needless-shutOutClients", 74),
      ("missed-shutOutClients", 179), ("needless-failingStrangers", 17), ("missed-failingStrangers", 4),
      ("needless-droppedPort", 16), ("missed-droppedPort", 4), ("needless-droppedUnwatchedPort", 81),
      ("missed-droppedUnwatchedPort", 24), ("needless-droppedUnusedPort", 67), ("needless-failedProbe", 8),
    ] as [(String, UInt64)])
  func `finds a planted fault`(name: String, seed: UInt64) throws {
    let fault = try #require(ChecksFault(name))
    #expect(ChecksSimulation.run(seed: seed, fault: fault).violation != nil)
    #expect(ChecksSimulation.run(seed: seed).violation == nil)
  }

  /// In 824 and 1099 the first standby would fail too. In 902 a deaf standby draws the clients from a holder that a third member hears.
  @Test(arguments: [824, 902, 1_099] as [UInt64]) func `sends no clients to a member that shuts them out`(seed: UInt64)
  {
    #expect(ChecksSimulation.run(seed: seed).violation == nil)
  }
}
