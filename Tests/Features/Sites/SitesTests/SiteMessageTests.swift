// The link's bytes stay as they are, and recorded messages prove nothing.

import Primitives
import Sites
import Testing

@Suite("Messages between sites") struct SiteMessageTests {
  private func node(_ own: String, names: Int = 1, boot: UInt64) -> SiteNode {
    let all = ["berlin", "helsinki", "witness"].map(SiteID.init)
    let terms = SiteTerms(
      own: SiteID(own), others: all.filter { $0 != SiteID(own) }, needsMajority: true, deadAfter: .seconds(1),
      names: (0..<names).map { .init(id: NameID("n\($0)"), prefer: all.dropLast(), failback: nil) })
    var node = SiteNode(terms, boot: boot, now: at(0))
    for name in terms.names { node.note(.fit, of: name.id) }
    node.setSpeaker(true, now: at(0))
    return node
  }

  private func at(_ milliseconds: Int64) -> Instant { Instant(nanoseconds: milliseconds * 1_000_000) }
  private func hex(_ bytes: [UInt8]) -> String { bytes.map { ($0 < 16 ? "0" : "") + String($0, radix: 16) }.joined() }

  @Test("an ask and its reply have these bytes, and no part of a message is one") func golden() {
    var (first, second) = (node("berlin", boot: 1), node("helsinki", boot: 2))
    let ask = first.step(now: at(100))[0]
    let reply = second.receive(ask, now: at(110))[0]
    #expect(
      hex(ask.bytes)
        == "416653016b75a05db0ba24b400000000000000010000000005f5e100000000000000000000000000000000000003e800"
        + "020000000000000000ffffffffffffffff00")
    #expect(
      hex(reply.bytes) == "41665301b0ba24b46b75a05d000000000000000200000000068e778000000000000000010000000005f5e100"
        + "03b0ba24b400000000ffffffff0000000000000000ffffffffffffffff00000000000000000201f0a254fad2e0eaaf0108ffffffff000000"
        + "000000000000000000000000000000")
    for bytes in [ask.bytes, reply.bytes] {
      #expect(SiteMessage(bytes[...])?.bytes == bytes && SiteMessage((bytes + [7])[...])?.bytes == bytes)
      #expect(bytes.indices.allSatisfy { SiteMessage(bytes[..<$0]) == nil })
    }
  }

  @Test("a recorded reply keeps no dead site alive") func replay() {
    var (first, second) = (node("berlin", boot: 1), node("helsinki", boot: 2))
    let reply = second.receive(first.step(now: at(100))[0], now: at(100))[0]
    for time in stride(from: 100, through: 1_200, by: 100) { _ = first.receive(reply, now: at(Int64(time))) }
    #expect(first.link(to: SiteID("helsinki"), now: at(1_200)).presence == .silent)
  }

  @Test("a lease counts from the ask, however late its grant comes") func lateGrant() {
    var (first, second) = (node("berlin", boot: 1), node("helsinki", boot: 2))
    for time in stride(from: Int64(100), through: 6_000, by: 100) {
      for reply in second.receive(first.step(now: at(time))[0], now: at(time)) {
        _ = first.receive(reply, now: at(time))
      }
    }
    let reply = second.receive(first.step(now: at(6_100))[0], now: at(6_100))[0]
    _ = first.receive(reply, now: at(6_900))
    let standing = first.standing(of: first.terms.names[0], now: at(6_900))
    #expect(standing.servesHere && standing.until == at(7_100))
  }

  @Test("the largest message fits a datagram of 1,232 bytes with its tag") func largest() {
    var (first, second) = (node("berlin", names: 32, boot: 1), node("helsinki", names: 32, boot: 2))
    var longest = 0
    for time in stride(from: Int64(100), through: 6_000, by: 100) {
      for reply in second.receive(first.step(now: at(time))[0], now: at(time)) {
        longest = max(longest, reply.bytes.count)
        _ = first.receive(reply, now: at(time))
      }
    }
    #expect((1_100...1_216).contains(longest))
  }
}
