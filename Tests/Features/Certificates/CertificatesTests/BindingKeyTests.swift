// The forms of an external account binding's key.

import Certificates
import Testing

@Suite struct BindingKeyTests {
  @Test(arguments: ["-_8", "+/8=", " -_8=\r\n"]) func `both alphabets are read`(_ text: String) {
    #expect(BindingKey.parse(Array(text.utf8)) == [0xfb, 0xff])
  }

  @Test(arguments: ["", "==", "AAAAA", "AA AA", "AA=A", "kid:AAAA", "ÄAA"]) func `other text is refused`(_ text: String)
  {
    #expect(BindingKey.parse(Array(text.utf8)) == nil)
  }
}
