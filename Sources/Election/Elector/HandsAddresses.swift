// Addresses come and go, and are announced. Each is added for a few seconds only and prolonged while it is held: what a
// node that fell silent altogether has left behind goes away by itself. That is a janitor, not the fence: the kernel counts in
// whole seconds.

import ClusterNode
import Control
import Election
import Kernel
import Membership
import Primitives
import Wire

extension Hands {
  /// Each address is prolonged once in so many turns: every three seconds. Not all of them at once, since an order must not
  /// wait for hundreds of calls.
  static let prolongTurns = 12
  static let prolongEvery = TimeSpan.milliseconds(250)

  static func same(_ left: InterfaceAddress, _ right: InterfaceAddress) -> Bool {
    left.interface == right.interface && left.prefix == right.prefix
  }

  /// Adds all addresses of a VIP, or none.
  func acquire(_ vip: VIPIndex) {
    acquiringSince[vip.value] = Clock.monotonic
    guard let configuration = names.vips[vip.value] else {
      tellNode(.command(.addressResult(vip, ok: false)))
      return
    }
    beginConnections(vip)
    if let slot = gateSlot(vip) { deadlines?.setAddressesAbsent(false, slot) }
    let wanted = interfaces.addresses(of: configuration, beside: otherAddresses)
    endDetours(inTheWayOf: wanted)
    var added: [InterfaceAddress] = []
    do throws(SystemError) {
      guard !wanted.isEmpty else {
        throw SystemError("add \(configuration.addresses[0]) to \(configuration.interface)", code: SystemError.noDevice)
      }
      // Known as held before the kernel tells of them, so that a removal by another is never missed.
      held[vip.value] = wanted
      for address in wanted {
        owed.forgive(address)
        try add(address)
        added.append(address)
      }
      addRoutes(afterGaining: vip, configuration)
      addressFaults[vip.value] = nil
      tellNode(.command(.addressResult(vip, ok: true)))
    } catch {
      held[vip.value] = nil
      for address in added { removeOrOwe(address) }
      var words = "cannot add the address to \(configuration.interface): \(error.cause)"
      if error.code == SystemError.permissionDenied { words += " (needs CAP_NET_ADMIN)" }
      if error.code == SystemError.accessDenied {
        words += " (IPv6 is disabled on the interface: see sysctl net.ipv6.conf.*.disable_ipv6)"
      }
      addressFaults[vip.value] = words
      tellNode(.command(.addressResult(vip, ok: false)))
    }
  }

  /// For the time of one lifetime, or for that long from now on.
  func add(_ address: InterfaceAddress) throws(SystemError) {
    if address.prefix.address.family == .v4, !keepsSecondaries.contains(address.interface) {
      keepSecondaries(on: address.interface)
    }
    try addWithLabel(address)
    lifetimes.begin(address, now: Clock.monotonic)
  }

  /// The kernel keeps the label of an address that it has already.
  func addWithLabel(_ address: InterfaceAddress) throws(SystemError) {
    let owner: VIPConfiguration? = plan.configuration.vips.first { $0.label(of: address.prefix.address) != nil }
    try netlink.add(address, lifetime: AddressLifetimes.span, label: owner?.label(of: address.prefix.address))
  }

  /// Begins the lifetimes of what is held and due anew.
  func prolongAddresses(now: Instant) {
    guard now >= prolongAt, prolongWait(now: now) != nil else { return }
    // What another program removed is noticed as such, and not put back in silence.
    readNetwork()
    prolongTurn = (prolongTurn + 1) % Self.prolongTurns
    for slot in stride(from: prolongTurn, to: vipSlots.upperBound, by: Self.prolongTurns) {
      for address in held[slot] ?? [] where !putBacks.isPausing(address) {
        do throws(SystemError) { try add(address) } catch { reporter.warn("\(error)") }
      }
      if held[slot] != nil { addLinkAddress(beside: VIPIndex(slot)) }
      addRoutes(of: VIPIndex(slot))
    }
    retryRefusedRoutes()
    if now >= countConnectionsAt, connections[vipSlots].contains(where: { $0.kept != nil }) {
      countKeptConnections(now: now)
    }
    for slot in vipSlots where connections[slot].kept != nil {
      if slot % Self.prolongTurns == prolongTurn || connections[slot].hasEnded { prolongKept(VIPIndex(slot), now: now) }
    }
    prolongAt = now + Self.prolongEvery
  }

