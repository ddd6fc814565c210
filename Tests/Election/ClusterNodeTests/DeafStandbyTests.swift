// Heartbeats pass in one direction only: from the standby to the holder.

import ClusterNode
import Election
import Membership
import Primitives
import Testing

private let web: VIPIndex = VIPIndex(0)

@Suite struct `A holder that its standby does not hear` {
  /// The holder n2 ranks below the standby n1.
  private func cluster(count: Int) -> Bench {
    var bench: Bench = Bench(count: count, gated: true)
    for node in 0..<count { bench.command(node, .checks(web, CheckResults())) }
    bench.run(.milliseconds(300))
    bench.command(0, .move(web, to: bench.index(1)))
    // The third member's heartbeats follow the holder's, so a deaf standby loses the holder first.
    if count > 2 { bench.standStill(2, .milliseconds(3)) }
    bench.run(.milliseconds(1_002))
    bench.clear()
    return bench
  }

  private func lastAnnouncer(_ bench: Bench) -> Int? { bench.made.last { $0.effect == .announce(web) }?.node }

  @Test(arguments: [2, 3], [300, 1_100, 4_000] as [Int64])
  func `keeps the VIP and its clients through a short gap`(count: Int, milliseconds: Int64) {
    var bench: Bench = cluster(count: count)
    bench.cut = [[1, 0], [2, 0]]
    bench.run(.milliseconds(milliseconds))
    #expect(bench.holders() == [0, 1] && lastAnnouncer(bench) == 1)
    bench.cut = []
    bench.run(.milliseconds(30))
    #expect(bench.holders() == [1] && lastAnnouncer(bench) == 1 && bench.acquisitions().map(\.node) == [0])
  }

  @Test(arguments: [true, false])
  func `responds to another machine's announcement only while it has a rival`(hasRival: Bool) {
    var bench: Bench = cluster(count: 2)
    if hasRival { bench.cut = [[1, 0]] }
    bench.run(.milliseconds(1_500))
    for _ in 0..<5 {
      bench.clear()
      bench.command(1, .announcedElsewhere(web))
      bench.run(.milliseconds(2))
      #expect(lastAnnouncer(bench) == (hasRival ? 1 : nil))
    }
  }

  @Test func `loses no client to a standby that hears a third member first`() {
    var bench: Bench = cluster(count: 3)
    bench.cut = [[1, 0], [2, 0]]
    bench.run(.milliseconds(500))
    bench.clear()
    bench.cut = [[1, 0]]
    bench.run(.milliseconds(11))
    bench.cut = []
    bench.run(.milliseconds(100))
    #expect(bench.holders() == [1] && !bench.made.contains { $0.node == 0 && $0.effect == .announce(web) })
  }

  @Test func `is replaced by a standby that announces again once it hears a third member`() {
    var bench: Bench = cluster(count: 3)
    let isolated: [[Int]] = [[1, 0], [1, 2], [0, 1], [2, 1]]
    bench.cut = .init(isolated + [[2, 0]])
    bench.run(.milliseconds(1_500))
    bench.clear()
    bench.cut = .init(isolated)
    bench.run(.milliseconds(100))
    #expect(bench.holders().contains(0) && bench.made.contains { $0.node == 0 && $0.effect == .announce(web) })
  }

  @Test func `yields in a pair if the gap lasts, and the standby announces last`() {
    var bench: Bench = cluster(count: 2)
    bench.cut = [[1, 0]]
    bench.run(ElectionLimits.deafRivalGrace + .milliseconds(200))
    #expect(bench.holders() == [0] && lastAnnouncer(bench) == 0)
    bench.cut = []
    bench.run(.seconds(1))
    #expect(bench.holders() == [0])
  }

  @Test(arguments: [0, 6] as [Int64])
  func `serves beside a deaf standby that reports a fault, also a late one`(delay: Int64) {
    var bench: Bench = cluster(count: 2)
    // A holder that has not yielded yet needs no pass of its own.
    if delay > 0 { bench.command(1, .checks(web, CheckResults(good: .ports))) }
    bench.cut = [[1, 0]]
    bench.run(.seconds(delay) + .milliseconds(500))
    bench.command(0, .checks(web, CheckResults(bad: .ports)))
    bench.run(ElectionLimits.deafRivalGrace * 3)
    #expect(bench.holders() == [0, 1] && lastAnnouncer(bench) == 1)
    bench.cut = []
    bench.run(.milliseconds(100))
    #expect(bench.holders() == [1] && lastAnnouncer(bench) == 1)
  }

