// Former holders that still have connections, through seeded histories; and a drain that waits.

import ClusterNode
import Election
import Membership
import Primitives
import Testing

private let web = VIPIndex(0)

@Suite struct `A planned handover` {
  @Test(arguments: 1...40 as ClosedRange<UInt64>)
  func `leaves a chain through all keepers, from the latest to the earliest`(seed: UInt64) {
    var random = SeededRandom(seed: seed)
    var bench = Bench(count: 5, gated: true, keepsConnections: true)
    bench.run(.milliseconds(300))
    var (keepers, next): ([Int], [Int: Int]) = ([], [:])
    for _ in 0..<25 {
      let (holder, other, choice) = (bench.holders()[0], Int(random.next() % 5), random.next() % 12)
      guard bench.nodes[other] != nil else { continue }
      bench.clear()
      if choice == 0, (0..<5).count(where: { bench.nodes[$0] != nil }) > 3 {
        bench.nodes[other] = nil
      } else if choice < 3 || other == holder {
        bench.command(other, .connectionsEnded(web))
      } else {
        bench.command(holder, .move(web, to: bench.index(other)))
        keepers.insert(holder, at: 0)
      }
      bench.run(.milliseconds(150))
      keepers.removeAll { $0 == other || bench.holders() == [$0] }
      for made in bench.made { if case .acquire = made.effect { next[made.node] = nil } }
      for made in bench.made {
        if case .passUnknown(_, let to) = made.effect { next[made.node] = (0..<5).first { bench.index($0) == to } }
        if case .redirectUnknown(_, let to) = made.effect { next[made.node] = (0..<5).first { bench.index($0) == to } }
      }
      #expect(Array(sequence(first: bench.holders()[0]) { next[$0] }.dropFirst().prefix(6)) == keepers)
    }
  }

  @Test(arguments: [Command.deferDrain(web, false), .requirements(web, .unmet(strict: false))])
  func `of a drain can wait, but not beyond a fault`(end: Command) {
    var bench = Bench(count: 2, gated: true)
    bench.run(.milliseconds(200))
    bench.command(0, .deferDrain(web, true))
    bench.command(0, .draining(true))
    bench.run(.seconds(2))
    #expect(bench.holders() == [0])
    bench.command(0, end)
    bench.run(.seconds(1))
    #expect(bench.holders() == [1])
  }
}
