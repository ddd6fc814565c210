// Whose orders are recorded, and why a VIP cannot be moved.

import API
import Control
import Primitives
import Testing

@Suite("Operators' orders") struct OrdersTests {
  @Test("the user of the connection counts; root may name somebody else") func authors() {
    #expect(OrderAuthor.name("alice", isRoot: false, claimed: "root") == "alice")
    #expect(OrderAuthor.name("root", isRoot: true, claimed: "root") == "root")
    #expect(OrderAuthor.name("root", isRoot: true, claimed: nil) == "root")
    #expect(OrderAuthor.name("root", isRoot: true, claimed: "alice") == "root (for alice)")
  }

  private let n1 = NodeName("n1")!
  private let n2 = NodeName("n2")!

  private func advice(
    draining: Bool = false, digest: UInt64 = 1, role: MemberConfiguration.Role = .voter, eligible: Bool = false
  ) -> String {
    func member(_ name: NodeName, _ draining: Bool, _ digest: UInt64) -> MemberStatus {
      MemberStatus(
        name: name, state: .alive, draining: draining, roundTrip: nil, lossIn: nil, lossOut: nil, lastHeardAgo: nil,
        configurationDigest: digest, intentsDigest: nil, softwareVersion: nil)
    }
    let status = ElectorStatus(
      vips: [
        VIPStatus(
          name: "web", holder: n1, role: .holder, sinceUnixNanoseconds: 0, cause: "", ineligible: nil,
          eligible: eligible ? [n1, n2] : [n1])
      ], members: [member(n1, false, 1), member(n2, draining, digest)], dropped: [:], worstStall: .zero,
      detectionTime: .zero,
      warnings: [])
    let members = [(n1, MemberConfiguration.Role.voter), (n2, role)].map {
      MemberConfiguration(name: $0, addresses: [IPAddress("192.0.2.11")!], role: $1)
    }
    return MoveAdvice.words("web", to: n2, why: "a handover is under way", status, members)
  }

  @Test("a member that may not hold a VIP: why, and what to do") func moves() {
    #expect(advice(eligible: true) == "web cannot be moved to n2: a handover is under way")
    // The elector's own words say that.
    #expect(advice(draining: true) == "web cannot be moved to n2: a handover is under way")
    #expect(advice(role: .witness).contains("n2 is not eligible, as its role is witness"))
    #expect(advice().hasSuffix("it fails a requirement of web (run afloat vips on n2 to see which requirement)"))
    #expect(advice(digest: 2).contains("its configuration file differs"))
  }
}
