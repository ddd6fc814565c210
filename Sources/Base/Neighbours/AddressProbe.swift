// Asks the network whether another machine has an address, by ARP or by neighbour discovery.

internal import Kernel
package import Primitives
internal import Wire

package enum AddressProbe {
  private static let roundCount = 3
  private static let roundTime = TimeSpan.milliseconds(200)
  /// A busy network may deliver other packets without end.
  private static let maximumReadCount = 256

  /// The hardware address of the machine that has `address`. Nil if none responds, or if this process may not ask.
  package static func owner(of address: IPAddress, on interface: String) -> String? {
    guard let link = (try? NetlinkConnection().links())?.first(where: { $0.name == interface }),
      link.hardwareAddress != 0
    else { return nil }
    return withUnsafeTemporaryAllocation(byteCount: NeighbourClaim.longestMessage, alignment: 8) { buffer in
      try? address.v4Value.map { try askByARP($0, link, buffer) } ?? askNeighbours(address, link, buffer)
    }?.description
  }

  private static func askByARP(_ address: UInt32, _ link: NetworkLink, _ buffer: UnsafeMutableRawBufferPointer) throws
    -> MACAddress?
  {
    let socket = try PacketSocket()
    try socket.watchClaims(of: [address])
    let probe = UnsafeMutableRawBufferPointer(rebasing: buffer[..<ARPAnnouncement.paddedByteCount])
    for _ in 0..<roundCount {
      ARPAnnouncement.encodeProbe(address: address, mac: MACAddress(link.hardwareAddress), into: probe)
      try socket.send(UnsafeRawBufferPointer(probe), interface: link.index)
      Terminal.pause(roundTime)
      for _ in 0..<maximumReadCount {
        guard let (count, interface) = socket.receive(buffer) else { break }
        let packet = ARPPacket(frame: UnsafeRawBufferPointer(rebasing: buffer[..<min(count, buffer.count)]))
        if let packet, interface == link.index, packet.senderAddress == address { return packet.sender }
      }
    }
    return nil
  }

  private static func askNeighbours(_ address: IPAddress, _ link: NetworkLink, _ buffer: UnsafeMutableRawBufferPointer)
    throws -> MACAddress?
  {
    let sender = try PacketSocket()
    let socket = try NeighbourSocket()
    let probe = UnsafeMutableRawBufferPointer(rebasing: buffer[..<NeighbourAdvertisement.byteCount])
    for _ in 0..<roundCount {
      NeighbourAdvertisement.encodeProbe(address: address, mac: MACAddress(link.hardwareAddress), into: probe)
      try sender.send(UnsafeRawBufferPointer(probe), interface: link.index)
      Terminal.pause(roundTime)
      for _ in 0..<maximumReadCount {
        guard let message = socket.receive(buffer) else { break }
        let claim = NeighbourClaim(
          message: UnsafeRawBufferPointer(rebasing: buffer[..<min(message.byteCount, buffer.count)]),
          source: message.source,
          hopLimit: message.hopLimit)
        if let claim, message.interface == link.index, claim.address == address { return claim.claimant }
      }
    }
    return nil
  }
}
