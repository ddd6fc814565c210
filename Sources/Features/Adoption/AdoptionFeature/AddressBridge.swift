// keepalived removes its addresses when it stops and when it starts. A second copy on `lo` keeps the node answering meanwhile.

internal import Control
internal import Kernel
internal import Primitives
internal import Wire

struct AddressBridge {
  static let loopback: UInt32 = 1
  /// A copy outlasts a restart of the agent, and goes by itself if the agent stays away.
  private static let lifetime = AddressMark.longestLifetimeOnLoopback
  private static let announceEvery = TimeSpan.milliseconds(200)

  private var isRaised = false
  private var announceAt = Instant(nanoseconds: 0)

  /// Call again to prolong it. An address that others have put on `lo` is left alone.
  mutating func raise(_ vips: [VIPConfiguration]) throws {
    let netlink = try NetlinkConnection()
    let taken = try netlink.addresses().filter { $0.interface == Self.loopback && !isCopy($0) }.map(\.prefix.address)
    for address in vips.flatMap(\.addresses).map(\.address) where !taken.contains(address) {
      guard let prefix = AddressPrefix(address: address, length: address.bitCount) else { continue }
      isRaised = true
      try netlink.add(
        InterfaceAddress(interface: Self.loopback, prefix: prefix, isOurs: true, noPrefixRoute: true),
        lifetime: Self.lifetime)
    }
  }

  mutating func lower() throws {
    guard isRaised else { return }
    let netlink = try NetlinkConnection()
    for address in try netlink.addresses() where isCopy(address) { try netlink.remove(address) }
    isRaised = false
  }

  private func isCopy(_ address: InterfaceAddress) -> Bool { address.interface == Self.loopback && address.isOurs }

  /// For an address on `lo` the kernel answers no neighbour solicitation, nor ARP under `arp_ignore`. Announcements stand in.
  mutating func announce(_ vips: [VIPConfiguration]) throws {
    guard Clock.monotonic >= announceAt else { return }
    announceAt = Clock.monotonic + Self.announceEvery
    let links = try NetlinkConnection().links()
    let packets = try PacketSocket()
    for vip in vips {
      guard let link = links.first(where: { $0.name == vip.interface }), link.hardwareAddress != 0 else { continue }
      let answersARP = ["all", link.name].allSatisfy {
        (try? Files.read("/proc/sys/net/ipv4/conf/\($0)/arp_ignore"))?.first == UInt8(ascii: "0")
      }
      let mac = MACAddress(link.hardwareAddress)
      for address in vip.addresses.map(\.address) where address.family == .v6 || !answersARP {
        let count = address.family == .v4 ? ARPAnnouncement.paddedByteCount : NeighbourAdvertisement.byteCount
        let frame = UnsafeMutableRawBufferPointer.allocate(byteCount: count, alignment: 8)
        defer { frame.deallocate() }
        if let value = address.v4Value {
          ARPAnnouncement.encode(.request, address: value, mac: mac, into: frame)
        } else {
          NeighbourAdvertisement.encode(address: address, mac: mac, into: frame)
        }
        try packets.send(UnsafeRawBufferPointer(frame), interface: link.index)
      }
    }
  }
}
