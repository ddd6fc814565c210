// Packets in which others claim an address that this node holds: ARP, and neighbour discovery for IPv6.

import ClusterNode
import Control
import Election
import Kernel
import Membership
import Primitives
import Reporting
import Wire

extension Hands {
  /// So many packets are looked at in one go; the rest waits its turn, and beyond the socket's buffer is lost.
  static let claimsAtOnce = 64

  /// At the start and after a reload: packets about these VIPs' addresses arrive from now on.
  func watchClaims() {
    let addresses = names.vips.compactMap { $0 }.flatMap { $0.addresses.map(\.address) }
    do throws(SystemError) {
      try packets.watchClaims(of: (addresses + [plan.addresses[0]]).compactMap(\.v4Value))
    } catch {
      reporter.warn("cannot detect other machines that claim a VIP: \(error)")
    }
    guard addresses.contains(where: { $0.family == .v6 }) else { return }
    do throws(SystemError) { try openNeighbours() } catch {
      reporter.warn("cannot detect other machines that claim an IPv6 VIP: \(error)")
    }
  }

  /// Linux neither announces nor defends an IPv4 address, so a duplicate shows only when it is asked for.
  func probeForDuplicates(now: Instant) {
    _ = twin.takeEnd(isProbed: true, now: now)
    if plan.addresses[0].family == .v4, twin.takeProbe(heldSince: startedAt, now: now) {
      probe(plan.addresses[0], through: interfaces[plan.configuration.interfaces[0]])
    }
    for slot in vipSlots {
      guard let addresses = held[slot], let since = acquiringSince[slot], names.vips[slot]?.announcement ?? .arp == .arp
      else {
        continue
      }
      if claims[slot].takeEnd(isProbed: addresses.allSatisfy { $0.prefix.address.family == .v4 }, now: now) {
        announce(VIPIndex(slot))
      }
      guard claims[slot].takeProbe(heldSince: since, now: now) else { continue }
      // Without heartbeats, a second holder yields to this announcement, which also brings its clients here.
      guard hasCarrier else {
        announce(VIPIndex(slot))
        continue
      }
      // The response to an IPv6 probe goes to all nodes, and draws the clients to the other machine.
      let mayYield = isCutOff && (claims[slot].member != nil || lacksAddresses)
      for address in addresses where mayYield || address.prefix.address.family == .v4 {
        probe(address.prefix.address, through: interfaces.links.first { $0.index == address.interface })
      }
    }
  }

  func probeForHolders(now: Instant) {
    guard search.takeProbe(now: now) else { return }
    for case (let slot, let vip?) in names.vips.enumerated() where held[slot] == nil && vip.announcement == .arp {
      for prefix in vip.addresses { probe(prefix.address, through: interfaces[vip.interface]) }
    }
  }

  func probe(_ address: IPAddress, through link: NetworkLink?) {
    guard let link, link.hardwareAddress != 0 else { return }
    let byteCount = address.family == .v4 ? ARPAnnouncement.paddedByteCount : NeighbourAdvertisement.byteCount
    withUnsafeTemporaryAllocation(byteCount: byteCount, alignment: 8) { frame in
      if let value = address.v4Value {
        ARPAnnouncement.encodeProbe(address: value, mac: MACAddress(link.hardwareAddress), into: frame)
      } else {
        NeighbourAdvertisement.encodeProbe(address: address, mac: MACAddress(link.hardwareAddress), into: frame)
      }
      // The next probe makes up for a lost one.
      try? packets.send(UnsafeRawBufferPointer(frame), interface: link.index)
    }
  }

  /// A claim that was read, and by which interface it came.
  struct HeardClaim {
    let claim: NeighbourClaim
    let interface: UInt32
  }

  func readClaims(into heard: inout [HeardClaim]) {
    withUnsafeTemporaryAllocation(byteCount: ARPAnnouncement.paddedByteCount, alignment: 8) { room in
      for _ in 0..<Self.claimsAtOnce {
        guard let (count, interface) = packets.receive(room) else { return }
        let frame = UnsafeRawBufferPointer(rebasing: room[..<min(count, room.count)])
        guard let packet = ARPPacket(frame: frame) else { continue }
        let claim = NeighbourClaim(address: IPAddress(v4: packet.senderAddress), claimant: packet.sender)
        heard.append(HeardClaim(claim: claim, interface: interface))
      }
    }
  }

  func readNeighbours(into heard: inout [HeardClaim]) {
    withUnsafeTemporaryAllocation(byteCount: NeighbourClaim.longestMessage, alignment: 8) { room in
      for _ in 0..<Self.claimsAtOnce {
        guard let received = neighbours?.receive(room) ?? nil else { return }
        let message = UnsafeRawBufferPointer(rebasing: room[..<min(received.byteCount, room.count)])
        guard
          let claim = NeighbourClaim(message: message, source: received.source, hopLimit: received.hopLimit)
        else { continue }
        heard.append(HeardClaim(claim: claim, interface: received.interface))
      }
    }
  }

