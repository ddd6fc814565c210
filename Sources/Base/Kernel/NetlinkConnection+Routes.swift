// Looks up routes, and sets the host routes that a routing daemon exports.

internal import CLinux
internal import Glibc
package import Primitives

extension NetlinkConnection {
  private static let maximumPathCount = 64

  /// One index for each path of the route. Empty without a route.
  package borrowing func interfaces(towards address: IPAddress) -> [UInt32] {
    var list = [UInt32](repeating: 0, count: Self.maximumPathCount)
    let count = afloat_netlink_paths(connection, address.bytes, Int32(address.bytes.count), &list, Int32(list.count))
    return Array(list.prefix(max(0, Int(count))))
  }

  /// False without a route, and if this host would deliver the packets to itself.
  package borrowing func leavesHost(towards address: IPAddress) -> Bool {
    let loopback: UInt32 = 1
    var hop: afloat_next_hop = afloat_next_hop()
    return afloat_netlink_next_hop(connection, address.bytes, nil, Int32(address.bytes.count), &hop) == 0
      && hop.interface != loopback
  }

  /// Safe to repeat. Routes through other interfaces stay as they are. The default table is the main one.
  package borrowing func setRoute(
    to address: IPAddress, through interface: UInt32, table: UInt32? = nil, exists: Bool
  ) throws(SystemError) {
    var route = afloat_host_route()
    (route.family, route.address) = (address.family.rawValue, address.raw)
    (route.interface, route.table, route.goes_first) = (interface, table ?? AddressDetour.mainTable, 1)
    let code = -afloat_netlink_change_route(connection, exists ? 1 : 0, &route)
    guard code != 0, code != (exists ? EEXIST : ESRCH) else { return }
    throw SystemError("\(exists ? "add" : "remove") the route to \(address)", code: code)
  }
}
