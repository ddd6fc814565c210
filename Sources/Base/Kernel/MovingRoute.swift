// A route that moves with a VIP. It carries a protocol number of its own, so Afloat never removes another program's equal route.

internal import CLinux
internal import Glibc
package import Primitives

package struct MovingRoute: Hashable, Sendable {
  private let destination: AddressPrefix
  private let gateway: IPAddress?
  private let source: IPAddress?
  private let interface: UInt32?
  private let metric: UInt32?
  private let table: UInt32?

  /// Without `interface`, the kernel takes the gateway's. Without `metric`, the route outranks others to its destination.
  package init(
    to destination: AddressPrefix, gateway: IPAddress?, source: IPAddress?, interface: UInt32?, metric: UInt32?,
    table: UInt32?
  ) {
    (self.destination, self.gateway, self.source) = (destination, gateway, source)
    (self.interface, self.metric, self.table) = (interface, metric, table)
  }

  /// Safe to repeat.
  package func set(exists: Bool, on netlink: borrowing NetlinkConnection) throws(SystemError) {
    var route = afloat_host_route()
    (route.family, route.address) = (destination.address.family.rawValue, destination.address.raw)
    (route.host_bits, route.is_of_vip) = (UInt8(destination.address.bitCount - destination.length), 1)
    (route.interface, route.metric) = (interface ?? 0, metric ?? 0)
    (route.table, route.goes_first) = (table ?? AddressDetour.mainTable, 1)
    if let gateway { (route.has_gateway, route.gateway) = (1, gateway.raw) }
    if let source { (route.has_source, route.source) = (1, source.raw) }
    let code = -afloat_netlink_change_route(netlink.connection, exists ? 1 : 0, &route)
    guard code != 0, exists ? code != EEXIST : code != ESRCH && code != ENODEV else { return }
    throw SystemError("\(exists ? "add" : "remove") the route to \(destination)", code: code)
  }

  /// An elector that was killed has left them. IPv4 routes cannot expire as addresses do.
  package static func removeAll(on netlink: borrowing NetlinkConnection) {
    afloat_netlink_remove_vip_routes(netlink.connection)
  }
}
