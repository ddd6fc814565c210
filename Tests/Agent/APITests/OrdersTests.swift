// The author that is recorded with a command.

import API
import Testing

@Suite("Operators' orders") struct OrdersTests {
  @Test("the user of the connection counts; root may name somebody else") func authors() {
    #expect(OrderAuthor.name("alice", isRoot: false, claimed: "root") == "alice")
    #expect(OrderAuthor.name("root", isRoot: true, claimed: "root") == "root")
    #expect(OrderAuthor.name("root", isRoot: true, claimed: nil) == "root")
    #expect(OrderAuthor.name("root", isRoot: true, claimed: "alice") == "root (for alice)")
  }
}
