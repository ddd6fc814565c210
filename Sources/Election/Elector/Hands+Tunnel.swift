// Probes the other voters through the tunnel, and tells the steering programs where these are and which of them respond.

import ClusterNode
import Control
import Election
import Kernel
import Membership
import Primitives
import Reporting

struct TunnelState: ~Copyable {
  struct Seat {
    var name: NodeName
    var peer = TunnelPeer()
    var path = TunnelPath()
    var responseCount: UInt64
    var hasOurKey = true
    /// Its heartbeats have ended as announced. The probes would notice that only seconds later.
    var hasStopped: Bool = false
  }

  /// The other voters, by seat.
  var seats: [Int: Seat] = [:]
  var socket: FileDescriptor?
  var hasWorked = false
  var firstToken: SteeringTunnel.Token?
  /// The VIPs with `serve: all`, unless their holder does not respond in the tunnel or has another configuration.
  var joinedVIPs: Set<String> = []
  /// Nil unless a VIP uses offers.
  var probeAt: Instant?

  func mask(_ test: (TunnelPeer) -> Bool) -> UInt16 {
    seats.reduce(0) { test($1.value.peer) ? $0 | 1 << UInt16($1.key) : $0 }
  }
}

extension Hands {
  private var tunnelDevice: UInt32? { interfaces[SteeringTunnel.device].flatMap { $0.isUp ? $0.index : nil } }
  private var ownSeat: UInt16 { names.memberIndex(plan.configuration.node).map { 1 << UInt16($0.value) } ?? 0 }

  /// At the start, and after each change of the configuration.
  func configureTunnel() {
    let before = exchange(&tunnel.seats, with: [:])
    guard let deadlines, !plan.offeredVIPs.isEmpty else { return tunnel.probeAt = nil }
    for member in plan.configuration.members where member.role == .voter && member.name != plan.configuration.node {
      guard let seat = names.memberIndex(member.name)?.value, seat < SteeringView.seatCount else { continue }
      let new = TunnelState.Seat(name: member.name, responseCount: deadlines.responseCount(of: seat))
      tunnel.seats[seat] = before[seat]?.name == member.name ? before[seat] : new
    }
    if exchange(&tunnel.firstToken, with: plan.tokens[0]) != plan.tokens[0] {
      for seat in tunnel.seats.keys { tunnel.seats[seat]?.hasOurKey = false }
    }
    tunnel.probeAt = tunnel.probeAt ?? Clock.monotonic
    storeTunnel(in: deadlines, probes: false)
  }

  func noteTunnelPeers(_ snapshot: StatusSnapshot) {
    for seat in tunnel.seats.keys {
      let isAlive = ![.unheard, .dead].contains(snapshot.members[seat].state)
      tunnel.seats[seat]?.peer.note(isAlive: isAlive)
      tunnel.seats[seat]?.hasStopped = !isAlive && snapshot.members[seat].draining
      if isAlive { tunnel.seats[seat]?.hasOurKey = snapshot.members[seat].hasOurKey }
    }
    tunnel.joinedVIPs = []
    for case (let slot, let vip?) in names.vips[vipSlots].enumerated() where vip.servers == .all {
      let view = snapshot.vips[slot]
      if let holder = view.holder?.value, let seat = tunnel.seats[holder] {
        guard seat.peer.isReached, view.otherAddresses >> UInt64(holder) & 1 == 0 else { continue }
      }
      tunnel.joinedVIPs.insert(vip.name)
    }
  }

  func updateTunnel() {
    guard let deadlines, let due = tunnel.probeAt else { return }
    for (seat, state) in tunnel.seats {
      guard case let count = deadlines.responseCount(of: seat), count != state.responseCount else { continue }
      tunnel.seats[seat]?.responseCount = count
      tunnel.seats[seat]?.peer.noteResponse()
      tunnel.seats[seat]?.path.noteResponse()
      tunnel.hasWorked = true
    }
    if Clock.monotonic >= due {
      tunnel.probeAt = Clock.monotonic + TunnelPeer.probeInterval
      storeTunnel(in: deadlines, probes: true)
    }
    let reached = tunnel.mask(\.isReached)
    // A BGP cluster need not open the port. Offers must not stall its connections behind DNAT then.
    let isUnused =
      !tunnel.hasWorked && Clock.monotonic - startedAt > .seconds(1)
      && !plan.offeredVIPs.contains(where: \.servers.areSteered)
    let stopped: UInt16 = tunnel.seats.reduce(0) { $1.value.hasStopped ? $0 | 1 << UInt16($1.key) : $0 }
    deadlines.setPeers(reached: reached, present: isUnused ? 0 : tunnel.mask(\.isPresent), stopped: stopped)
    guard plan.hasTunnel != (reached != 0), plan.offeredVIPs.contains(where: { !$0.servers.areSteered }) else { return }
    plan = .varied(plan.configuration, hasTunnel: reached != 0)
    tellNode(.reconfigure(plan, revision: nil))
  }

