// Fuzzes the link between sites behind its tag: no message traps a speaker or a follower, and its bytes are stable.

import Primitives
import Sites

@_cdecl("LLVMFuzzerTestOneInput")
public func fuzzSiteLink(_ data: UnsafePointer<UInt8>, _ size: Int) -> CInt {
  guard let message = SiteMessage(Array(UnsafeBufferPointer(start: data, count: size))[...]) else { return 0 }
  precondition(SiteMessage(message.bytes[...]) == message)
  let (own, other) = (message.to, message.from == message.to ? SiteID("other") : message.from)
  guard Set([own, other, SiteID("witness")]).count == 3 else { return 0 }
  let name = SiteTerms.Name(id: NameID("n0"), prefer: [own, other], failback: .seconds(1))
  for isSpeaker in [false, true] {
    let terms = SiteTerms(
      own: own, others: [other, SiteID("witness")], needsMajority: true, deadAfter: .seconds(1), names: [name])
    var now = Instant(nanoseconds: 100_000_000)
    var node = SiteNode(terms, boot: 1, now: now)
    node.note(.fit, of: name.id)
    for speaks in [isSpeaker, !isSpeaker] {
      node.setSpeaker(speaks, now: now)
      for reply in node.receive(message, now: now) + node.step(now: now) { precondition(reply.bytes.count <= 1_216) }
      _ = node.standing(of: name, now: now)
      now = now + terms.interval
    }
  }
  return 0
}
