// Keeps the routes of BGP VIPs on the fuse's device, and sends the fuse its pulses. See `RouteFuse`.

import Control
import Election
import Kernel
import Primitives
import Synchronization

struct RouteState {
  /// A renewal restores a route that another program has removed.
  static let renewalInterval = TimeSpan.seconds(1)

  var announced = AnnouncedRoutes()
  /// The index of the device that has `present`.
  var device: UInt32?
  var present: Set<IPAddress> = []
  var renewAt = Instant(nanoseconds: 0)
  var pulseAt = Instant(nanoseconds: 0)
  /// The heartbeat thread's counter at the last pulse.
  var beat: UInt64 = 0
  var detectionTime = TimeSpan.zero

  func wait(now: Instant) -> TimeSpan? {
    device == nil ? nil : max(.zero, min(pulseAt, announced.overlapEnd ?? pulseAt) - now)
  }
}

extension Hands {
  func noteHandover(of vip: VIPIndex, isUnderWay: Bool) {
    guard let vip = names.vips[vip.value], vip.announcement == .bgp else { return }
    routes.announced.noteHandover(of: vip.addresses.map(\.address), isUnderWay: isUnderWay)
  }

  /// Such a node is useless even as a last resort. Its claim would block members that hear it, but that it cannot hear.
  func lacksFuse(for vip: String) -> Bool {
    routes.device == nil && plan.configuration.vips.contains { $0.name == vip && $0.announcement == .bgp }
  }

  /// A restart of the routing daemon or a session's flap moves the VIP, but leaves this node able to serve.
  func keepsConnections(despite standing: VIPStanding) -> Bool {
    standing.isUnrouted && !standing.strict && tunnel.hasWorked
      && plan.offeredVIPs.contains { $0.name == standing.vip && !$0.servers.areSteered }
  }

  func updateRoutes() {
    let device = interfaces[RouteFuse.device].flatMap { $0.isUp ? $0.index : nil }
    if exchange(&routes.device, with: device) != device {
      routes.present = []
      tellStandings(of: plan.configuration.vips.with(.bgp).map(\.name))
    }
    guard let device else { return routes.announced = AnnouncedRoutes() }
    let now = Clock.monotonic
    let wanted = routes.announced.wanted(held: routedAddresses, now: now)
    let renews = now >= routes.renewAt
    if renews {
      routes.renewAt = now + RouteState.renewalInterval
      findRoutedInterfaces()
    }
    for address in renews ? wanted.union(routes.present) : wanted.symmetricDifference(routes.present) {
      do throws(SystemError) {
        // An address counts as present while either table has its route.
        let exists = wanted.contains(address)
        try netlink.setRoute(to: address, through: device, exists: exists)
        if exists { routes.present.insert(address) }
        try netlink.setRoute(to: address, through: device, table: RouteFuse.table, exists: exists)
        if !exists { routes.present.remove(address) }
      } catch { if error.code != SystemError.noDevice, renews { reporter.warn("\(error)") } }
    }
    guard now >= routes.pulseAt else { return }
    routes.pulseAt = now + RouteFuse.pulseInterval
    // Without pulses the fuse removes all routes, also one that would not go.
    let beat = shared.beat.load(ordering: .relaxed)
    guard exchange(&routes.beat, with: beat) != beat, routes.present.isSubset(of: wanted) else { return }
    RouteFuse.pulse(detectionTime: routes.detectionTime).withUnsafeBytes { try? packets.send($0, interface: device) }
  }

  private func findRoutedInterfaces() {
    guard interfaces[plan.configuration.interfaces[0]]?.isAddressOnly == true, !plan.offeredVIPs.isEmpty else { return }
    let others = plan.configuration.members.filter { $0.role == .voter && $0.name != plan.configuration.node }
    let found = others.flatMap { netlink.interfaces(towards: $0.address) }
    if !found.isEmpty { interfaces.routed = Set(found) }
  }

  /// The fuse ends with this process.
  func finishOverlap() {
    updateRoutes()
    if routes.announced.overlapEnd != nil { Threads.sleep(AnnouncedRoutes.overlap) }
  }

  private var routedAddresses: [IPAddress: Bool] {
    var all: [IPAddress: Bool] = [:]
    for case (let slot, let addresses?) in held.enumerated() where names.vips[slot]?.announcement == .bgp {
      let deadline = gateSlot(VIPIndex(slot)).flatMap { deadlines?.deadline(of: $0) }
      for address in addresses { all[address.prefix.address] = Clock.boot < deadline ?? .distantFuture }
    }
    for vip in plan.configuration.vips where sharesRoute(of: vip) {
      guard let slot = plan.configuration.gateSlots?[vip.name], let deadlines else { continue }
      for prefix in vip.addresses { all[prefix.address] = Clock.boot < deadlines.steeringDeadline(of: slot) }
    }
    return all
  }
}
