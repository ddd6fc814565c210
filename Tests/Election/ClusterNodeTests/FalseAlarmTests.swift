// A holder that is replaced although it was only paused.

import ClusterNode
import Election
import Membership
import Primitives
import Testing

private let web = VIPIndex(0)

@Suite struct `With a pause tolerance` {
  private func cluster(holder: Int = 0, failback: FailbackRule = .never) -> Bench {
    var bench = Bench(
      count: 3, failback: failback, gated: true, keepsConnections: true, pauseTolerance: .milliseconds(500))
    bench.run(.milliseconds(300))
    if holder != 0 { bench.command(0, .move(web, to: bench.index(holder))) }
    bench.run(.milliseconds(100))
    bench.command(0, .connectionsEnded(web))
    bench.run(.milliseconds(100))
    bench.clear()
    return bench
  }

  private func pause(_ node: Int, of bench: inout Bench, for span: TimeSpan) {
    let paused = bench.nodes[node].take()
    bench.run(span)
    bench.nodes[node] = paused
  }

  /// The member that gets the node's unknown segments.
  private func next(of node: Int, _ bench: Bench) -> MemberIndex? {
    bench.made.filter { $0.node == node }.reduce(nil) { last, made in
      switch made.effect {
      case .passUnknown(_, let to), .resumeForwarding(_, let to): to
      case .redirectUnknown(_, let to): to
      default: last
      }
    }
  }

  /// The nodes that released the VIP without keeping their connections.
  private func losers(_ bench: Bench) -> [Int] {
    zip(bench.made, bench.made.dropFirst()).compactMap { before, made in
      guard case .release = made.effect, before.effect != .keepConnections(web, gently: false) else { return nil }
      return made.node
    }
  }

  @Test(arguments: 1...60 as ClosedRange<UInt64>)
  func `a paused holder ends up with its VIP, and both nodes keep their connections`(seed: UInt64) {
    var random = SeededRandom(seed: seed)
    let (holder, span) = (Int(random.next() % 3), TimeSpan.milliseconds(50 + Int64(random.next() % 400)))
    var bench = cluster(holder: holder, failback: seed % 2 == 0 ? .never : .after(.milliseconds(100)))
    if seed % 3 == 0 { bench.standStill(holder, span) } else { pause(holder, of: &bench, for: span) }
    let successor = holder == 0 ? 1 : 0
    #expect(bench.holders().contains(successor) && next(of: successor, bench) == bench.index(holder))
    if seed % 3 == 1 { bench.deliver(bench.sent[successor], to: holder) }
    bench.run(.seconds(2))
    #expect(bench.holders() == [holder] && losers(bench) == [])
    #expect(next(of: holder, bench) == bench.index(successor) && next(of: successor, bench) == nil)
  }

  @Test func `a longer pause is a failover`() {
    var bench = cluster()
    pause(0, of: &bench, for: .milliseconds(600))
    #expect(next(of: 1, bench) == nil)
    pause(0, of: &bench, for: .seconds(1))
    bench.deliver(bench.sent[1], to: 0)
    bench.run(.seconds(2))
    #expect(bench.holders() == [1] && losers(bench) == [0])
  }

  @Test func `a holder that cannot take the VIP back still keeps its connections`() {
    var bench = cluster()
    pause(0, of: &bench, for: .milliseconds(200))
    bench.deliver(bench.sent[1], to: 0)
    bench.command(0, .draining(true))
    bench.run(.seconds(3))
    #expect(bench.holders() == [1] && losers(bench) == [] && next(of: 1, bench) == bench.index(0))
  }

  @Test func `a former holder may pause too`() {
    var bench = cluster()
    bench.command(0, .move(web, to: bench.index(1)))
    bench.run(.milliseconds(100))
    pause(0, of: &bench, for: .milliseconds(300))
    bench.run(.seconds(1))
    #expect(next(of: 1, bench) == bench.index(0))
    pause(0, of: &bench, for: .milliseconds(600))
    #expect(next(of: 1, bench) == nil)
  }
}
