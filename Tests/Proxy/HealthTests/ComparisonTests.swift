// The comparison of a server with its peers.

import Health
import Primitives
import Testing

private struct Bench {
  var comparison = ServerComparison(now: Instant(nanoseconds: 0))
  var now = Instant(nanoseconds: 0)
  var peers: [ServerComparison.Target] = [.peer]

  /// Five failures arrive, and the control requests that they cause get their results. Returns the number of those requests.
  @discardableResult
  mutating func round(served: UInt64 = 0, _ result: (ServerComparison.Target) -> ServerComparison.Result) -> Int {
    now = now + .seconds(8)
    var traffic = ServerComparison.Traffic()
    (traffic.failures, traffic.failedClients, traffic.servedClients) = (5, 1, served)
    comparison.offer(ControlRequest())
    comparison.observe(traffic, settings: PassiveSettings(), now: now)
    var count = 0
    let peers = peers
    while count < 100, let probe = comparison.nextProbe(peers: peers, responseTimeout: .seconds(60), now: now) {
      comparison.handle(result(probe.target), settings: PassiveSettings(), now: now)
      count += 1
    }
    return count
  }
}

@Suite struct `A comparison` {
  @Test func `proves a fault by five pairs, keeps the proof by one, and ends it with the first success`() {
    var bench = Bench()
    #expect(bench.round { $0 == .suspect ? .failed : .served } == 10 && bench.comparison.proof?.isSilent == false)
    #expect(bench.round { $0 == .suspect ? .failed : .served } == 2 && bench.comparison.proof != nil)
    #expect(bench.round { _ in .served } == 1 && bench.comparison.proof == nil)
  }

  @Test func `keeps its proof beside a full peer, and still notices a recovery`() {
    var bench = Bench()
    bench.round { $0 == .suspect ? .failed : .served }
    let now = bench.now + .seconds(5)
    func next() -> ServerComparison.Target? {
      bench.comparison.nextProbe(peers: [.peer], responseTimeout: .seconds(60), now: now)?.target
    }
    for turn in 1...3 {
      #expect(next() == .suspect)
      bench.comparison.handle(.failed, settings: PassiveSettings(), now: now)
      #expect(next() == .peer)
      bench.comparison.postpone()
      #expect(bench.comparison.proof != nil && bench.comparison.turn == turn)
    }
    #expect(next() == .suspect)
    bench.comparison.handle(.served, settings: PassiveSettings(), now: now)
    #expect(bench.comparison.proof == nil)
  }

  @Test func `proves a hang by two pairs, unless the peer is slow too`() {
    var bench = Bench()
    #expect(bench.round { _ in .silent } == 2 && bench.comparison.proof == nil && bench.comparison.isSilent)
    #expect(bench.round { $0 == .suspect ? .silent : .served } == 4 && bench.comparison.proof?.isSilent == true)
  }

  @Test func `turns to the other side of a split if the peer fails too`() {
    var bench = Bench()
    bench.peers = [.peer, .side]
    bench.round { $0 == .side ? .served : .failed }
    #expect(bench.comparison.proof?.outdoneBy == .side)
  }

  @Test func `does not begin for one visitor among several, or without a peer`() {
    var bench = Bench()
    #expect(bench.round(served: 0b1111) { _ in .failed } == 0)
    bench.peers = []
    #expect(bench.round { _ in .failed } == 0)
  }

  @Test func `hardly ever mistakes a page that fails at random for an hour`() {
    let mistaken = (0..<UInt64(200)).count { seed in
      var (bench, random) = (Bench(), SeededRandom(seed: seed))
      return (0..<450).contains { _ in
        bench.round { _ in random.chance(1, in: 2) ? .failed : .served }
        return bench.comparison.proof != nil
      }
    }
    #expect(mistaken <= 2)
  }

  @Test func `takes only the website from a client's request`() {
    let head =
      "GET /a?b=c HTTP/1.1\r\nCookie: a=b\r\nhOst: shop.example\r\nX-Forwarded-Proto: https\r\n\r\nHost: body.example\r\n"
    let request = ControlRequest(head: Array(head.utf8))
    #expect(request.host == "shop.example" && request.forwardedProto == "https")
    #expect(request == ControlRequest(head: Array(head.replacing("GET /a?b=c", with: "HEAD /").utf8)))
  }
}
