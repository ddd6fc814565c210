// Routes by which this host's own programs and containers reach an address on another machine, although the address is still configured here.
//
// The kernel's `local` route moves from the table `local` to `main`, so packets that arrive are delivered as before. A rule ahead of
// `main` sends this host's own packets to the link. The `local` route ends with the address, so no crash can leave it behind:
// the kernel removes an IPv4 route with its source, and an IPv6 route has the address's lifetime.
// For an IPv4 address behind routers, the two tables swap their roles, so this host's packets follow its ordinary routes.

internal import CLinux
internal import Glibc
package import Primitives

package struct AddressDetour: Sendable {
  package enum Way: Equatable, Sendable {
    /// Only IPv6 uses `gateway`, since its stack ignores advertisements for an address that it has itself.
    case link(interface: UInt32, source: IPAddress, gateway: IPAddress)
    /// For IPv4 only. IPv6 would choose the address itself as the source.
    case ordinaryRoutes
  }

  static let mainTable: UInt32 = 254
  private static let localTable: UInt32 = 255
  private static let table: UInt32 = 7076
  /// The rules in their order. The last one keeps the host's other rules from taking packets that arrive.
  private enum Rule: UInt32, CaseIterable { case exception, detour, delivery }
  /// Each exception is a rule that the host's route lookups pass. An address with more local clients gets no detour.
  package static let maximumExceptionCount = 1_024

  /// Containers in further networks reach their own host.
  package static let maximumNetworkCount = 64

  package let address: InterfaceAddress
  /// The networks of this host's containers and guests.
  package var networks: [AddressPrefix]
  /// A change must keep the case.
  package var way: Way
  package private(set) var exempted: Set<UInt16> = []
  /// The rules stand right before the host's own. The kernel gives a new rule the priority below the first, so low numbers here
  /// would change the order of other programs' later rules.
  private let firstPriority: UInt32

  package init(_ address: InterfaceAddress, way: Way, networks: [AddressPrefix]) {
    self.networks = Array(networks.prefix(Self.maximumNetworkCount))
    self.address = address
    self.way = way
    let count: UInt32 = UInt32(Rule.allCases.count)
    firstPriority = max(afloat_first_rule_priority(address.prefix.address.family.rawValue), count + 1) - count
  }

  private var family: IPAddress.Family { address.prefix.address.family }

  /// Call it again within `lifetime`.
  package func apply(lifetime: TimeSpan, on netlink: borrowing NetlinkConnection) throws(SystemError) {
    var delivery = route(in: table(of: .delivery), isLocal: true)
    delivery.lifetime = UInt32(clamping: lifetime.nanoseconds / 1_000_000_000)
    (delivery.has_source, delivery.source) = (family == .v4 ? 1 : 0, delivery.address)
    var kernels = route(in: Self.localTable, isLocal: true)
    try check(afloat_netlink_change_route(netlink.connection, 1, &delivery))
    if case .link(let interface, let source, let gateway) = way {
      var away = route(in: Self.table, isLocal: false)
      (away.interface, away.lifetime, away.has_source, away.source) = (interface, delivery.lifetime, 1, source.raw)
      if family == .v6 { (away.has_gateway, away.gateway) = (1, gateway.raw) }
      try check(afloat_netlink_change_route(netlink.connection, 1, &away))
    }
    for kind in [Rule.detour, .delivery] {
      var rule = self.rule(kind)
      let code = afloat_netlink_change_rule(netlink.connection, 1, &rule)
      try check(code, tolerating: EEXIST)
      // A network manager that has removed this rule has removed the exceptions too.
      guard kind == .detour, code == 0 else { continue }
      for port in exempted { try addException(port, on: netlink) }
    }
    for network in networks {
      var rule = self.rule(.detour)
      (rule.is_own, rule.source, rule.source_length) = (0, network.address.raw, UInt8(network.length))
      try check(afloat_netlink_change_rule(netlink.connection, 1, &rule), tolerating: EEXIST)
    }
    try check(afloat_netlink_change_route(netlink.connection, 0, &kernels), tolerating: ESRCH)
  }

  /// A connection from this port stays on this host.
  package mutating func exempt(port: UInt16, on netlink: borrowing NetlinkConnection) throws(SystemError) {
    if exempted.insert(port).inserted { try addException(port, on: netlink) }
  }

  private func addException(_ port: UInt16, on netlink: borrowing NetlinkConnection) throws(SystemError) {
    var rule = self.rule(.exception)
    rule.source_port = port
    try check(afloat_netlink_change_rule(netlink.connection, 1, &rule), tolerating: EEXIST)
  }

  package mutating func keepExceptions(_ ports: Set<UInt16>, on netlink: borrowing NetlinkConnection) {
    for port in exempted.subtracting(ports) {
      var rule = self.rule(.exception)
      rule.source_port = port
      afloat_netlink_change_rule(netlink.connection, 0, &rule)
    }
    exempted.formIntersection(ports)
  }

  /// Only the removal of the address, and a new start of it, bring the kernel's own route back.
  package func remove(on netlink: borrowing NetlinkConnection) {
    var (delivery, away) = (route(in: table(of: .delivery), isLocal: true), route(in: Self.table, isLocal: false))
    afloat_netlink_change_route(netlink.connection, 0, &delivery)
    if case .link(let interface, _, _) = way {
      away.interface = interface
      afloat_netlink_change_route(netlink.connection, 0, &away)
    }
    Self.removeRules(for: address.prefix.address, on: netlink)
  }

  /// A process that was killed has left them.
  package static func removeAllRules(on netlink: borrowing NetlinkConnection) {
    for family in [IPAddress.anyV4, .anyV6] { removeRules(for: family, on: netlink) }
  }

  /// The unspecified address stands for all of its family.
  private static func removeRules(for address: IPAddress, on netlink: borrowing NetlinkConnection) {
    var rule: afloat_host_rule = afloat_host_rule()
    (rule.family, rule.address) = (address.family.rawValue, address.raw)
    for _ in 0..<64 * maximumExceptionCount {
      guard afloat_netlink_change_rule(netlink.connection, 0, &rule) == 0 else { break }
    }
  }

  private func route(in table: UInt32, isLocal: Bool) -> afloat_host_route {
    var route = afloat_host_route()
    (route.family, route.address) = (family.rawValue, address.prefix.address.raw)
    (route.interface, route.table, route.is_local) = (address.interface, table, isLocal ? 1 : 0)
    return route
  }

  private func table(of kind: Rule) -> UInt32 {
    (kind == .detour) == (way == .ordinaryRoutes) ? Self.mainTable : Self.table
  }

  private func rule(_ kind: Rule) -> afloat_host_rule {
    afloat_host_rule(
      family: family.rawValue, is_own: kind == .detour ? 1 : 0, source_length: 0, address: address.prefix.address.raw,
      source: afloat_raw_address(), source_port: 0, priority: firstPriority + kind.rawValue, table: table(of: kind))
  }

  private func check(_ code: Int32, tolerating tolerated: Int32 = 0) throws(SystemError) {
    guard code != 0, code != -tolerated else { return }
    throw SystemError("route this host's own packets to the holder of \(address.prefix.address)", code: -code)
  }
}

extension IPAddress {
  var raw: afloat_raw_address {
    var raw = afloat_raw_address()
    withUnsafeMutableBytes(of: &raw) { $0.copyBytes(from: bytes) }
    return raw
  }
}