  @Test(arguments: [2, 7] as [Int64]) func `replaces a deaf member with a fault only after a firewall's reload`(
    seconds: Int64
  ) {
    var bench: Bench = cluster(count: 2)
    bench.command(0, .checks(web, CheckResults(good: .ports)))
    var closed: CheckResults = CheckResults(bad: .ports)
    closed.advisory = .ports
    bench.command(1, .checks(web, closed))
    bench.cut = [[0, 1]]
    bench.run(.seconds(seconds))
    bench.cut = []
    bench.run(.milliseconds(100))
    #expect(bench.holders() == [seconds == 2 ? 1 : 0])
  }

  @Test(arguments: [true, false], [1, 20] as [Int64])
  func `goes by a deaf standby's verdict on its firewall, also a late one`(isClosed: Bool, seconds: Int64) {
    var bench: Bench = cluster(count: 2)
    for node in 0..<2 { bench.command(node, .checks(web, CheckResults(good: .input))) }
    bench.cut = [[1, 0]]
    bench.run(.seconds(seconds))
    #expect(bench.holders() == [0, 1] && lastAnnouncer(bench) == 1)
    bench.command(0, .checks(web, CheckResults(bad: isClosed ? .input : [])))
    bench.run(seconds == 1 ? ElectionLimits.deafRivalGrace - .milliseconds(800) : .milliseconds(200))
    #expect(bench.holders() == (isClosed ? [0, 1] : [0]))
    if !isClosed { #expect(lastAnnouncer(bench) == 0) }
    #expect(bench.acquisitions().map(\.node) == [0])
  }

  @Test(arguments: [true, false])
  func `replaces a member that drops all input, unless its own ports are closed`(isClosed: Bool) {
    var bench: Bench = cluster(count: 2)
    bench.command(0, .checks(web, CheckResults(bad: isClosed ? .ports : [], good: .input)))
    bench.cut = [[0, 1]]
    bench.run(.seconds(1))
    bench.command(1, .checks(web, CheckResults(bad: [.input, .ports])))
    bench.run(ElectionLimits.deafRivalGrace + .seconds(1))
    #expect(bench.holders() == (isClosed ? [1] : [0, 1]))
  }

  @Test func `yields after 30 s to a standby whose verdict never comes`() {
    var bench: Bench = cluster(count: 2)
    for node in 0..<2 { bench.command(node, .checks(web, CheckResults(good: .input))) }
    bench.cut = [[1, 0]]
    bench.run(.seconds(29))
    #expect(bench.holders() == [0, 1] && lastAnnouncer(bench) == 1)
    bench.run(.seconds(3))
    #expect(bench.holders() == [0] && lastAnnouncer(bench) == 0)
  }

  @Test func `yields to a deaf standby whose fault it has too`() {
    var bench: Bench = cluster(count: 2)
    for node in 0..<2 { bench.command(node, .checks(web, CheckResults(bad: .ports))) }
    bench.cut = [[1, 0]]
    bench.run(ElectionLimits.deafRivalGrace + .milliseconds(200))
    #expect(bench.holders() == [0])
  }

  @Test func `keeps the VIP from a deaf standby with a fault, also if a helper is bound to one address`() {
    var bench: Bench = cluster(count: 2)
    bench.command(1, .checks(web, CheckResults(bad: .listeners)))
    bench.command(0, .checks(web, CheckResults(bad: .ports)))
    bench.cut = [[1, 0]]
    bench.run(ElectionLimits.deafRivalGrace * 3)
    #expect(bench.holders() == [0, 1] && lastAnnouncer(bench) == 1 && bench.acquisitions().map(\.node) == [0])
  }

  @Test func `keeps the VIP for as long as a third member hears it`() {
    var bench: Bench = cluster(count: 3)
    bench.cut = [[1, 0], [2, 0]]
    bench.run(ElectionLimits.deafRivalGrace * 2)
    #expect(bench.holders().contains(1) && lastAnnouncer(bench) == 1)
  }

  @Test func `yields at once to a standby that a third member hears both ways`() {
    var bench: Bench = cluster(count: 3)
    bench.cut = [[1, 0], [1, 2]]
    bench.run(.milliseconds(100))
    #expect(bench.holders() == [0])
  }
}
