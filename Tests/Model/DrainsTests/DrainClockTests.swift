// How long a drain has lasted, on nodes whose clocks differ.

import Drains
import Intents
import Primitives
import Testing

private let (n1, n2) = (NodeName("n1")!, NodeName("n2")!)
private func at(_ seconds: Int64) -> Instant { Instant(nanoseconds: 0) + .seconds(seconds) }
private func unix(_ seconds: Int64) -> Int64 { seconds * 1_000_000_000 }
/// Asked for at 10,000 s of the clock of the node that was asked, for a minute.
private let drain = DrainIntent(
  reason: "", sinceUnixNanoseconds: unix(10_000), deadlineUnixNanoseconds: unix(10_060), onDeadline: .force, by: "")

@Suite struct `The clock of drains` {
  @Test func `counts from when the node hears of a drain, whatever its time of day`() {
    var clock = DrainClock()
    clock.follow([n1: drain], now: at(100))
    #expect(!clock.isOver(n1, drain, now: at(159)) && clock.forced([n1: drain], now: at(159)) == [])
    #expect(clock.isOver(n1, drain, now: at(160)) && clock.forced([n1: drain], now: at(160)) == [n1])
    #expect(!clock.isOver(n1, drain, for: .seconds(10), now: at(169)))
    #expect(clock.isOver(n1, drain, for: .seconds(10), now: at(170)))
  }

  @Test func `takes the word of a node that has known of it for longer`() {
    var clock = DrainClock()
    clock.follow([n1: drain], now: at(100))
    clock.hear([.init(node: n1, sinceUnixNanoseconds: unix(10_000), elapsed: .seconds(50))], now: at(101))
    #expect(clock.elapsed(of: n1, now: at(101)) == .seconds(50))
    clock.hear([.init(node: n1, sinceUnixNanoseconds: unix(10_000), elapsed: .seconds(3))], now: at(102))
    clock.hear([.init(node: n1, sinceUnixNanoseconds: unix(9), elapsed: .seconds(900))], now: at(102))
    #expect(clock.elapsed(of: n1, now: at(102)) == .seconds(51), "neither a later word nor one of another drain counts")
  }

  @Test func `ends nothing by the time of day after a restart before others could speak`() {
    var clock = DrainClock()
    // This node's clock is 700 s ahead.
    clock.follow([n1: drain], now: at(5), unixNow: unix(10_710))
    #expect(!clock.isOver(n1, drain, now: at(9)) && clock.ages(now: at(9)) == [])
    clock.hear([.init(node: n1, sinceUnixNanoseconds: unix(10_000), elapsed: .seconds(12))], now: at(9))
    #expect(!clock.isOver(n1, drain, now: at(56)) && clock.isOver(n1, drain, now: at(57)))
    // Nobody else is there.
    var alone = DrainClock()
    alone.follow([n1: drain], now: at(5), unixNow: unix(10_030))
    #expect(!alone.isOver(n1, drain, now: at(34)) && alone.isOver(n1, drain, now: at(35)))
    #expect(alone.ages(now: at(10)).map(\.elapsed) == [.seconds(35)])
  }

  @Test func `begins anew with another drain of the node, and has no end without a deadline`() {
    var clock = DrainClock()
    clock.follow([n1: drain], now: at(0))
    clock.follow([:], now: at(50))
    var next = drain
    next.sinceUnixNanoseconds = unix(10_050)
    next.deadlineUnixNanoseconds = nil
    clock.follow([n1: next], now: at(55))
    #expect(clock.elapsed(of: n1, now: at(60)) == .seconds(5) && !clock.isOver(n1, next, now: at(1_000_000)))
  }
}
