// The deadlines of the kernel gate, as the elector that moves them and the guardian that shuts them see them: an array of
// 8-byte words in the memory of an eBPF map. A store takes effect with the next packet; no call into the kernel is needed.

internal import Glibc
package import Primitives
internal import Synchronization

/// How a host is reached on the link of a VIP. Without an IPv4 address it is asked for by IPv6, whatever the packets are.
package struct LinkAddresses: Hashable, Sendable {
  package var v4: IPAddress?
  package var v6: IPAddress

  package init(v4: IPAddress?, v6: IPAddress) {
    self.v4 = v4
    self.v6 = v6
  }
}

package final class GateDeadlines: @unchecked Sendable {
  // Unchecked: the mapping is only ever accessed through atomics, and lives as long as this object.
  private let descriptor: FileDescriptor
  private let words: UnsafeMutablePointer<Atomic<UInt64>>

  /// As CGate/kernel/GateLayout.h lays it out: the words of a kind, slot by slot, then those of the next.
  package static let slotCount = 256
  package static let wordCount = 22 * slotCount
  enum Kind: Int {
    case open, keep, pass, address, address6First, address6Last, serve, steer, view, link, accepted, node, quorum,
      absent, borrowed, translated, relay, relayAddress, relayAddress6First, relayAddress6Last, lease, primary
  }

  /// Maps an array that `KernelGate` made. Whoever holds its descriptor may; no privilege is needed.
  package init(mapping file: consuming FileDescriptor) throws(SystemError) {
    let address = mmap(nil, Self.wordCount * 8, PROT_READ | PROT_WRITE, MAP_SHARED, file.raw, 0)
    guard let address, address != MAP_FAILED else { throw .last("mmap the kernel gate's eBPF map") }
    descriptor = file
    // Atomic<UInt64> has the layout of the integer.
    words = address.bindMemory(to: Atomic<UInt64>.self, capacity: Self.wordCount)
  }

  deinit { munmap(words, Self.wordCount * 8) }

  /// For a child that is to map it as well.
  package var rawDescriptor: Int32 { descriptor.raw }

  /// From now until `deadline`, on `Clock.boot`, this node may answer for the slot's addresses. One that has passed opens
  /// nothing.
  package func open(_ slot: Int, until deadline: Instant) { store(deadline, .open, slot) }

  package func shut(_ slot: Int) { open(slot, until: Instant(nanoseconds: 0)) }

  /// IP packets pass until `deadline`, even while the slot is shut.
  package func serve(_ slot: Int, until deadline: Instant) { store(deadline, .serve, slot) }

  package func stopServing(_ slot: Int) {
    store(0, .serve, slot)
    stopSteering(slot)
  }

  /// A VIP with a quorum is fenced on further interfaces too.
  package func setQuorum(_ hasQuorum: Bool, _ slot: Int) { store(hasQuorum ? 1 : 0, .quorum, slot) }

  /// While the host has none of the slot's addresses, it may forward their packets on further interfaces.
  package func setAddressesAbsent(_ areAbsent: Bool, _ slot: Int) { store(areAbsent ? 1 : 0, .absent, slot) }

  /// Until `deadline`, the host may have the slot's addresses although the elector calls them absent.
  package func borrowAddresses(_ slot: Int, until deadline: Instant) { store(deadline, .borrowed, slot) }

  /// While NAT may lead the slot's flows to a container, further interfaces are fenced as if the host had the addresses.
  package func setTranslated(_ mayTranslate: Bool, _ slot: Int) { store(mayTranslate ? 1 : 0, .translated, slot) }

  /// While a service may be a primary here, members reach its ports only under the lease.
  package func setPrimary(_ mayBePrimary: Bool, _ slot: Int) { store(mayBePrimary ? 1 : 0, .primary, slot) }

  /// This node has the service's lease until `deadline`. A new leader needs its replicas before it opens the slot.
  package func holdLease(_ slot: Int, until deadline: Instant) { store(deadline, .lease, slot) }

  /// Everything, connections included.
  package func shutAll() {
    for slot in 0..<Self.slotCount {
      shut(slot)
      endConnections(slot)
      stopServing(slot)
      store(0, .lease, slot)
    }
  }

  package func deadline(of slot: Int) -> Instant {
    precondition((0..<Self.slotCount).contains(slot))
    return Instant(nanoseconds: Int64(clamping: words[slot].load(ordering: .acquiring)))
  }

  /// Shuts the slot; the TCP connections that this node has at its addresses go on until `deadline`. To find the way to their
  /// clients it asks in the name of `own`, its addresses on the same link; by ARP in nobody's name if it has none there.
  /// Until `strays` new connections are taken, and segments of others that it does not know dropped; from then on the first are
  /// dropped, and the second reset.
  package func shutKeepingConnections(_ slot: Int, until deadline: Instant, own: LinkAddresses, strays: Instant) {
    // A shut slot drops everything until the last store, whereas an open one would reset an earlier holder's connections.
    shut(slot)
    store(own, slot)
    dropStrays(slot, until: strays)
    store(deadline, .keep, slot)
  }

  /// While connections are kept. See `shutKeepingConnections`.
  package func dropStrays(_ slot: Int, until deadline: Instant) { store(deadline, .pass, slot) }

  /// While connections are kept, unknown segments go to `earlier`. `deadline` must be that of the last `passUnknown`.
  package func relayUnknown(_ slot: Int, to earlier: LinkAddresses?, until deadline: Instant) {
    guard let earlier else { return store(0, .relay, slot) }
    store(earlier, slot, in: (.relayAddress, .relayAddress6First, .relayAddress6Last))
    store(deadline, .relay, slot)
  }

  package func prolongConnections(_ slot: Int, until deadline: Instant) { store(deadline, .keep, slot) }

  /// Neither are connections kept nor is anything passed on.
  package func endConnections(_ slot: Int) {
    store(Instant(nanoseconds: 0), .keep, slot)
    stopPassing(slot)
    store(0, .relay, slot)
  }

  /// While the slot is open, segments of connections that this node does not know go to `previous`, the holder before it, until
  /// `deadline`.
  package func passUnknown(_ slot: Int, to previous: LinkAddresses, until deadline: Instant) {
    store(0, .keep, slot)
    store(previous, slot)
    store(deadline, .pass, slot)
  }

  package func stopPassing(_ slot: Int) { store(Instant(nanoseconds: 0), .pass, slot) }

  func store(
    _ addresses: LinkAddresses, _ slot: Int, in kinds: (Kind, Kind, Kind) = (.address, .address6First, .address6Last)
  ) {
    // The kernel wants them in network order.
    store(UInt64((addresses.v4?.v4Value ?? 0).bigEndian), kinds.0, slot)
    store(addresses.v6.high.bigEndian, kinds.1, slot)
    store(addresses.v6.low.bigEndian, kinds.2, slot)
  }

  func store(_ value: Instant, _ kind: Kind, _ slot: Int) {
    store(UInt64(max(0, value.nanoseconds)), kind, slot)
  }

  func store(_ value: UInt64, _ kind: Kind, _ slot: Int) {
    precondition((0..<Self.slotCount).contains(slot))
    words[kind.rawValue * Self.slotCount + slot].store(value, ordering: .releasing)
  }

  func load(_ kind: Kind, _ slot: Int) -> UInt64 {
    precondition((0..<Self.slotCount).contains(slot))
    return words[kind.rawValue * Self.slotCount + slot].load(ordering: .acquiring)
  }
}
