// The datagram for facts that only some sites need: the others' certificates and forwarding addresses.

internal import Primitives

package struct SiteNote: Equatable, Sendable {
  /// Further names are left out.
  static let maximumNameCount = 256
  private static let magic: UInt32 = 0x4166_4E01

  let isReply: Bool
  let from: SiteID
  package let to: SiteID
  /// A reply repeats that of its question.
  let stamp: SiteMessage.Stamp
  /// In a reply: the sender forwards clients from this address, unless it is unspecified.
  var forwarder = IPAddress.anyV4
  /// Short hashes. The asking site lacks the certificates of these names, and a reply has those that its sender can serve.
  var names: [UInt32] = []
}

extension SiteNote {
  package var bytes: [UInt8] {
    var out = SiteMessage.Writer()
    out.put(Self.magic)
    out.putFlags([isReply])
    out.put(from.raw)
    out.put(to.raw)
    out.putStamp(stamp)
    out.putAddress(forwarder)
    out.put(UInt16(names.count))
    for name in names { out.put(name) }
    return out.bytes
  }

  /// Nil for other messages and broken bytes. Bytes after the message are left to later versions.
  package init?(_ bytes: ArraySlice<UInt8>) {
    var input = SiteMessage.Input(rest: bytes)
    guard input.take(UInt32.self) == Self.magic else { return nil }
    self.init(
      isReply: input.take(UInt8.self) & 1 != 0, from: SiteID(raw: input.take()), to: SiteID(raw: input.take()),
      stamp: input.takeStamp(), forwarder: input.takeAddress())
    let count = Int(input.take(UInt16.self))
    guard count <= Self.maximumNameCount else { return nil }
    for _ in 0..<count { names.append(input.take()) }
    if input.isBroken { return nil }
  }
}
