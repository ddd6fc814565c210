// Fuzzes the bytes that strangers and servers send to the core: identities, tokens and frames. Each identity has one spelling,
// frames do not depend on how the stream is cut, and no message changes the record of another server.

internal import Intents
internal import Primitives
internal import Zone

#if canImport(AgentKit)
  internal import AgentKit
  internal import Control
  @testable import ZoneFeature
#else
  package import Control

  /// The frame decoder names this type. Servers never send it, and the real one would bring the whole agent into a search's build.
  package enum ChannelMessage: Codable {
    case other(MessageValue)

    package init(from decoder: any Decoder) throws { throw CancellationError() }
    package func encode(to encoder: any Encoder) {}
  }
#endif

private func bodies(of reads: [ArraySlice<UInt8>]) -> [ArraySlice<UInt8>] {
  var decoder = ChannelFrameDecoder()
  var bodies: [ArraySlice<UInt8>] = []
  for read in reads {
    read.withUnsafeBytes { decoder.append($0) }
    while let body = try? decoder.nextBody(limit: ZoneFrame.maximumServerByteCount) { bodies.append(body) }
  }
  return bodies
}

private func admit(_ name: NodeName, _ facts: ServerFacts) {
  let (now, other, serial) = (Instant(nanoseconds: 0), NodeName("web-2")!, Serial(bytes: [1]))
  let (address, invitation) = (IPAddress("192.0.2.1")!, Invitation(round: 1, end: 9, nonce: "", labels: []))
  let record = ServerRecord(
    serial: Serial(bytes: [2]), name: other, labels: [], address: IPAddress("192.0.2.2")!,
    facts: ServerFacts(version: "", boot: "", keyIDs: []), WriteStamp(time: 1, author: other))
  var desk = ZoneDesk(node: NodeName("n1")!, register: .init(), reserved: .init(names: [], addresses: []), now: now)
  desk.merge(RegisterPart(records: [record]), now: now)
  try? desk.join(name, serial: serial, by: invitation, from: address, facts, now: now, unixNow: 0)
  try? desk.greet(name, serial: serial, on: LineID(1), from: address, facts, now: now, unixNow: 0)
  precondition(desk.register[other] == record, "another server's record has changed")
}

@_cdecl("fuzz_zone")
public func fuzzZoneInput(_ data: UnsafePointer<UInt8>, _ size: Int) -> CInt {
  let bytes = Array(UnsafeBufferPointer(start: data, count: size))
  if let identity = ZoneIdentity(bytes) {
    precondition(Array(identity.text.utf8) == bytes, "an identity has two spellings")
    let token = identity.token(key: Array(repeating: 7, count: 32))
    precondition(ZoneIdentity.read(token: token)?.identity == identity, "a token does not come back")
  }
  if let read = ZoneIdentity.read(token: String(decoding: bytes, as: UTF8.self)) {
    precondition(read.key.count == 32, "a token has a short key")
  }
  let whole = bodies(of: [bytes[...]])
  precondition(whole == bodies(of: [bytes[..<(size / 2)], bytes[(size / 2)...]]), "a cut changes the frames")
  // Most mutations spoil the length, so the rest is also read as one body.
  for body in Set(whole + [bytes.dropFirst(4)]) {
    if let join = try? ChannelFrame.decode(JoinMessage.self, from: body) { admit(join.name, join.facts) }
    if case .hello(let facts) = try? ChannelFrame.decode(ServerMessage.self, from: body) {
      admit(NodeName("web-1")!, facts)
    }
  }
  return 0
}
