// Reads a server's response to a SYN or a datagram. Any host on the link can send these frames.

package import Primitives

package struct PortResponse: Equatable, Sendable {
  package enum Kind: Equatable, Sendable {
    /// A SYN-ACK or a reset, with the sequence number of its SYN.
    case segment(sequence: UInt32, isReset: Bool)
    case datagram
    /// An ICMP error says that the UDP port is closed.
    case unreachable
  }

  /// No response needs more.
  package static let readByteCount: Int = 106

  package let kind: Kind
  package let server: Endpoint
  package let client: Endpoint
  /// The frame's sender.
  package let mac: UInt64
  /// The largest segment that a SYN-ACK invites. Linux and Windows make it the first option.
  package let segmentSize: Int?

  package init(_ kind: Kind, server: Endpoint, client: Endpoint, mac: UInt64, segmentSize: Int? = nil) {
    (self.kind, self.server, self.client, self.mac, self.segmentSize) = (kind, server, client, mac, segmentSize)
  }

  /// A "port unreachable" has these 16-bit values at these offsets.
  package static func errorFilter(for family: IPAddress.Family) -> (etherType: UInt16, fields: [Int: UInt16]) {
    family == .v4 ? (ProbeResponse.ipv4, [34: 0x0303]) : (ProbeResponse.ipv6, [54: 0x0104])
  }

  package init?(frame: ArraySlice<UInt8>) {
    guard let packet: Packet = Packet(frame.dropFirst(14)) else { return nil }
    let (body, isV4): (ArraySlice<UInt8>, Bool) = (packet.body, packet.source.address.family == .v4)
    let mac: UInt64 = frame.number(at: 6, 6)
    if packet.transport == 6, body.count >= 20, case let flags = body.number(at: 13, 1) & 0x16,
      [0x12, 0x14].contains(flags)
    {
      let sequence: UInt32 = UInt32(body.number(at: 8, 4)) &- 1
      let hasSize: Bool = body.count >= 24 && body.number(at: 12, 1) >> 4 > 5 && body.number(at: 20, 2) == 0x0204
      self.init(
        .segment(sequence: sequence, isReset: flags == 0x14), server: packet.source, client: packet.target, mac: mac,
        segmentSize: hasSize ? Int(body.number(at: 22, 2)) : nil)
    } else if packet.transport == 17 {
      self.init(.datagram, server: packet.source, client: packet.target, mac: mac)
    } else if packet.transport == (isV4 ? 1 : 58), body.number(at: 0, 2) == (isV4 ? 0x0303 : 0x0104),
      let quoted: Packet = Packet(body.dropFirst(8).prefix(44)), quoted.transport == 17
    {
      self.init(.unreachable, server: quoted.target, client: quoted.source, mac: mac)
    } else {
      return nil
    }
  }
}

/// An IP packet without options, or the first fragment of one.
private struct Packet {
  let transport: UInt64
  let source: Endpoint
  let target: Endpoint
  let body: ArraySlice<UInt8>

  init?(_ bytes: ArraySlice<UInt8>) {
    let addresses: [IPAddress]
    if bytes.first == 0x45, bytes.number(at: 6, 2) & 0x1fff == 0 {
      addresses = [12, 16].map { IPAddress(v4: UInt32(bytes.number(at: $0, 4))) }
      (transport, body) = (bytes.number(at: 9, 1), bytes.dropFirst(20))
    } else if bytes.number(at: 0, 1) >> 4 == 6 {
      addresses = [8, 24].map { IPAddress(v6High: bytes.number(at: $0, 8), low: bytes.number(at: $0 + 8, 8)) }
      let isCutDatagram: Bool = bytes.number(at: 6, 1) == 44 && bytes.number(at: 40, 4) == 0x1100_0001
      (transport, body) = isCutDatagram ? (17, bytes.dropFirst(48)) : (bytes.number(at: 6, 1), bytes.dropFirst(40))
    } else {
      return nil
    }
    guard body.count >= 4 else { return nil }
    source = Endpoint(address: addresses[0], port: UInt16(body.number(at: 0, 2)))
    target = Endpoint(address: addresses[1], port: UInt16(body.number(at: 2, 2)))
  }
}
