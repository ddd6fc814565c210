// Only a heartbeat without news lets the peers sleep through it.

import ClusterNode
import Election
import Membership
import Primitives
import Testing
import Wire

extension Bench {
  /// By node: whether its last datagram lets the peers sleep.
  fileprivate var routine: [Bool] {
    sent.map { UInt16($0[DatagramLayout.flagsOffset + 1]) & HeartbeatFlags.routine.rawValue != 0 }
  }

  fileprivate static func settled(transport: ClusterConfiguration.Transport = .multicast) -> Bench {
    var bench = Bench(count: 3, transport: transport)
    bench.run(.seconds(1))
    return bench
  }
}

@Suite("Routine heartbeats")
struct RoutineTests {
  @Test(arguments: [ClusterConfiguration.Transport.multicast, .unicast])
  func `a settled cluster sends only routine heartbeats`(transport: ClusterConfiguration.Transport) {
    var bench = Bench.settled(transport: transport)
    for _ in 0..<50 {
      bench.run(.milliseconds(10))
      #expect(bench.routine == [true, true, true])
    }
    let calm: [Bool] = bench.nodes.map { $0!.node.isCalm }
    #expect(calm == [true, true, true])
  }

  @Test func `a release, the claim that follows and their repetitions are urgent`() {
    var bench = Bench.settled()
    bench.command(0, .move(VIPIndex(0), to: bench.index(1)))
    bench.command(0, .handoverReady(VIPIndex(0)))
    #expect(bench.holders() == [1])
    for _ in 0..<4 {
      #expect(bench.routine.prefix(2) == [false, false])
      bench.run(.milliseconds(10))
    }
    bench.run(.milliseconds(200))
    #expect(bench.routine == [true, true, true])
  }

  @Test func `news that waits for the next heartbeat makes that one urgent`() {
    var bench = Bench.settled()
    bench.command(1, .intentsDigest(7))
    bench.requirements(2, .unmet(strict: false))
    bench.run(.milliseconds(10))
    #expect(bench.routine == [true, false, false])
  }

  @Test func `a goodbye is urgent`() {
    var bench = Bench.settled()
    bench.command(2, .shutdown(quieten: false))
    #expect(bench.nodes[2] == nil && !bench.routine[2])
  }

  @Test func `the survivors are no longer calm before they declare the holder dead`() {
    var bench = Bench.settled()
    bench.clear()
    bench.nodes[0] = nil
    bench.run(.milliseconds(25))
    #expect(bench.deaths == 0)
    #expect(bench.routine.suffix(2) == [false, false])
  }

  @Test func `the loss of multicasts is urgent`() {
    var bench = Bench.settled()
    bench.multicastCut = [[0, 1]]
    bench.run(.milliseconds(30))
    #expect(!bench.routine[1])
  }

  @Test func `no heartbeat of a cluster with leases is routine`() {
    var bench = Bench(count: 3, lease: .milliseconds(100))
    for _ in 0..<200 {
      bench.run(.milliseconds(10))
      #expect(bench.routine == [false, false, false])
    }
    #expect(bench.holders() == [0])
  }
}
