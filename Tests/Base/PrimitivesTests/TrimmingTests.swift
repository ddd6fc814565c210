// Trimming at one end or at both.

import Primitives
import Testing

@Suite struct TrimmingTests {
  @Test(arguments: [("", "", ""), ("  ", "", ""), ("a", "a", "a"), (" a b  ", " a b", "a b")])
  func `only the ends are trimmed`(text: String, withoutEnd: String, withoutEnds: String) {
    #expect(text.trimmingEnd(while: \.isWhitespace) == withoutEnd)
    #expect(text.trimmingEnds(while: \.isWhitespace) == withoutEnds)
  }
}
