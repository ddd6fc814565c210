// Hexadecimal digits, as serials, keys and invitations use them.

import Testing
import Primitives

@Suite struct HexadecimalTests {
  @Test func everyByteComesBack() {
    #expect(Hexadecimal.text([0, 0x9a, 0xff]) == "009aff")
    #expect(Hexadecimal.bytes(Hexadecimal.text(0...255)) == Array(0...255))
  }

  @Test func `a number is padded, and never cut`() {
    #expect(Hexadecimal.text(0xbeef, digits: 6) == "00beef")
    #expect(Hexadecimal.text(0xbeef, digits: 1, uppercase: true) == "BEEF")
  }

  @Test func `percent-encoding keeps only visible ASCII`() {
    #expect(Hexadecimal.percentEncoded("a b%\n~é".utf8) { $0 != UInt8(ascii: "%") } == "a%20b%25%0A~%C3%A9")
  }

  @Test(arguments: ["0", "0g", "AB", "0 1", "é"])
  func otherTextIsRefused(text: String) { #expect(Hexadecimal.bytes(text) == nil) }
}
