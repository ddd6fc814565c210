// The search for the place at which a replica was started as a primary, and the history that the replica then reports.

import PostgreSQL
import Services
import Testing

@Suite struct `The search for a fork` {
  private let segmentSize: UInt64 = 0x100000
  /// The last term's WAL lies in four segments.
  private let stretch: Range<UInt64> = 0x100100..<0x480000
  private let marks = [Stretch(term: Term("1.n2"), start: 0), Stretch(term: Term("5.n1"), start: 0x100100)]
  private var history: History { History(identity: "7", stretches: marks, end: 0x480010, applied: 0x480000) }

  private func finished(stops: [UInt64], heartbeats: [UInt64], oldest: UInt64 = 0) -> ForkSearch {
    var search = ForkSearch(stretch: stretch, oldest: oldest)
    for _ in 0..<4 where search.result == nil {
      let part = search.nextPart(segmentSize: segmentSize)
      search.add(
        stops: stops.filter { part.contains($0) }, heartbeats: heartbeats.filter { part.contains($0) }, in: part)
    }
    return search
  }

  @Test func `reads backwards in overlapping parts, and gives no history before its end`() {
    var search = ForkSearch(stretch: stretch, oldest: 0)
    let first = search.nextPart(segmentSize: segmentSize)
    search.add(stops: [], heartbeats: [], in: first)
    let second = search.nextPart(segmentSize: segmentSize)
    let expected: [Range<UInt64>] = [0x400000..<0x480000, 0x300000..<0x402000]
    #expect([first, second] == expected)
    #expect(search.corrected(history) == nil)
  }

  @Test func `finds none on a replica that has only streamed`() {
    #expect(finished(stops: [], heartbeats: [0x470000]).corrected(history) == history)
    #expect(finished(stops: [], heartbeats: []).corrected(history) == history)
    #expect(ForkSearch(stretch: 500..<500, oldest: 0).corrected(history) == history)
  }

  @Test func `finds none at the checkpoint with which the leader shut down`() {
    #expect(finished(stops: [0x47FF88], heartbeats: [0x470000]).corrected(history) == history)
  }

  @Test func `finds none at a restart after which the term went on`() {
    #expect(finished(stops: [0x220000], heartbeats: [0x210000, 0x230000]).corrected(history) == history)
  }

  @Test func `finds the first start after the last check of the leader`() {
    let search = finished(stops: [0x150000, 0x220000, 0x230000, 0x410000], heartbeats: [0x210000])
    let stretches = marks + [Stretch(term: nil, start: 0x220000)]
    let expected = History(identity: "7", stretches: stretches, end: 0x480010, applied: 0x480000)
    #expect(search.result == ForkSearch.Result.at(0x220000))
    #expect(search.corrected(history) == expected)
  }

  @Test func `finds a start before the first check of the term`() {
    #expect(finished(stops: [0x100200], heartbeats: []).result == ForkSearch.Result.at(0x100200))
  }

  @Test func `credits nothing to the term if the WAL of its last check is gone`() {
    let search = finished(stops: [0x310000], heartbeats: [0x210000], oldest: 0x300000)
    let expected = marks + [Stretch(term: nil, start: 0x100100)]
    #expect(search.result == ForkSearch.Result.unknown)
    #expect(search.corrected(history)?.stretches == expected)
  }
}
