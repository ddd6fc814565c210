// A link with a gateway and one member, under seeded loss and filters.

import Fitness
import Grading
import Primitives
import Testing

private let (gateway, peer) = (IPAddress("192.0.2.1")!, IPAddress("192.0.2.12")!)

private struct Link {
  var random: SeededRandom
  /// In each direction.
  var lossPercent: UInt64 = 0
  var echoesPerRound = 100
  var (sendsLarge, receivesLarge) = (true, true)
  var dead: Set<IPAddress> = []
  var watch = LinkWatch()
  var history = CheckHistory()

  init(seed: UInt64 = 1, echoesPerRound: Int = 100) {
    (random, self.echoesPerRound) = (SeededRandom(seed: seed), echoesPerRound)
    _ = turnsBad(within: 20)
  }

  private mutating func surviving(_ count: Int) -> Int {
    (0..<count).count { _ in random.below(100) >= lossPercent && random.below(100) >= lossPercent }
  }

  mutating func turnsBad(within rounds: Int) -> Bool {
    for _ in 0..<rounds {
      var answered: [IPAddress: Probes] = [:]
      for (address, sent) in watch.begin(gateways: [gateway], members: [peer]).sorted(by: { $0.key < $1.key })
      where !dead.contains(address) {
        var back = Probes()
        let large = sendsLarge ? min(sent.largeEchoes, echoesPerRound) : 0
        back.largeEchoes = receivesLarge ? surviving(large) : 0
        back.smallEchoes = surviving(min(sent.smallEchoes, echoesPerRound - large))
        back.solicitations = sendsLarge || sent.isSearch ? surviving(sent.solicitations) : 0
        answered[address] = back
      }
      watch.end(answered)
      history.record(watch.isClean, isGoodElsewhere: false)
      if history.grade == .bad { return true }
    }
    return false
  }
}

@Suite struct `A link` {
  @Test(arguments: [100, 1, 0]) func `stays usable at 1 % loss, however many echoes its neighbours allow`(_ echoes: Int)
  {
    var link = Link(echoesPerRound: echoes)
    #expect(link.history.grade == .good)
    link.lossPercent = 1
    #expect(link.turnsBad(within: 3_600) == false)
  }

  @Test func `is bad at 30 % loss, in 99 of 100 histories within 14 rounds`() {
    let rounds = (UInt64(1)...100).compactMap { seed in
      var link = Link(seed: seed)
      link.lossPercent = 30
      return (1...20).first { _ in link.turnsBad(within: 1) }
    }
    #expect(rounds.count == 100 && rounds.count { $0 <= 14 } >= 99)
  }

  @Test(arguments: [(100, false), (100, true), (0, false)]) func `is bad within 5 rounds without large packets`(
    _ echoes: Int, _ sendsLarge: Bool
  ) {
    var link = Link(echoesPerRound: echoes)
    (link.sendsLarge, link.receivesLarge) = (sendsLarge, false)
    #expect(link.turnsBad(within: 5) == true)
  }

  @Test func `is cleared by one neighbour, also when that begins to ignore echoes`() {
    var link = Link()
    (link.dead, link.echoesPerRound) = ([gateway], 0)
    #expect(link.turnsBad(within: 30) == false)
    #expect(link.watch.responds(gateway, isInOwnSubnet: true) == false && !link.watch.mayBeDeaf)
  }

  @Test func `may be deaf once all its neighbours are silent`() {
    var link = Link()
    link.dead = [gateway, peer]
    _ = link.turnsBad(within: 1)
    #expect(link.watch.mayBeDeaf)
  }
}
