// The members' clocks, and the time that follows from them.

import APIModel
import AgentKit
import Primitives
import Testing

@Suite struct `Clocks that differ` {
  private let n1: NodeName = NodeName("n1")!
  private let n2: NodeName = NodeName("n2")!
  private let n3: NodeName = NodeName("n3")!

  private func reading(ahead: Int64 = 0, after: Int64 = 0) -> ClockReading {
    let seconds: Int64 = 1_800_000_000 + after + ahead
    return ClockReading(unixNanoseconds: seconds * 1_000_000_000, boot: Instant(nanoseconds: after * 1_000_000_000))
  }

  private func time(_ others: Int64...) -> ClusterTime { ClusterTime(reading(), others: others.map { .seconds($0) }) }

  private func skews(_ first: Int64, _ second: Int64) -> ClockSkews {
    var skews: ClockSkews = ClockSkews()
    skews.note(n1, unixNanoseconds: reading(ahead: first).unixNanoseconds, now: reading())
    skews.note(n2, unixNanoseconds: reading(ahead: second).unixNanoseconds, now: reading())
    return skews
  }

  private func warnings(_ skews: ClockSkews) -> [Substring] {
    skews.conditions(on: n3, now: reading()).map { $0.message.prefix { $0 != ":" } }
  }

  @Test func `are warned of from five seconds on, in either direction`() {
    #expect(warnings(skews(4, -4)).isEmpty)
    #expect(
      warnings(skews(700, -10)) == [
        "the clock of n1 is 11 min ahead of n3's", "the clock of n2 is 10 s behind n3's",
      ])
    #expect(warnings(skews(700, 700)) == ["the clock of n3 is 11 min behind the majority's"])
  }

  @Test func `are not inferred from one report that waited, or from an absurd one`() {
    var skews: ClockSkews = skews(0, 0)
    skews.note(n1, unixNanoseconds: reading().unixNanoseconds, now: reading(after: 10))
    skews.note(n2, unixNanoseconds: .min, now: reading())
    #expect(warnings(skews).isEmpty)
  }

  @Test func `outvote a member at five minutes from the majority`() {
    for one in [time(300, 300), time(-300, -300), time(0, 900, 900, 901)] { #expect(one.isOutvoted) }
    for one in [time(), time(299, 299), time(0, 900), time(0, -900)] { #expect(!one.isOutvoted && !one.isDisputed) }
    #expect(time(-900, -900).trusted.unixSeconds == reading(ahead: -900).unixSeconds)
    #expect(time(0, 900).strictUnixNanoseconds == reading().unixNanoseconds)
  }

  @Test func `end invitations by the latest one without a majority`() {
    for one in [time(900), time(-900, 900), time(0, 900, 900)] {
      #expect(one.isDisputed && !one.isOutvoted && one.leadSeconds >= 900)
      #expect(one.strictUnixNanoseconds == reading(ahead: 900).unixNanoseconds)
    }
    #expect(time(-900).offset == .zero && time(60).offset == .seconds(60))
  }

  @Test(arguments: [-7_200, 7_200] as [Int64]) func `show a step of this node's clock at once`(step: Int64) {
    let now: ClockReading = reading(ahead: step, after: 1)
    #expect(skews(0, 0).time(at: now).trusted.unixSeconds == reading(after: 1).unixSeconds)
    #expect(reading().dated(by: now).unixSeconds == reading(ahead: step).unixSeconds)
  }

  @Test func `count an absent member for a day, but outvote only beside a present one`() {
    var skews: ClockSkews = skews(900, 900)
    skews.disconnect(n1)
    #expect(skews.time(at: reading(after: 60)).isOutvoted && skews.time(at: reading(after: 86_400)).isDisputed)
    skews.disconnect(n2)
    let alone: ClusterTime = skews.time(at: reading())
    #expect(!alone.isOutvoted && alone.agreedUnixNanoseconds == reading().unixNanoseconds)
    #expect(alone.strictUnixNanoseconds == reading(ahead: 900).unixNanoseconds)
  }

  @Test func `end invitations by the stored time if a member starts alone before it`() {
    var (before, after): (ClockSkews, ClockSkews) = (skews(900, 900), ClockSkews())
    after.restore(unixNanoseconds: before.followMajority(now: reading()), now: reading())
    let later: ClockReading = reading(after: 60)
    let (alone, expected): (ClusterTime, Int64) = (
      after.time(at: later), reading(ahead: 900, after: 60).unixNanoseconds
    )
    #expect(alone.strictUnixNanoseconds == expected && alone.agreedUnixNanoseconds == expected)
    #expect(after.followMajority(now: later) == expected)
    #expect(warnings(after) == ["the clock of n3 is 15 min behind the last majority's"])
    after.note(n1, unixNanoseconds: reading().unixNanoseconds, now: reading())
    #expect(after.followMajority(now: reading()) == reading().unixNanoseconds && warnings(after).isEmpty)
  }

  @Test func `are stored only if two agree, and an earlier or absurd stored time changes nothing`() {
    var disputed: ClockSkews = skews(900, -900)
    #expect(disputed.followMajority(now: reading()) == nil)
    for stored in [reading(ahead: -900).unixNanoseconds, .max] {
      var alone: ClockSkews = ClockSkews()
      alone.restore(unixNanoseconds: stored, now: reading())
      #expect(alone.time(at: reading()).strictUnixNanoseconds == reading().unixNanoseconds && warnings(alone).isEmpty)
    }
  }

  @Test func `delay the failback to a starting member until a majority is known`() {
    #expect(time().facts(memberCount: 3, isStarting: true).faults[.clockPending] != nil)
    #expect(time(900).facts(memberCount: 3, isStarting: true).faults[.clockPending] != nil)
    #expect(time(0).facts(memberCount: 3, isStarting: true) == CheckFacts(.clock, fault: nil))
    #expect(time(900).facts(memberCount: 2, isStarting: false) == CheckFacts())
  }
}
