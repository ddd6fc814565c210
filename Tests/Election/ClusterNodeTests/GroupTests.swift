// Two VIPs that move as a group.

import ClusterNode
import Election
import Membership
import Primitives
import Testing

private let both: [VIPIndex] = [VIPIndex(0), VIPIndex(1)]

@Suite struct `A group of two VIPs` {
  /// The files of the nodes in `without` lack the group.
  private func cluster(count: Int = 3, failback: FailbackRule = .never, without: [Int] = []) -> Bench {
    var bench: Bench = Bench(count: count, failback: failback, vips: 2, gated: true, keepsConnections: true)
    for node in 0..<count {
      for vip in both { bench.command(node, .checks(vip, CheckResults(good: .ports))) }
      guard !without.contains(node) else { continue }
      var configuration: ClusterConfiguration = bench.configurations[node]
      for vip in both { configuration.vips[vip.value].group = "g" }
      configuration.digest = 1
      bench.reload(node, configuration)
    }
    bench.run(.seconds(2))
    bench.clear()
    return bench
  }

  private func places(_ bench: Bench) -> [[Int]] { both.map { bench.holders($0.value) } }

  @Test(arguments: both, 0..<5) func `leaves a holder with a fault of either VIP at once`(vip: VIPIndex, fault: Int) {
    var bench: Bench = cluster()
    let commands: [Command] = [
      .requirements(vip, .unmet(strict: false)), .requirements(vip, .unmet(strict: true)), .vipCarrier(vip, up: false),
      .checks(vip, CheckResults(bad: .ports)), .move(vip, to: bench.index(1)),
    ]
    bench.command(0, commands[fault])
    bench.run(.milliseconds(1))
    #expect(places(bench) == [[1], [1]])
    bench.run(.seconds(5))
    #expect(bench.acquisitions().map(\.node) == [1, 1])
  }

  @Test(arguments: [true, false])
  func `falls silent on an unheard holder that misses a gateway, unless the standby misses it too`(isShared: Bool) {
    var bench: Bench = cluster(count: 2)
    let missed: CheckResults = CheckResults(bad: .gateway(.v4))
    bench.cut = [[0, 1]]
    bench.command(1, .checks(both[0], isShared ? missed : CheckResults(good: .gateway(.v4))))
    bench.run(.milliseconds(500))
    bench.command(0, .checks(both[0], missed))
    bench.run(.milliseconds(100))
    #expect(both.map { bench.nodes[0]?.node.answers(for: $0) == true } == [isShared, isShared])
  }

  @Test(arguments: both) func `skips a standby with a fault of either VIP`(vip: VIPIndex) {
    var bench: Bench = cluster()
    bench.command(1, .checks(vip, CheckResults(bad: .ports)))
    bench.run(.milliseconds(50))
    bench.nodes[0] = nil
    bench.run(.milliseconds(40))
    #expect(places(bench) == [[2], [2]])
  }

  @Test func `stays if the others pass the failing check only on the other network`() {
    var bench: Bench = cluster()
    for node in [1, 2] { bench.command(node, .checks(both[1], CheckResults())) }
    bench.run(.milliseconds(50))
    bench.command(0, .checks(both[1], CheckResults(bad: .ports)))
    bench.run(.seconds(3))
    #expect(bench.acquisitions().isEmpty)
  }

  @Test(arguments: both) func `fails back only when both VIPs can`(vip: VIPIndex) {
    var bench: Bench = cluster(failback: .atOnce)
    bench.command(0, .vipCarrier(vip, up: false))
    bench.run(.seconds(3))
    #expect(places(bench) == [[1], [1]])
    bench.command(0, .vipCarrier(vip, up: true))
    bench.run(.seconds(3))
    #expect(bench.acquisitions().map(\.node) == [1, 1, 0, 0])
  }

  @Test func `rejoins after a member without the group has parted it`() {
    var bench: Bench = cluster(without: [0])
    bench.command(0, .move(both[1], to: bench.index(1)))
    bench.run(.milliseconds(100))
    #expect(places(bench) == [[0], [1]])
    bench.run(.seconds(2))
    #expect(places(bench) == [[0], [0]])
  }

  @Test func `does not bounce a VIP that a member without the group fails back`() {
    var bench: Bench = cluster(failback: .atOnce, without: [0])
    var other: ClusterConfiguration = bench.configurations[0]
    other.vips[1].prefer?.reverse()
    bench.reload(0, other)
    bench.run(.seconds(10))
    #expect(places(bench) == [[0], [1]] && bench.acquisitions().count == 1)
  }
}
