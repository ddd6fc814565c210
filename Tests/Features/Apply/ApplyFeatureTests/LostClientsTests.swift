// The rule by which missing clients fail a trial.

import ApplyFeature
import Control
import Primitives
import Testing

@Suite struct `The clients of a trial` {
  func figures(_ counts: [String: UInt64], requests: UInt64 = 0) -> BalancerFigures {
    let listeners = counts.map {
      ListenerFigures(
        name: $0, connections: 0, accepted: $1, requests: requests, refused: 0, splicedBytes: 0,
        traffic: TrafficFigures(),
        endings: [:])
    }
    return BalancerFigures(taken: 0, listeners: listeners)
  }

  func isLost(rate: UInt64 = 100, moved: Set<String> = ["web"], _ counts: (UInt64) -> [String: UInt64]) -> Bool {
    let start = Instant(nanoseconds: 1_000_000_000)
    var clients = LostClients(
      from: figures(["web": 0, "mail": 0]), to: figures(["web": rate, "mail": rate]), moved: moved, now: start)
    let verdicts = (1...5).map {
      clients.judge(figures(counts(UInt64($0)), requests: UInt64($0) * 1_000), now: start + .seconds($0))
    }
    return if case .lost? = verdicts.last { true } else { false }
  }

  @Test func `are lost when a busy listener moves and falls quiet`() {
    #expect(isLost { ["web": 100, "mail": 100 + $0] })
    #expect(isLost { ["mail": 100 + $0] })
  }

  @Test func `are not lost if they follow, were few, or pause by themselves`() {
    #expect(!isLost { ["web": 100 + $0] })
    #expect(!isLost { ["renamed": $0] })
    #expect(!isLost(rate: 2) { _ in ["web": 2] })
    #expect(!isLost(moved: []) { _ in ["web": 100] })
  }

  @Test(arguments: ["web", "mail"]) func `still arrive at the listener that blocks them`(_ listener: String) {
    let start = Instant(nanoseconds: 1_000_000_000)
    var clients = LostClients(from: figures(["web": 0]), to: figures(["web": 100]), moved: ["web"], now: start)
    let verdict = clients.judge(figures(["web": 100]), blocked: [listener: 400], now: start + .seconds(4))
    #expect((verdict == .arriving) == (listener == "web"))
  }

  @Test func `are lost although an open connection stays busy`() {
    let start = Instant(nanoseconds: 1_000_000_000)
    var clients = LostClients(
      from: figures(["web": 0]), to: figures(["web": 2], requests: 80), moved: ["web"], now: start)
    let verdict = clients.judge(figures(["web": 2], requests: 400), now: start + .seconds(4))
    #expect(verdict != .arriving)
  }
}
