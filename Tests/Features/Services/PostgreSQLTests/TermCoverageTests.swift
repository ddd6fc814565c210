// The parts of a server's WAL that were written outside the service's terms.

import Services
import Testing

@testable import PostgreSQL

@Suite struct `The WAL outside the terms` {
  /// The leader has the WAL up to 100, and this server's ends at 900.
  private func coverage(_ marks: String, switches: [UInt64] = []) -> TermCoverage {
    let history = Marks(comment: Marks.prefix + marks).history("7", switches: switches, end: 900, applied: 900)
    return TermCoverage(history: history, start: 100, firstTerm: Term("5.n1"))
  }

  @Test func `is empty after an ordinary failover`() { #expect(coverage("1.n1@0 5.n1@50 6.n1@300").gaps.isEmpty) }

  @Test func `begins at a promotion by hand`() { #expect(coverage("5.n1@0", switches: [400]).gaps == [400..<900]) }

  @Test func `is everything from before the first start`() { #expect(coverage("1.n1@0 4.n2@50").gaps == [100..<900]) }

  @Test func `lasts from a stop to the next sign of a term`() {
    var coverage = coverage("5.n1@0 6.n1@300")
    (coverage.stops, coverage.heartbeats) = ([200, 500, 700], [150, 600])
    #expect(coverage.gaps == [200..<300, 500..<600, 700..<900])
  }

  @Test func `is everything that the leader lacks after commits without replicas`() {
    var coverage = coverage("5.n1@0")
    coverage.loneCommitsEnd = .max
    #expect(coverage.gaps == [100..<900])
  }

  @Test func `ends with the promotion that follows such commits`() {
    var coverage = coverage("5.n1@0")
    coverage.loneCommitsEnd = 300
    #expect(coverage.gaps == [100..<300])
    coverage.loneCommitsEnd = 80
    #expect(coverage.gaps.isEmpty)
  }

  @Test func `has no end again after further such commits`() {
    var state = StoredState()
    state.loneCommitsEnd = 300
    state.hadLoneCommits = true
    #expect(state.loneCommitsEnd == nil)
  }
}
