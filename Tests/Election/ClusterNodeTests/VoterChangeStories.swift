// A change of the voters while a minority is down, and the holder needs the vote of a node that has only just started.

import ClusterNode
import Primitives
import Quorum
import Testing

/// The first node holds the VIP, and the last one has just started as a new voter.
private struct Change {
  var bench: Bench

  /// - Parameter isWiped: the last node was a voter until it lost its disk.
  init(count: Int, down: [Int], isWiped: Bool = false) {
    bench = Bench(count: count, lease: .milliseconds(60))
    let old = bench.standings[0].accepted.document.new.dropLast(isWiped ? 0 : 1)
    accept(AcceptedDocument(ballot: Ballot(counter: 2), document: VotersDocument(settled: Array(old))))
    bench.run(.milliseconds(500))
    if !isWiped { bench.nodes[count - 1] = nil }
    for node in down { bench.nodes[node] = nil }
    bench.run(.milliseconds(100))
    bench.standings[count - 1].folder = 99
    bench.start(count - 1)
    bench.clear()
  }

  private var running: [Int] { bench.nodes.indices.filter { bench.nodes[$0] != nil } }
  var hasBegun: Bool { !bench.standings[0].accepted.document.isSettled }
  var hasLost: Bool { bench.made.contains { if case .release = $0.effect { true } else { false } } }

  private mutating func accept(_ document: AcceptedDocument) {
    for node in bench.nodes.indices { bench.standings[node].accepted = document }
    for node in running { bench.adopt(node) }
  }

  /// Tries a round every 5 ms, for 300 ms.
  mutating func run(without removed: Int? = nil, heedsGrantors: Bool = true) {
    let names = bench.configurations.map(\.node)
    let wanted = names.indices.filter { $0 != removed }.map { names[$0] }
    var status = StatusSnapshot()
    for _ in 0..<60 {
      var round = DocumentRound(ballot: Ballot(counter: 3))
      for node in running {
        let voter = Voter(name: names[node], folder: bench.standings[node].folder)
        round.handle(DocumentAnswer(voter: voter, accepted: bench.standings[node].accepted, wanted: wanted))
      }
      bench.nodes[0]!.node.snapshot(into: &status, now: bench.now)
      let grantors = heedsGrantors ? [status.grantors(names: names) ?? []] : []
      if case .propose(let next) = round.decide(now: bench.now, grantors: grantors) { accept(next) }
      bench.run(.milliseconds(5))
    }
  }
}

@Suite struct `A change of the voters` {
  @Test(arguments: [(4, [2]), (6, [3, 4]), (2, [])], [true, false])
  func `keeps the lease only by waiting for the new voter`(cluster: (Int, [Int]), waits: Bool) {
    var change = Change(count: cluster.0, down: cluster.1)
    change.run(heedsGrantors: waits)
    #expect(change.hasBegun && change.hasLost == !waits)
  }

  @Test func `does not count the grants from a lost disk`() {
    var change = Change(count: 5, down: [2], isWiped: true)
    change.run(without: 3)
    #expect(change.hasBegun && !change.hasLost && change.bench.holders() == [0])
  }

  @Test func `waits while the holder gets no heartbeats from the new voter`() {
    var change = Change(count: 4, down: [2])
    change.bench.cut = [[3, 0]]
    change.run()
    #expect(!change.hasBegun)
    change.bench.cut = []
    change.run()
    #expect(change.hasBegun && !change.hasLost && change.bench.holders() == [0])
  }
}
