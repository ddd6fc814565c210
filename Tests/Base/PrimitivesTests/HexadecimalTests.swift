// Hexadecimal digits, as serials, keys and invitations use them.

import Testing
import Primitives

@Suite struct HexadecimalTests {
  @Test func everyByteComesBack() {
    #expect(Hexadecimal.text([0, 0x9a, 0xff]) == "009aff")
    #expect(Hexadecimal.bytes(Hexadecimal.text(0...255)) == Array(0...255))
  }

  @Test(arguments: ["0", "0g", "AB", "0 1", "é"])
  func otherTextIsRefused(text: String) { #expect(Hexadecimal.bytes(text) == nil) }
}