  /// To be called when the orders that came before the claims have been carried out: who takes a VIP announces it as soon as it
  /// has been told so, and this node's release of it may still wait.
  func weigh(_ heard: [HeardClaim]) {
    for one in heard { weigh(one.claim, interface: one.interface, now: Clock.monotonic) }
  }

  private func weigh(_ claim: NeighbourClaim, interface: UInt32, now: Instant) {
    // A cloud's network, or a router with proxy ARP, responds for every address that it knows.
    for vip in plan.configuration.vips where vip.announcement != .arp {
      if vip.addresses.contains(where: { $0.address == claim.address }) { return }
    }
    let slot = held.firstIndex { held in
      held?.contains { $0.interface == interface && $0.prefix.address == claim.address } ?? false
    }
    // A bridge or a bond may show us our own packets.
    guard !interfaces.links.contains(where: { $0.hardwareAddress == claim.claimant.value }) else { return }
    if claim.address == plan.addresses[0], interfaces[plan.configuration.interfaces[0]]?.index == interface {
      let isKnown = twin.isShown(now: now)
      _ = twin.note(claim.claimant, now: now)
      if !isKnown, let twinFault { reporter.event(.warning, subject: plan.configuration.node.text, cause: twinFault) }
    }
    guard let slot else { return noteHolder(claim, interface: interface, now: now) }
    // Notices must not crowd other commands out of the backlog.
    if backlog.isEmpty, claims[slot].notices.take(now: now) { tellNode(.command(.announcedElsewhere(VIPIndex(slot)))) }
    guard let since = acquiringSince[slot], now >= since + ForeignClaims.grace else { return }
    // A node without its address has an empty neighbour cache, and cannot tell whether the claimant is a member.
    guard hasCarrier, !(isCutOff && lacksAddresses) else {
      if search.noteAnswer(slot: slot, now: now) != .tooSoon { tellNode(.command(.answeredElsewhere(VIPIndex(slot)))) }
      return
    }
    let count = claims[slot].note(claim.claimant, isProbed: claim.address.family == .v4, now: now)
    // Only a fresh claim makes this node yield, so two cut-off holders do not both let go.
    if isCutOff, let member = claims[slot].member {
      guard claims[slot].hasLasted(now: now) else { return }
      claims[slot] = ForeignClaims()
      return tellNode(.command(.disputed(VIPIndex(slot), by: member)))
    }
    guard let count else { return }
    announce(VIPIndex(slot))
    let member = member(at: claim.claimant)
    let times = count > 1 ? "\(count) times since the last announcement, " : ""
    reporter.event(
      .warning, subject: names.vip(VIPIndex(slot)),
      cause: "\(claim.address) is claimed by \(claim.claimant)\(member.map { " (\($0))" } ?? "") too: "
        + "\(times)VIP announced again")
  }

  var twinFault: String? {
    guard plan.configuration.aloneAfter > .zero, twin.isShown(now: Clock.monotonic) else { return nil }
    return "another machine, \(twin.claimant), has \(ownWords(plan.addresses[0])) (if one is a clone, shut it down)"
  }

  private func noteHolder(_ claim: NeighbourClaim, interface: UInt32, now: Instant) {
    guard search.isActive else { return }
    for case (let slot, let vip?) in names.vips.enumerated()
    where vip.addresses.contains(where: { $0.address == claim.address })
      && interfaces[vip.interface]?.index == interface
    {
      let answer = search.noteAnswer(slot: slot, now: now)
      if answer != .tooSoon { tellNode(.command(.answeredElsewhere(VIPIndex(slot)))) }
      guard answer == .first, hasCarrier else { continue }
      reporter.event(
        .warning, subject: vip.name,
        cause:
          "\(claim.claimant) answers for \(claim.address), and no member receives this node's heartbeats, so this node does not take the VIP "
          + "(if that machine should not hold the VIP, remove the address from it; or set cluster.alone_after: 0s and reload)"
      )
    }
  }

  /// Where the neighbours' cache knows the member.
  private func member(at mac: MACAddress) -> NodeName? {
    let addresses = Neighbours.addresses(of: mac.value)
    return plan.configuration.members.first { addresses.contains($0.address) }?.name
  }

  /// The rival that claims the VIP besides us, by hardware address and, if it is a member, slot. Nil once the claim is old, or
  /// the member is heard to hold it no more.
  func claimant(of slot: Int, _ snapshot: StatusSnapshot) -> (address: String, member: Int?)? {
    guard held[slot] != nil, claims[slot].isShown(now: snapshot.takenAt) else { return nil }
    // It may have been resolved since it was first seen.
    if claims[slot].member == nil {
      claims[slot].member = member(at: claims[slot].claimant).flatMap { names.memberIndex($0) }
    }
    let peers = snapshot.livingSlots(names.members).filter { $0.name != plan.configuration.node }
    if peers.contains(where: { !snapshot.members[$0.slot].hearsUs }) { claims[slot].mayBeDeafMember = true }
    let member = claims[slot].member?.value
    if let member, snapshot.members[member].state == .alive, snapshot.members[member].hearsUs,
      snapshot.vips[slot].rivals >> UInt64(member) & 1 == 0
    {
      return nil
    }
    return (claims[slot].claimant.description, member)
  }
}
