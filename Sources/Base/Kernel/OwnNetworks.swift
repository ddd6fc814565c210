// The networks that this machine is in, for advice on addresses.

package import Primitives

extension NetlinkConnection {
  /// The addresses of an interface without those that an agent of ours added; none where they cannot be had.
  package static func ownNetworks(of interface: String) -> [AddressPrefix] {
    do throws(SystemError) {
      let netlink = try NetlinkConnection()
      guard let index = try netlink.links().first(where: { $0.name == interface })?.index else { return [] }
      return try netlink.addresses().filter { $0.interface == index && !$0.isOurs }.map(\.prefix)
    } catch { return [] }
  }
}
