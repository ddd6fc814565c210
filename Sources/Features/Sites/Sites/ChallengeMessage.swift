// The datagram that spreads the TXT value of an ACME challenge.

package import Primitives

package struct ChallengeMessage: Equatable, Sendable {
  package enum Kind: UInt8, Sendable {
    /// From the ordering node to its speaker.
    case request
    /// From a speaker to its members, and from the ordering site's speaker to the other sites.
    case offer
    /// From a member to its speaker.
    case nodeHolds
    /// Every node of `site` has the value. The ordering site's speaker passes it on to the ordering node.
    case siteHolds
  }

  /// A SHA-256 digest in base64url.
  private static let valueByteCount = 43
  private static let magic: [UInt8] = [0x41, 0x66, 0x43, 0x01]

  package var kind: Kind
  /// The sender's site, except in `siteHolds`.
  package var site: SiteID
  package var sender: NodeName
  package var value: String

  package init(_ kind: Kind, site: SiteID, sender: NodeName, value: String) {
    (self.kind, self.site, self.sender, self.value) = (kind, site, sender, value)
  }

  package var bytes: [UInt8] {
    var out = Self.magic + [kind.rawValue]
    for shift: UInt32 in [24, 16, 8, 0] { out.append(UInt8(truncatingIfNeeded: site.raw >> shift)) }
    out += value.utf8
    out.append(UInt8(sender.text.utf8.count))
    return out + sender.text.utf8
  }

  /// Nil for other messages and broken bytes. Bytes after the message are left to later versions.
  package init?(_ input: ArraySlice<UInt8>) {
    let valueEnd = 9 + Self.valueByteCount
    guard input.count > valueEnd, input.starts(with: Self.magic) else { return nil }
    let bytes = Array(input)
    let (value, name) = (bytes[9..<valueEnd], bytes[(valueEnd + 1)...].prefix(Int(bytes[valueEnd])))
    guard let kind = Kind(rawValue: bytes[4]), name.count == bytes[valueEnd],
      value.allSatisfy({ (45...122).contains($0) }),
      let sender = NodeName(String(decoding: name, as: UTF8.self))
    else { return nil }
    let site = SiteID(raw: bytes[5..<9].reduce(0) { $0 << 8 | UInt32($1) })
    self.init(kind, site: site, sender: sender, value: String(decoding: value, as: UTF8.self))
  }
}
