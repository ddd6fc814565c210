// Histories, commit rules and the votes about a record.

import Primitives
import Services
import Testing

@Suite struct `How much of a record's history a copy holds` {
  private func reach(_ text: String, _ end: UInt64) -> Reach? { record.reach(of: history(text, end: end)) }

  @Test func `counts what the registered leader wrote above all of before`() throws {
    let before = try #require(reach("1.n1@0", 100))
    #expect(
      try #require(reach("1.n1@0 5.n1@98", 99)) > before, "its start is not registered, and may be a little earlier")
    #expect(try #require(reach("1.n1@0", 90)) < before)
    #expect(reach("1.n1@0", 130) == before, "what an earlier leader wrote alone counts for nothing")
  }

  @Test func `ends where a copy left it`() {
    #expect(reach("1.n1@0 4.n3@80", 500) == reach("1.n1@0", 80))
    #expect(reach("1.n1@0 5.n1@100 6.n2@120", 500) == reach("1.n1@0 5.n1@100", 120))
    #expect(reach("1.n1@0 -@80", 500) == reach("1.n1@0", 80), "a promotion that died before it could mark its data")
  }

  @Test func `is not known for data of another origin`() {
    #expect(record.reach(of: history("1.n1@0", end: 100, identity: "8")) == nil)
    #expect(reach("2.n2@0", 100) == nil)
  }

  @Test func `tells two promotions apart that began at one place`() {
    let one = history("1.n1@0 4.n2@80", end: 90)
    #expect(!one.isPrefix(of: history("1.n1@0 5.n1@80", end: 200)))
    #expect(one.isPrefix(of: history("1.n1@0 4.n2@80 6.n2@120", end: 200)))
    #expect(!history("1.n1@0 -@80", end: 90).isPrefix(of: history("1.n1@0 -@80", end: 200)))
    #expect(
      history("1.n1@0", end: 85, applied: 80).isPrefix(of: history("1.n1@0 5.n1@80", end: 200)), "a part of an entry")
    #expect(!history("1.n1@0", end: 85).isPrefix(of: history("1.n1@0 5.n1@80", end: 200)))
  }
}

@Suite struct `One commit rule for two` {
  /// All rules over four copies.
  static let rules: [CommitRule] = (0..<16).flatMap { (bits: Int) in
    let copies = (0..<4).filter { bits >> $0 & 1 == 1 }.map { node("n\($0)") }
    return (0...copies.count).map { CommitRule(copies: copies, acknowledgements: $0) }
  }

  private func holds(_ rule: CommitRule, _ bits: Int) -> Bool {
    let flushed = Dictionary(
      uniqueKeysWithValues: (0..<4).filter { bits >> $0 & 1 == 1 }.map { (node("n\($0)"), UInt64(9)) })
    return rule.holds(upTo: 9, flushed: flushed)
  }

  @Test func `implies both, whichever copies have a write, and can be met`() {
    for one in Self.rules {
      for other in Self.rules {
        let both = one.and(other)
        #expect(both.acknowledgements <= both.copies.count, "\(one) and \(other): \(both)")
        for bits in 0..<16 where holds(both, bits) {
          #expect(holds(one, bits) && holds(other, bits), "\(one) and \(other): \(both) is met by \(bits)")
        }
      }
    }
  }

  @Test func `does not wait for a copy that is left out`() {
    let before = CommitRule(copies: [node("n1"), node("n2")], acknowledgements: 1)
    let after = CommitRule(copies: [node("n1")], acknowledgements: 1)
    #expect(before.and(after) == after)
  }
}

@Suite struct `A voter of a record` {
  @Test func `takes nothing of an older term than it has sealed`() {
    var voter = RecordVoter()
    let first = voter.accept(StampedRecord(Stamp(term("5.n1")), record))
    let seals = ["6.n2", "6.n1", "6.n2"].map { voter.seal(term($0)) }
    let late = voter.accept(StampedRecord(Stamp(term("5.n1"), step: 1), record))
    #expect(first && !late)
    #expect(seals == [true, false, true])
    #expect(voter.accepted?.stamp == Stamp(term("5.n1")))
  }

  @Test func `takes no earlier step of a term after a later one`() {
    var voter = RecordVoter()
    let answers = [1, 0, 1].map { voter.accept(StampedRecord(Stamp(term("5.n1"), step: $0), record)) }
    #expect(answers == [true, false, true])
  }

  @Test func `that is new takes over records without a vote for them`() {
    var voter = RecordVoter(promised: term("6.n2"))
    voter.adopt(StampedRecord(Stamp(term("5.n1")), record))
    #expect(voter.accepted?.record == record && voter.promised == term("6.n2"))
    voter.adopt(StampedRecord(Stamp(term("4.n1")), record))
    #expect(voter.accepted?.stamp == Stamp(term("5.n1")))
  }
}

@Suite struct `A term` {
  @Test(arguments: ["", "n1", "1", "01.n1", "+1.n1", "-1.n1", "1.", "1.a b"]) func `is a counter and a node`(
    text: String
  ) {
    #expect(Term(text) == nil)
  }
  @Test func `may have a node with dots`() { #expect(Term("12.a.b")?.node == node("a.b")) }
}
