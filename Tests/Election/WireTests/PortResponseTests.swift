// Frames that Linux has sent from port 53 to port 61441.

import Primitives
import Testing
import Wire

private let v4 = "c0000233c000020b"
private let (server6, client6) = ("20010db8000000000000000000000051", "20010db8000000000000000000000011")
private let v6 = server6 + client6

private let samples: [(String, PortResponse.Kind?)] = [
  ("080045c00039cc5b00004001296a\(v4)03031063000000004500001df1a240004011c4eec000020bc0000233f0010035", .unreachable),
  ("0800450005dc74ce200040115c04\(v4)0035f001", .datagram),
  ("08004500022474ce00b940117f03\(v4)79797979", nil),
  (
    "080045000028000040004006b691\(v4)0035f00100000000c8471d605014000055b30000",
    .segment(sequence: 0xc847_1d5f, isReset: true)
  ),
  ("86dd6006215100393a40\(v6)010485c10000000060028ba400091140\(client6)\(server6)f0010035", .unreachable),
  ("86dd600acc7205b02c40\(v6)11000001df6efc9f0035f001", .datagram),
  ("86dd600acc7202382c40\(v6)110005a8df6efc9f79797979", nil),
  ("86dd6002cd0500140640\(v6)0035f001000000006a7a95d5501400005bee0000", .segment(sequence: 0x6a7a_95d4, isReset: true)),
]

struct PortResponseTests {
  @Test(arguments: ["6012", "5012"]) func `only an option names the segment size`(lengthAndFlags: String) {
    let head: String = "fab5455d0ddaae3b9b0db12d08004500002c0000400040060000\(v4)0035f00100000001c8471d60"
    let frame = RecordedTests.bytes("\(head)\(lengthAndFlags)ffff0000000002042300")
    #expect(PortResponse(frame: frame[...])?.segmentSize == (lengthAndFlags == "6012" ? 8_960 : nil))
  }

  @Test(arguments: samples) func `a response is read only with all its ports`(text: String, kind: PortResponse.Kind?) {
    let frame = RecordedTests.bytes("fab5455d0ddaae3b9b0db12d\(text)")
    let response = PortResponse(frame: frame[...])
    #expect(response?.kind == kind)
    #expect(frame.indices.allSatisfy { PortResponse(frame: frame[..<$0]) == nil })
    guard let response else { return }
    let ends = text.hasPrefix("0800") ? "192.0.2.51:53 192.0.2.11:61441" : "[2001:db8::51]:53 [2001:db8::11]:61441"
    #expect("\(response.server) \(response.client)" == ends)
    #expect(response.mac == 0xae3b_9b0d_b12d)
  }
}
