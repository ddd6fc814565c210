// The fields of a TCP segment that show the progress of a handshake.

package import Primitives

package struct Segment: Equatable, Sendable {
  package enum Kind: Sendable {
    case syn, synAck, other
    /// The sender aborts its connection.
    case reset
    /// A reset without an acknowledgement: the sender has got a segment for a connection that it does not have.
    case refusal
  }

  /// The longest IPv4 header, and TCP's header up to its flags.
  package static let readByteCount: Int = 74

  package let kind: Kind
  package let source: Endpoint
  package let destination: Endpoint
  package let sequence: UInt32
  package let acknowledgement: UInt32
  /// The bytes of data, and one more for a FIN.
  package let length: UInt32

  package init(
    _ kind: Kind, from source: Endpoint, to destination: Endpoint, sequence: UInt32, acknowledgement: UInt32 = 0,
    length: UInt32 = 0
  ) {
    (self.kind, self.source, self.destination) = (kind, source, destination)
    (self.sequence, self.acknowledgement, self.length) = (sequence, acknowledgement, length)
  }

  /// `packet` begins with its IP header. Nil for other protocols, later fragments and IPv6 extension headers.
  package init?(packet: UnsafeRawBufferPointer) {
    func number<Value: FixedWidthInteger & BitwiseCopyable>(_ offset: Int) -> Value {
      Value(bigEndian: packet.loadUnaligned(fromByteOffset: offset, as: Value.self))
    }
    guard packet.count >= 20 else { return nil }
    let isV4: Bool = packet[0] >> 4 == 4
    let start: Int = isV4 ? Int(packet[0] & 0xf) * 4 : 40
    guard start >= 20, packet.count >= start + 14, packet[isV4 ? 9 : 6] == 6,
      isV4 ? (number(6) as UInt16) & 0x1fff == 0 : packet[0] >> 4 == 6
    else { return nil }
    func address(v4: Int, v6: Int) -> IPAddress {
      isV4 ? IPAddress(v4: number(v4)) : IPAddress(v6High: number(v6), low: number(v6 + 8))
    }
    source = Endpoint(address: address(v4: 12, v6: 8), port: number(start))
    destination = Endpoint(address: address(v4: 16, v6: 24), port: number(start + 2))
    (sequence, acknowledgement) = (number(start + 4), number(start + 8))
    let end: Int = isV4 ? Int(number(2) as UInt16) : start + Int(number(4) as UInt16)
    let dataStart: Int = start + Int(packet[start + 12] >> 4) * 4
    length = UInt32(max(0, end - dataStart)) + UInt32(packet[start + 13] & 1)
    kind =
      switch packet[start + 13] & 0x16 {
      case 0x02: .syn
      case 0x12: .synAck
      case 0x10: .other
      case 0x14: .reset
      default: .refusal
      }
  }
}