  /// How long until then; nil while nothing is held.
  func prolongWait(now: Instant) -> TimeSpan? {
    vipSlots.contains { held[$0] != nil || connections[$0].kept != nil } ? max(.zero, prolongAt - now) : nil
  }

  func release(_ vip: VIPIndex) {
    if keepConnections(vip) { return tellNode(.command(.addressRemoved(vip))) }
    endKeeping(vip)
    resetAfterHandover(vip)
    var addresses = held[vip.value] ?? []
    if addresses.isEmpty, let configuration = names.vips[vip.value] {
      addresses = interfaces.addresses(of: configuration, beside: otherAddresses)
    }
    held[vip.value] = nil
    for address in addresses {
      putBacks.forget(address)
      removeOrOwe(address)
    }
    tellNode(.command(.addressRemoved(vip)))
    tellNode(.command(.connectionsEnded(vip)))
  }

  /// What the system does not remove now is tried again until it is gone.
  func removeOrOwe(_ address: InterfaceAddress) {
    guard !served.contains(address) else { return }
    lifetimes.forget(address)
    do throws(SystemError) { try netlink.remove(address) } catch {
      reporter.warn("\(error); retrying until the address is gone")
      owed.owe(address, now: Clock.monotonic)
    }
  }

  func payOwedRemovals(now: Instant) {
    guard !owed.isEmpty else { return }
    let gone = owed.pay(now: now) { address in (try? netlink.remove(address)) != nil }
    for address in gone {
      reporter.event(
        .warning, subject: interfaces.name(of: address.interface), cause: "\(address.prefix) was removed after a retry")
    }
  }

  /// For each address a gratuitous ARP, as a request and as a reply (some neighbours only heed one of them), or an
  /// unsolicited neighbour advertisement.
  func announce(_ vip: VIPIndex) {
    guard let addresses = held[vip.value] else { return }
    claims[vip.value].notices.noteOwnAnnouncement()
    for address in addresses where names.vips[vip.value]?.announcement != .bgp {
      guard let link = interfaces.links.first(where: { $0.index == address.interface }), link.hardwareAddress != 0
      else {
        continue
      }
      let mac = MACAddress(link.hardwareAddress)
      if let value = address.prefix.address.v4Value {
        withUnsafeTemporaryAllocation(byteCount: ARPAnnouncement.paddedByteCount, alignment: 8) { frame in
          for operation in ARPAnnouncement.Operation.allCases {
            ARPAnnouncement.encode(operation, address: value, mac: mac, into: frame)
            send(UnsafeRawBufferPointer(frame), of: vip, through: link)
          }
        }
      } else {
        withUnsafeTemporaryAllocation(byteCount: NeighbourAdvertisement.byteCount, alignment: 8) { frame in
          NeighbourAdvertisement.encode(address: address.prefix.address, mac: mac, into: frame)
          send(UnsafeRawBufferPointer(frame), of: vip, through: link)
        }
      }
    }
    let isFirst = gains[vip.value] != nil
    finishGain(vip, announcedAt: Clock.monotonic)
    // A handover needs it, and clients wait for the announcement.
    if isFirst { addLinkAddress(beside: vip) }
  }

  private func send(_ frame: UnsafeRawBufferPointer, of vip: VIPIndex, through link: NetworkLink) {
    do throws(SystemError) { try packets.send(frame, interface: link.index) } catch {
      // After a stall the gate has shut, and drops the frame as it should.
      if let gate = gateSlot(vip), let deadline = deadlines?.deadline(of: gate), deadline <= Clock.boot { return }
      reporter.countRefusedAnnouncement(error)
    }
  }

  /// After a reload: VIPs that are held get the addresses that they have now.
  func reconcile() {
    // All removals come first. An address may move between two held VIPs, and the removal of a route may match its replacement.
    removeUnusedRoutes()
    for slot in held.indices {
      guard let present = held[slot], let configuration = names.vips[slot] else { continue }
      let wanted = interfaces.addresses(of: configuration, beside: otherAddresses)
      for address in present where !wanted.contains(where: { Self.same($0, address) }) { removeOrOwe(address) }
    }
    for slot in held.indices {
      guard let present = held[slot], let configuration = names.vips[slot] else { continue }
      let wanted = interfaces.addresses(of: configuration, beside: otherAddresses)
      held[slot] = wanted
      endDetours(inTheWayOf: wanted)
      var grew = false
      for address in wanted where !present.contains(where: { Self.same($0, address) }) {
        owed.forgive(address)
        do throws(SystemError) {
          try add(address)
          grew = true
        } catch { reporter.warn("\(error)") }
      }
      addRoutes(of: VIPIndex(slot))
      if grew { announce(VIPIndex(slot)) }
    }
  }

