// Fuzzes the link between sites behind its tag: no message traps a speaker or a follower, and its bytes are stable.

import Primitives
import Sites

private func fuzzSideMessages(_ bytes: ArraySlice<UInt8>) {
  if let note = UpdateNote(bytes) { precondition(UpdateNote(note.bytes[...]) == note) }
  if let note = SiteNote(bytes) { precondition(SiteNote(note.bytes[...]) == note) }
  if let note = PortNote(bytes) { precondition(PortNote(note.bytes[...]) == note) }
  guard let message = AddressMessage(bytes) else { return }
  precondition(AddressMessage(message.bytes[...]) == message)
  let terms = SiteTerms(
    own: message.to, others: [message.from], needsMajority: false, deadAfter: .seconds(1), names: [])
  let (start, now) = (Instant(nanoseconds: 0), Instant(nanoseconds: 100_000_000))
  var (own, verifier) = (
    OwnAddress(stored: nil, boot: 1, now: start), AddressVerifier(of: message.from, boot: 1, now: start)
  )
  own.receive(message, terms, now: now)
  let reply = verifier.receive(message, from: Endpoint(address: IPAddress(v4: 0xc633_6401), port: 7), terms, now: now)
  precondition((reply?.bytes.count ?? 0) <= bytes.count)
}

@_cdecl("fuzz_sites")
public func fuzzSiteLink(_ data: UnsafePointer<UInt8>, _ size: Int) -> CInt {
  fuzzSideMessages(Array(UnsafeBufferPointer(start: data, count: size))[...])
  guard let message = SiteMessage(Array(UnsafeBufferPointer(start: data, count: size))[...]) else { return 0 }
  precondition(SiteMessage(message.bytes[...]) == message)
  // Further messages follow the first, so that parts of a report meet each other.
  let input = Array(UnsafeBufferPointer(start: data, count: size))
  let messages = input.indices.filter { input[$0] == input[0] }.compactMap { SiteMessage(input[$0...]) }.prefix(8)
  let (own, other) = (message.to, message.from == message.to ? SiteID("other") : message.from)
  guard Set([own, other, SiteID("witness")]).count == 3 else { return 0 }
  var name = SiteTerms.Name(id: NameID("n0"), prefer: [own, other], failback: .seconds(1))
  for (isSpeaker, isManual) in [(false, false), (true, false), (false, true), (true, true)] {
    name.isManual = isManual
    let terms = SiteTerms(
      own: own, others: [other, SiteID("witness")], needsMajority: size.isMultiple(of: 2), deadAfter: .seconds(1),
      names: [name])
    var now = Instant(nanoseconds: 100_000_000)
    var node = SiteNode(terms, boot: 1, now: now)
    node.note(.fit, of: name.id)
    for speaks in [isSpeaker, !isSpeaker] {
      node.setSpeaker(speaks, now: now)
      let replies = messages.flatMap { node.receive($0, now: now) }
      for reply in replies + node.step(now: now) { precondition(reply.bytes.count <= 1_216) }
      _ = node.standing(of: name, now: now)
      now = now + terms.interval
    }
  }
  return 0
}
