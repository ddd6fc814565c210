// The `routes` of VIPs. They come with the addresses, and stay while connections are kept, since those need their way back.

import Control
import Election
import Kernel
import Primitives

struct MovingRoutes {
  /// A route may depend on another VIP of its group, or on an IPv6 address that the kernel is still activating.
  static let gracePeriod: TimeSpan = .seconds(1)

  var added: Set<MovingRoute> = []
  /// By the slot of a held VIP: the first route that the kernel refuses.
  var refusals: [Int: (message: String, since: Instant)] = [:]

  func faults(now: Instant) -> [String] {
    refusals.values.filter { now - $0.since >= Self.gracePeriod }.map(\.message).sorted()
  }
}

extension Hands {
  /// Restores missing routes too. A refusal does not cost the VIP, because every member would refuse a wrong route.
  func addRoutes(of vip: VIPIndex) {
    guard held[vip.value] != nil, let configuration = names.vips[vip.value] else { return }
    var refusal: String?
    for route in Self.linksFirst(configuration.routes) {
      guard let cause: String = add(route) else { continue }
      refusal = refusal ?? "cannot add the route to \(route.destination) of VIP \(configuration.name): \(cause)"
    }
    let since: Instant = movingRoutes.refusals[vip.value]?.since ?? Clock.monotonic
    movingRoutes.refusals[vip.value] = refusal.map { ($0, since) }
  }

  /// The group's other routes may need the new addresses. The kernel has dropped them if those addresses were kept before.
  func addRoutes(afterGaining vip: VIPIndex, _ configuration: VIPConfiguration) {
    // The forms without a source go first, since IPv6 takes them for the same routes.
    if configuration.routes.contains(where: { $0.source != nil }) { removeUnusedRoutes() }
    addRoutes(of: vip)
    guard let group: String = configuration.group else { return }
    for slot in held.indices where held[slot] != nil && slot != vip.value && names.vips[slot]?.group == group {
      addRoutes(of: VIPIndex(slot))
    }
  }

  func retryRefusedRoutes() {
    for slot in movingRoutes.refusals.keys { addRoutes(of: VIPIndex(slot)) }
  }

  /// A gateway's kept flows come in by one VIP of its group, and leave by the routes of another.
  func removeUnusedRoutes() {
    movingRoutes.refusals = movingRoutes.refusals.filter { held[$0.key] != nil }
    guard !movingRoutes.added.isEmpty else { return }
    let slots: [Int] = names.vips.indices.filter { held[$0] != nil || connections[$0].kept != nil }
    let groups: Set<String> = Set(slots.compactMap { names.vips[$0]?.group })
    var unused: Set<MovingRoute> = movingRoutes.added
    var kept: [VIPRoute] = []
    for slot in names.vips.indices {
      guard let vip: VIPConfiguration = names.vips[slot], !vip.routes.isEmpty else { continue }
      if held[slot] != nil {
        unused.subtract(vip.routes.compactMap { resolved($0) })
      } else if connections[slot].kept != nil || groups.contains(where: { $0 == vip.group }) {
        kept += vip.routes
      }
    }
    unused.subtract(kept.compactMap { resolved(keptForm(of: $0)) })
    for route in unused {
      do throws(SystemError) {
        try route.set(exists: false, on: netlink)
        movingRoutes.added.remove(route)
      } catch { reporter.warn("\(error)") }
    }
    for route in Self.linksFirst(kept) {
      // The kept form changes too, if the host gains or loses an address beside the gateway.
      let plain: VIPRoute = withoutVIPSource(route)
      let forms: [MovingRoute] = [route, plain, Self.demoted(plain)].compactMap { resolved($0) }
      if !unused.isDisjoint(with: forms) { _ = add(keptForm(of: route)) }
    }
  }

  /// A previous holder's gate drops new connections from a VIP, such as health checks. Kept connections have their source already.
  private func keptForm(of route: VIPRoute) -> VIPRoute {
    let plain: VIPRoute = withoutVIPSource(route)
    guard plain.source == nil, let gateway: IPAddress = plain.gateway, onlyVIPsReach(gateway) else { return plain }
    return Self.demoted(plain)
  }

  /// The kernel takes a route's source from its gateway's subnet.
  private func onlyVIPsReach(_ gateway: IPAddress) -> Bool {
    if otherAddresses.contains(where: { $0.prefix.contains(gateway) }) { return false }
    for case let vip? in names.vips where vip.addresses.contains(where: { $0.contains(gateway) }) { return true }
    return false
  }

  /// Ranks behind the host's own routes. Demoted routes keep their order among themselves.
  private static func demoted(_ route: VIPRoute) -> VIPRoute {
    let highestBit: UInt32 = 0x8000_0000
    var changed: VIPRoute = route
    changed.metric = (route.metric ?? 0) | highestBit
    return changed
  }

  private func withoutVIPSource(_ route: VIPRoute) -> VIPRoute {
    guard let source: IPAddress = route.source, isVIP(source) else { return route }
    var changed: VIPRoute = route
    changed.source = nil
    return changed
  }

  /// A route to a link may be the way to another route's gateway.
  private static func linksFirst(_ routes: [VIPRoute]) -> [VIPRoute] {
    routes.filter { $0.gateway == nil } + routes.filter { $0.gateway != nil }
  }

  /// Returns the cause of a refusal.
  private func add(_ route: VIPRoute) -> String? {
    guard let moving: MovingRoute = resolved(route) else { return "there is no interface \(route.interface ?? "")" }
    do throws(SystemError) { try moving.set(exists: true, on: netlink) } catch {
      return "\(error.cause) (`via` must be on a link of this host, and `source` one of its addresses)"
    }
    movingRoutes.added.insert(moving)
    return nil
  }

  /// Nil while its interface is missing.
  private func resolved(_ route: VIPRoute) -> MovingRoute? {
    let link: UInt32? = route.interface.flatMap { interfaces[$0]?.index }
    guard link != nil || route.interface == nil else { return nil }
    return MovingRoute(
      to: route.destination, gateway: route.gateway, source: route.source, interface: link, metric: route.metric,
      table: route.table)
  }
}
