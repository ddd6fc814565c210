// The link between sites: its bytes, reports in parts, and release 0.3.0 at the other end.

import FoundationEssentials
import Primitives
import Simulator
import Sites
import Testing

@Suite("Reports in parts") struct LinkVersionTests {
  private func node(_ own: String, names: Range<Int>, boot: UInt64) -> SiteNode {
    let all = ["berlin", "helsinki", "witness"].map(SiteID.init)
    let terms = SiteTerms(
      own: SiteID(own), others: all.filter { $0 != SiteID(own) }, needsMajority: true, deadAfter: .seconds(1),
      names: names.map { .init(id: NameID("n\($0)"), prefer: all.dropLast(), failback: nil) })
    var node = SiteNode(terms, boot: boot, now: at(0))
    for name in terms.names { node.note(.fit, of: name.id) }
    node.setSpeaker(true, now: at(0))
    return node
  }

  private func at(_ milliseconds: Int64) -> Instant { Instant(nanoseconds: milliseconds * 1_000_000) }
  private func hex(_ bytes: [UInt8]) -> String { bytes.map { ($0 < 16 ? "0" : "") + String($0, radix: 16) }.joined() }

  /// One round over the wire. `lost` is a place among the replies.
  private func ask(_ asker: inout SiteNode, _ other: inout SiteNode, at time: Int64, lost: Int? = nil) {
    func sent(_ message: SiteMessage) -> SiteMessage? {
      #expect(message.bytes.count <= 1_216)
      return SiteMessage(message.bytes[...])
    }
    let replies = asker.step(now: at(time)).compactMap(sent).flatMap { other.receive($0, now: at(time)) }
    for (place, reply) in replies.compactMap(sent).enumerated() where place != lost {
      _ = asker.receive(reply, now: at(time))
    }
  }

  @Test("an ask, a part and a move have these bytes after their head") func golden() {
    var (first, second) = (node("berlin", names: 0..<1, boot: 1), node("helsinki", names: 0..<1, boot: 2))
    second.restore([NameID("n0"): Tenure(number: 7, isOwn: true)], now: at(0))
    first.move([NameID("n0")], to: SiteID("helsinki"), now: at(0))
    let sent = first.step(now: at(100))
    let messages = [sent[0], second.receive(sent[0], now: at(110))[0], sent[2]]
    let expected = [
      "0003e800020000000000000000ffffffffffffffff00",
      "03b0ba24b400000000ffffffff0000000000000000ffffffffffffffff00000000000000000201f0a254fad2e0eaaf0120ffffffff0000000007b0ba24b401"
        + "0000000000000000",
      "04b0ba24b401f0a254fad2e0eaaf0000",
    ]
    #expect(messages.map { hex(Array($0.bytes[44...])) } == expected)
    #expect(messages.allSatisfy { SiteMessage($0.bytes[...]) == $0 && SiteMessage($0.bytes.dropLast()) == nil })
  }

  @Test("256 names get their leases although every round loses a part") func parts() {
    var (first, second) = (node("berlin", names: 0..<256, boot: 1), node("helsinki", names: 0..<256, boot: 2))
    for round in 1...30 { ask(&first, &second, at: Int64(round) * 200, lost: round % 10) }
    #expect(first.standings(now: at(6_000)).count { $0.servesHere } == 256)
  }

  @Test("a recorded ask draws one datagram") func replay() {
    var (first, second) = (node("berlin", names: 0..<1, boot: 1), node("helsinki", names: 0..<256, boot: 2))
    let replies = second.receive(first.step(now: at(100))[0], now: at(100))
    #expect(replies.count == 1)
  }

  @Test("release 0.3.0 finds its list in an ask, and its flag in a report") func signals() {
    var (first, second) = (node("berlin", names: 0..<1, boot: 1), node("helsinki", names: 0..<1, boot: 2))
    let ask = first.step(now: at(100))[0]
    // After the head, the kind and the lease: an empty list, and the mark of the range.
    #expect(ask.bytes[47...48] == [0, 2])
    // After the head, the kind, the reply's fields, the range and the digest.
    #expect(second.receive(ask, now: at(100))[0].bytes[81] & 2 == 2)
  }

  @Test("an ask of release 0.3.0 has the same meaning with its repeated wishes") func repeatedWishes() {
    var first = node("berlin", names: 0..<1, boot: 1)
    let ask = first.step(now: at(100))[0]
    var bytes = ask.bytes
    bytes.replaceSubrange(47...47, with: [2] + [UInt8](repeating: 2, count: 16))
    #expect(SiteMessage(bytes[...]) == ask)
  }

  @Test("stored tenures of both releases are read") func stored() throws {
    let text = #"[{"isOwn":true,"number":3},{"isDisputed":true,"isOwn":false,"number":4,"site":{"raw":1802870877}}]"#
    let tenures = try JSONDecoder().decode([Tenure].self, from: Data(text.utf8))
    #expect(tenures[0] == Tenure(number: 3, isOwn: true))
    #expect(tenures[1].site == SiteID("berlin") && tenures[1].isDisputed == true)
  }

  @Test("the simulator finds each planted fault") func planted() {
    for (fault, seed) in [(SiteFault.servesAfterRestart, 9), (.arrivesEarly, 9), (.trustsOldParts, 4)] {
      #expect(SiteSimulation(seed: UInt64(seed), fault: fault.rawValue).violation != nil)
    }
  }

  @Test("after a move, a third site does not forward to the old site") func thirdSite() {
    #expect(SiteSimulation(seed: 36).violation == nil)
  }
}