  func addressAppeared(_ address: InterfaceAddress) {
    // Another program, such as keepalived, may have added a VIP.
    guard !address.isOurs, !isVIP(address.prefix.address) else { return demote(address) }
    let isNew = !otherAddresses.contains { Self.same($0, address) }
    otherAddresses.removeAll { Self.same($0, address) }
    otherAddresses.append(address)
    noteOwnAddresses()
    // This node's own address is back: heartbeats leave from it again. A lease that is renewed tells of it as well, and
    // changes nothing; joining again would leave the group for a moment.
    if isNew, plan.addresses.contains(address.prefix.address),
      let link = interfaces.links.first(where: { $0.index == address.interface })
    {
      join(link)
      reporter.event(.warning, subject: link.name, cause: "\(ownWords(address.prefix.address)) is now present")
    }
    giveWay(to: address)
  }

  /// Somebody else removed an address. One that we hold is put back, and that is said.
  func addressVanished(_ address: InterfaceAddress) {
    if let index = otherAddresses.firstIndex(where: { Self.same($0, address) }) {
      otherAddresses.remove(at: index)
      noteOwnAddresses()
      if plan.addresses.contains(address.prefix.address) {
        let name = interfaces.name(of: address.interface)
        reporter.event(.warning, subject: name, cause: "\(ownWords(address.prefix.address)) is gone")
      }
    }
    if served.contains(address) { served.renewAt = served.renewAt.map { min($0, Clock.monotonic + .milliseconds(50)) } }
    guard let slot = held.firstIndex(where: { $0?.contains { Self.same($0, address) } ?? false }),
      let ours = held[slot]?.first(where: { Self.same($0, address) }),
      interfaces.links.contains(where: { $0.index == address.interface })
    else { return }
    // News may be old: the address may have been removed and added again by ourselves since.
    if let present = try? netlink.addresses(), present.contains(where: { Self.same($0, address) }) { return }
    let now = Clock.monotonic
    let (count, putsBack) = putBacks.removed(ours, now: now)
    let cause =
      lifetimes.expired(ours, now: now).map {
        "\(address.prefix) expired: Afloat was stalled on this host for \($0.milliseconds / 1_000) s"
      } ?? "\(address.prefix) was removed by another program"
    if putsBack {
      restore(ours, of: VIPIndex(slot), cause: "\(cause): added again")
    } else if count == PutBacks.atOnce + 1 {
      reporter.event(
        .warning, subject: names.vip(VIPIndex(slot)),
        cause:
          "\(cause) \(count) times within \(PutBacks.window.milliseconds / 1_000) s: now restoring it once a second")
    }
  }

  /// Addresses in a fight, after their pause.
  func putBackWhatIsDue(now: Instant) {
    for address in putBacks.due(now: now) {
      guard let slot = held.firstIndex(where: { $0?.contains { Self.same($0, address) } ?? false }) else { continue }
      restore(address, of: VIPIndex(slot), cause: nil)
    }
  }

  /// An interface came back under another index.
  func restoreAddresses(on link: NetworkLink) {
    for slot in held.indices {
      guard held[slot] != nil, let configuration = names.vips[slot], configuration.interface == link.name else {
        continue
      }
      let wanted = interfaces.addresses(of: configuration, beside: otherAddresses)
      for address in held[slot] ?? [] { lifetimes.forget(address) }
      held[slot] = wanted
      for address in wanted {
        restore(address, of: VIPIndex(slot), cause: "\(link.name) came back: \(address.prefix) added again")
      }
    }
  }

  private func restore(_ address: InterfaceAddress, of vip: VIPIndex, cause: String?) {
    owed.forgive(address)
    do throws(SystemError) {
      try add(address)
      addRoutes(of: vip)
      announce(vip)
      if let cause { reporter.event(.warning, subject: names.vip(vip), cause: cause) }
    } catch { reporter.warn("\(error)") }
  }
}
