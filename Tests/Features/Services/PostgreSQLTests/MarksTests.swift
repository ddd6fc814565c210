// Which term wrote what, as PostgreSQL's data keeps it, through promotions that die half way.

import DebianPostgreSQL
import Primitives
import Services
import Testing

@testable import PostgreSQL

@Suite struct `Marks in the data` {
  private func term(_ text: String) -> Term { Term(text)! }

  private func marks(_ words: String) -> Marks { Marks(comment: Marks.prefix + words) }

  @Test func `are read as they were written`() {
    let text = Marks.prefix + "5.n1@0 -@4000 7.n2@5000"
    #expect(Marks(comment: text).comment == text)
    #expect(Marks(comment: text).stretches[1] == Stretch(term: nil, start: 4000))
    #expect(Marks(comment: "somebody's own words").stretches.isEmpty && Marks(comment: nil).stretches.isEmpty)
  }

  @Test(arguments: [
    ("1.n1@0", 600, true), ("1.n1@0", 500, false), ("1.n1@0 2.n3@500", 600, false), ("1.n1@0 -@500", 600, false),
    ("1.n1@0 3.n2@500", 600, false),
  ])
  func `allow a rewind only from a term that both know`(copy: String, end: UInt64, isAllowed: Bool) {
    let history = marks(copy).history("", switches: [], end: end, applied: end)
    #expect(marks("1.n1@0 3.n2@500").fork(of: history) == (isAllowed ? 500 : nil))
  }

  @Test func `begin with all that there is on a first start, and with the newest timeline later`() {
    var marks = Marks()
    _ = marks.add(term("1.n1"), switches: [], end: 300)
    #expect(marks.stretches == [Stretch(term: term("1.n1"), start: 0)])
    _ = marks.add(term("2.n2"), switches: [500], end: 900)
    #expect(marks.stretches.last == Stretch(term: term("2.n2"), start: 500))
    let isNew = marks.add(term("2.n2"), switches: [500], end: 950)
    #expect(!isNew)
    let isAgain = marks.add(term("2.n2"), switches: [500, 980], end: 990)
    #expect(isAgain, "it crashed, and was promoted again")
  }

  @Test func `make a copy of a leader follow it, also after a promotion that died`() {
    // n2 was killed when it had begun timeline 2 at 500, and was promoted again at 700.
    var leader = marks("1.n1@0")
    _ = leader.add(term("9.n2"), switches: [500, 700], end: 900)
    let there = leader.history("7", switches: [], end: 900, applied: 900)
    let copy = leader.history("7", switches: [500, 700], end: 900, applied: 900)
    #expect(copy.isPrefix(of: there))
    let other = marks("1.n1@0").history("7", switches: [], end: 600, applied: 600)
    #expect(!other.isPrefix(of: there), "its last part was written by n1, and the leader's by nobody knows whom")
    #expect(marks("1.n1@0").history("7", switches: [], end: 500, applied: 500).isPrefix(of: there))
  }

  @Test(arguments: [
    ("1.n1@0 3.n2@500", "1.n1@0", "1.n1@0 3.n2@500"), ("1.n1@0", "1.n1@0 3.n2@500", "1.n1@0 3.n2@500"),
    ("1.n1@0 3.n2@500", "8.db1@0 9.db2@70", "1.n1@0 3.n2@500"), ("", "1.n1@0", "1.n1@0"),
  ])
  func `ignore a restored dump, and take over those that an older release has stored`(
    own: String, ofRole: String, counted: String
  ) {
    #expect(Marks(comment: Marks.prefix + own, ofRole: Marks.prefix + ofRole).comment == Marks.prefix + counted)
  }

  @Test func `of another cluster's dump give way at the first start`() {
    var marks = Marks(ofRole: Marks.prefix + "8.db1@0 9.db2@7000")
    _ = marks.add(term("1.n1"), switches: [], end: 300)
    #expect(marks.stretches == [Stretch(term: term("1.n1"), start: 0)])
  }

  @Test func `leave the role, whose other comments stay`() {
    let text = Marks.prefix + "1.n1@0"
    let store = "comment on tablespace pg_global is '\(text)'"
    #expect(Marks(ofRole: text).statements == [store, "comment on role afloat is null"])
    #expect(Marks(comment: text, ofRole: "for replication").statements == [store])
  }

  @Test func `of WAL that is not replayed yet come from the leader, or are unknown`() {
    let (own, leader) = (marks("1.n1@0"), marks("1.n1@0 3.n2@500"))
    #expect(own.continued(by: nil, switches: [], end: 900)?.stretches == own.stretches)
    #expect(own.continued(by: nil, switches: [500], end: 900) == nil)
    #expect(own.continued(by: leader, switches: [500], end: 900)?.stretches == leader.stretches)
    #expect(own.continued(by: leader, switches: [], end: 900) == nil)
    #expect(own.continued(by: marks("1.n1@0 3.n1@500"), switches: [], end: 900)?.stretches.count == 2)
  }

  @Test func `are told by the history files of timelines`() {
    let text = "1\t0/3000148\tno recovery target specified\n\n2\t1/A0\tno recovery target specified\n"
    #expect(TimelineHistory(timeline: 3, text: text).switches == [0x300_0148, 0x1_0000_00A0])
  }
}

@Test(arguments: [(140_018, false), (150_012, false), (150_013, true), (170_004, false), (180_000, true)])
func `A server leads only from the version on that waits for its copies`(version: Int, mayLead: Bool) {
  #expect((InstalledCluster.obstacle(version: version, logLevel: "logical") == nil) == mayLead)
}
