// A member with fewer certificates is reported after a grace period, even if its reports are sometimes late.

import CertificatesFeature
import Primitives
import Testing

@Suite struct `A member with fewer certificates` {
  @Test func `is reported after the grace period, which a late report does not restart`() {
    let (n1, n2) = (NodeName("n1")!, NodeName("n2")!)
    var comparison = CertificateComparison()
    func lacking(_ counts: [NodeName: Int?], at seconds: Int64) -> [String] {
      let now = Instant(nanoseconds: 0) + .seconds(seconds)
      comparison.note(counts, now: now)
      return comparison.lacking(now: now)
    }
    #expect(lacking([n1: 2, n2: 1], at: 0).isEmpty)
    #expect(lacking([n2: 1], at: 15).isEmpty)
    #expect(lacking([n1: 2, n2: 1], at: 20) == ["n2"])
    #expect(lacking([n1: 2], at: 21).isEmpty)
    #expect(lacking([n1: 2, n2: 2], at: 22).isEmpty)
    #expect(lacking([n1: 3, n2: 2], at: 23).isEmpty)
  }
}