  private func storeTunnel(in deadlines: GateDeadlines, probes: Bool) {
    let underlay = interfaces.underlay(of: plan.configuration)
    let mtu = underlay.map { SteeringTunnel.mtu(over: $0, family: plan.addresses[0].family) } ?? 0
    let uplink =
      plan.offeredVIPs.contains { $0.announcement == .bgp } ? interfaces.mainUplink(gated: plan.configuration) : nil
    deadlines.setTunnel(device: tunnelDevice ?? 0, mtu: mtu, tokens: plan.tokens)
    for vip in plan.offeredVIPs {
      guard let slot = plan.configuration.gateSlots?[vip.name],
        let link = (vip.announcement != .bgp ? nil : uplink) ?? interfaces[vip.interface]
      else { continue }
      let own = otherAddresses.filter { $0.interface == link.index }.map(\.prefix.address)
      let v6 = own.first { $0.family == .v6 && $0.isLinkLocal } ?? own.first { $0.family == .v6 } ?? .anyV6
      deadlines.setLink(of: slot, to: link.index, own: LinkAddresses(v4: own.first { $0.family == .v4 }, v6: v6))
    }
    // On a LAN, a member that is unreachable on the VIPs' own interface may be unable to respond to clients.
    let usable = plan.configuration.interfaces.enumerated().map { path, interface in
      path == 0 || plan.offeredVIPs.allSatisfy { $0.announcement == .bgp || $0.interface == interface }
    }
    for member in plan.configuration.members {
      guard let seat = names.memberIndex(member.name)?.value, seat < SteeringView.seatCount else { continue }
      // During a rotation, a member that signs with the other key may not have the first one.
      let token = plan.tokens[tunnel.seats[seat]?.hasOurKey == false ? plan.tokens.count - 1 : 0]
      let addresses = zip(member.addresses, usable).filter { $1 && $0.family == member.address.family }.map(\.0)
      let probed = probes ? tunnel.seats[seat]?.path.nextProbe(among: addresses.count) : nil
      let address = addresses.dropFirst(tunnel.seats[seat]?.path.current ?? 0).first ?? member.address
      deadlines.setSeat(seat, name: member.name, address: address, token: token)
      guard let probed else { continue }
      tunnel.seats[seat]?.peer.noteProbe()
      sendProbe(SteeringTunnel.probe(seat: seat, token: token, mtu: mtu), to: addresses[probed])
    }
  }

  /// The kernel chooses the source address, as it does for the tunnel's own packets.
  private func sendProbe(_ probe: [UInt8], to address: IPAddress) {
    if tunnel.socket == nil {
      tunnel.socket = try? DatagramSocket.open(Endpoint(address: address.family == .v4 ? .anyV4 : .anyV6, port: 0))
    }
    guard let raw = tunnel.socket?.raw else { return }
    DatagramSocket.send(probe, from: raw, to: SocketAddress(Endpoint(address: address, port: SteeringTunnel.port)))
  }

  /// With ECMP, a member that cannot pass segments to the others would reset their connections.
  func sharesRoute(of vip: VIPConfiguration) -> Bool {
    guard tunnel.joinedVIPs.contains(vip.name), vip.announcement == .bgp, let deadlines,
      let slot = plan.configuration.gateSlots?[vip.name]
    else {
      return false
    }
    return deadlines.readySeats(of: slot) & ownSeat != 0 && tunnel.mask(\.isReached) != 0
  }

  /// The others would pass connections to this node, since its tunnel responds.
  func steeringProblem(of name: String) -> String? {
    guard tunnel.probeAt != nil, let vip = plan.offeredVIPs.first(where: { $0.name == name && $0.servers.areSteered })
    else {
      return nil
    }
    if vip.announcement == .arp, interfaces[vip.interface]?.hardwareAddress == 0 {
      return "steering needs an Ethernet interface"
    }
    return plan.configuration.gateSlots?[name] == nil ? "steering needs the kernel gate" : served.errors[name]
  }

  var steeringStatus: SteeringStatus? {
    guard !plan.offeredVIPs.isEmpty else { return nil }
    var status = SteeringStatus()
    guard let deadlines else { return status }
    status.hasTunnel = tunnelDevice != nil && ownSeat != 0
    status.unreachable = tunnel.seats.values.filter(\.peer.isBlocked).map(\.name).sorted()
    status.reached = tunnel.seats.values.filter(\.peer.isReached).map(\.name).sorted()
    for counter in GateDeadlines.TunnelCounter.allCases { status.counters["\(counter)"] = deadlines.count(counter) }
    for vip in plan.offeredVIPs {
      guard let slot = plan.configuration.gateSlots?[vip.name] else { continue }
      var shown = SteeringStatus.VIP()
      shown.ready = names.members.members(
        in: UInt64(deadlines.readySeats(of: slot) & (tunnel.mask(\.isReached) | ownSeat)))
      (shown.acceptedCount, shown.sharesRoute) = (deadlines.acceptedCount(of: slot), sharesRoute(of: vip))
      status.vips[vip.name] = shown
    }
    return status
  }
}
