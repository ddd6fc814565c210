// The Ethernet frames that probe a neighbour, and the filters for their responses: ARP, neighbour discovery and ICMP echoes.

package import Primitives

package struct ProbeFrames: Sendable {
  package enum Kind: CaseIterable, Sendable { case echo4, echo6, discovery, arp }

  package struct Ends: Sendable {
    let source: IPAddress
    let ownMAC: UInt64
    let target: IPAddress
    /// Nil asks the whole link.
    let mac: UInt64?

    package init(from source: IPAddress, at ownMAC: UInt64, to target: IPAddress, at mac: UInt64?) {
      (self.source, self.ownMAC, self.target, self.mac) = (source, ownMAC, target, mac)
    }
  }

  /// The first fragment's payload. Both parts of 1,500 bytes fit the smallest MTU of a member.
  private static let fragmentByteCount = 744

  /// Random, so that strangers cannot fill the sockets' buffers with echoes.
  private let token: UInt32

  package init(token: UInt32) { self.token = token }

  /// A response has these 16-bit values at these offsets.
  package func filter(for kind: Kind) -> (etherType: UInt16, fields: [Int: UInt16]) {
    let (high, low) = (UInt16(token >> 16), UInt16(token & 0xffff))
    switch kind {
    case .echo4: return (ProbeResponse.ipv4, [34: 0, 38: high, 42: low])
    case .echo6: return (ProbeResponse.ipv6, [54: 0x8100, 58: high, 62: low])
    case .discovery: return (ProbeResponse.ipv6, [20: 0x3aff, 54: 0x8800])
    case .arp: return (ProbeResponse.arp, [18: 0x0604, 20: 2])
    }
  }

  /// `size` is that of the IP packet; nil makes a small one. Only IPv4 echoes are fragmented.
  package func echo(_ ends: Ends, serial: UInt32, size: Int?, isFragmented: Bool, hopLimit: UInt8) -> [[UInt8]] {
    let target: IPAddress = ends.target
    var message: [UInt8] = [target.family == .v4 ? 8 : 128, 0, 0, 0]
    message += [bytes(token >> 16, 2), bytes(serial, 2), bytes(token, 2), bytes(serial, 4)].joined()
    message += [UInt8](repeating: 0, count: (size.map { $0 - (target.family == .v4 ? 20 : 40) } ?? 28) - message.count)
    guard target.family == .v4 else {
      return [icmp6(message, ends, to: target, mac: ends.mac ?? 0, hopLimit: hopLimit)]
    }
    message[2..<4] = checksum(message)[...]
    let cut = Self.fragmentByteCount
    let parts = !isFragmented ? [(0, message[...])] : [(0x2000, message[..<cut]), (cut / 8, message[cut...])]
    return parts.map { fragment, payload in
      var head: [UInt8] = [0x45, 0]
      head += [bytes(20 + payload.count, 2), bytes(serial, 2), bytes(fragment, 2)].joined()
      head += [[hopLimit, 1, 0, 0], ends.source.bytes, target.bytes].joined()
      head[10..<12] = checksum(head)[...]
      return frame(ProbeResponse.ipv4, ends, mac: ends.mac ?? 0, [head, Array(payload)])
    }
  }

  /// An ARP request or a neighbour solicitation, padded to nearly `size` bytes behind the Ethernet header.
  package func solicitation(_ ends: Ends, size: Int = 0) -> [UInt8] {
    let (own, target) = (bytes(ends.ownMAC, 6), ends.target)
    if target.family == .v4 {
      let request: [UInt8] = [0, 1, 8, 0, 6, 4, 0, 1]
      return frame(
        ProbeResponse.arp, ends, mac: ends.mac ?? .max,
        [request, own, ends.source.bytes, bytes(0, 6), target.bytes, [UInt8](repeating: 0, count: max(0, size - 28))])
    }
    let suffix: UInt64 = target.low & 0xff_ffff
    let group = IPAddress(v6High: 0xff02 << 48, low: 0x1_ff00_0000 | suffix)
    var message: [[UInt8]] = [[135], bytes(0, 7), target.bytes, [1, 1], own]
    // Receivers skip the experimental option 253, whose length counts in units of eight bytes.
    if case let units = min(255, (size - 72) / 8), units > 0 {
      message += [[253, UInt8(units)], [UInt8](repeating: 0, count: 8 * units - 2)]
    }
    return icmp6(
      Array(message.joined()), ends, to: ends.mac == nil ? group : target,
      mac: ends.mac ?? 0x3333_ff00_0000 | suffix,
      hopLimit: 255)
  }

  private func icmp6(_ body: [UInt8], _ ends: Ends, to target: IPAddress, mac: UInt64, hopLimit: UInt8)
    -> [UInt8]
  {
    let (addresses, length) = (ends.source.bytes + target.bytes, bytes(body.count, 2))
    var message = body
    message[2..<4] = checksum(Array([addresses, length, [0, 58], body].joined()))[...]
    return frame(ProbeResponse.ipv6, ends, mac: mac, [[0x60, 0, 0, 0], length, [58, hopLimit], addresses, message])
  }

  private func frame(_ type: UInt16, _ ends: Ends, mac: UInt64, _ parts: [[UInt8]]) -> [UInt8] {
    let head = [bytes(mac, 6), bytes(ends.ownMAC, 6), bytes(type, 2)]
    let frame = Array((head + parts).joined())
    return frame + [UInt8](repeating: 0, count: max(0, 60 - frame.count))
  }

  private func bytes(_ value: some FixedWidthInteger, _ count: Int) -> [UInt8] {
    (0..<count).reversed().map { (place: Int) in UInt8(truncatingIfNeeded: value >> (8 * place)) }
  }

  private func checksum(_ data: [UInt8]) -> [UInt8] {
    var sum = 0
    for (index, byte) in data.enumerated() { sum += Int(byte) * (index.isMultiple(of: 2) ? 256 : 1) }
    while sum > 0xffff { sum = sum >> 16 + sum & 0xffff }
    return bytes(~sum, 2)
  }
}
