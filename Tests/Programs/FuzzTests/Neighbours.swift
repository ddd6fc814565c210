// Fuzzes what reads ARP frames and neighbour discovery of strangers. The first byte chooses: an ARP frame follows it, or a hop
// limit, a source address and an ICMPv6 message. The same bytes are also read as the response to a direct server's probe, and as a
// client's TCP segment.

internal import Handshakes
internal import Primitives
internal import Wire

@_cdecl("fuzz_neighbours")
public func fuzzNeighbours(_ data: UnsafePointer<UInt8>, _ size: Int) -> CInt {
  guard size >= 1 else { return 0 }
  let bytes = UnsafeRawBufferPointer(start: data + 1, count: size - 1)
  if data[0] & 1 == 0 { arp(bytes) } else { discovery(bytes) }
  probeResponse(Array(UnsafeBufferPointer(start: data, count: size)).dropFirst())
  let head = UnsafeRawBufferPointer(rebasing: bytes.prefix(Segment.readByteCount))
  require(Segment(packet: bytes) == Segment(packet: head), "a segment depends on bytes that the agent does not read")
  return 0
}

func probeResponse(_ frame: ArraySlice<UInt8>) {
  let response = ProbeResponse(frame: frame)
  let read = Array(frame.prefix(ProbeResponse.readByteCount))
  require(response == ProbeResponse(frame: read[...]), "the response depends on bytes that the agent does not read")
  let start = Array(frame.prefix(PortResponse.readByteCount))
  require(PortResponse(frame: frame) == PortResponse(frame: start[...]), "a port's response depends on unread bytes")
  require(response == nil || frame.count >= 42, "a response without all its bytes")
  if case .neighbour(_, let mac) = response { require(mac >> 48 == 0, "a hardware address has 6 bytes") }
}

func arp(_ bytes: UnsafeRawBufferPointer) {
  guard let packet = ARPPacket(frame: bytes) else { return }
  require(bytes.count >= ARPAnnouncement.byteCount, "a packet without all its bytes")
  require(bytes[12] == 8 && bytes[13] == 6, "what is no ARP was read as ARP")
  var sender = packet.sender.value
  for offset in stride(from: 27, through: 22, by: -1) {
    require(bytes[offset] == UInt8(truncatingIfNeeded: sender), "the sender is another")
    sender >>= 8
  }
  require(packet.sender.description.utf8.count == 17, "a hardware address has 17 characters")
}

func discovery(_ bytes: UnsafeRawBufferPointer) {
  guard bytes.count >= 17 else { return }
  func word(_ offset: Int) -> UInt64 {
    UInt64(bigEndian: bytes.loadUnaligned(fromByteOffset: offset, as: UInt64.self))
  }
  let source = IPAddress(v6High: word(1), low: word(9))
  let message = UnsafeRawBufferPointer(rebasing: bytes[17...])
  // Most inputs would end at the hop limit otherwise.
  let hops = bytes[0] == 0 ? nil : Int(bytes[0] | 0xf0)
  guard let claim = NeighbourClaim(message: message, source: source, hopLimit: hops) else { return }
  require(hops == 255, "it came through a router")
  require(message.count >= 32, "no option fits")
  require(message[0] == 135 || message[0] == 136, "another message claims something")
  require(claim.address.isHost, "nobody can have that address")
  require(message[0] == 136 || claim.address == source, "a solicitation claims another's address")
}
