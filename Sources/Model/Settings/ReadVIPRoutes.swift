// `routes:` of a VIP – the IP routes that move with it.

internal import Control
internal import Primitives

extension Reader {
  /// A longer list is an error.
  private static let maximumRoutesPerVIP: Int = 64
  private static let vipRouteKeys: Keys = Keys(["to", "via", "interface", "source", "metric", "table"])
  private static let vipRouteShape: String = "{to: 203.0.113.0/24, via: 192.0.2.1}"

  /// `interface` is the VIP's.
  func vipRoutes(_ field: Field?, interface: String?) -> [VIPRoute] {
    guard let field, let items: [Field] = list(field, item: Self.vipRouteShape) else { return [] }
    if items.count > Self.maximumRoutesPerVIP {
      add(field.position, "\(field.path) has \(items.count) routes", "it may have \(Self.maximumRoutesPerVIP) at most")
    }
    return items.compactMap { vipRoute($0, interface) }
  }

  private func vipRoute(_ field: Field, _ interface: String?) -> VIPRoute? {
    guard let fields: Fields = self.fields(field, Self.vipRouteKeys, shape: Self.vipRouteShape),
      let network: AddressPrefix = required(fields, "to", "for instance 203.0.113.0/24", routeDestination)
    else { return nil }
    func address(_ key: String) -> IPAddress? {
      let example: String = network.address.family == .v4 ? "192.0.2.1" : "2001:db8::1"
      guard let field: Field = fields[key], let address = self.address(field, "an address", example: example) else {
        return nil
      }
      if address.family != network.address.family {
        add(
          field.position, "\(field.path): \(address) is not of the IP version of \(network)", "for instance \(example)")
      }
      return address
    }
    var route: VIPRoute = VIPRoute(to: network)
    (route.gateway, route.source) = (address("via"), address("source"))
    route.interface =
      fields["interface"].flatMap { self.interface($0) } ?? (route.gateway?.isLinkLocal == false ? nil : interface)
    route.metric = integer(fields["metric"], 0...Int(UInt32.max)).map { UInt32($0) }
    route.table = integer(fields["table"], 1...Int(UInt32.max)).map { UInt32($0) }
    return route
  }

  private func routeDestination(_ field: Field) -> AddressPrefix? {
    guard let prefix: AddressPrefix = field.text.flatMap({ AddressPrefix($0) }) else {
      wrongType(
        field, "a network with its prefix length", example: "203.0.113.0/24, or 0.0.0.0/0 for the default route")
      return nil
    }
    if !prefix.isNetwork { add(field.position, "\(field.path): \(prefix) is not a network", "write \(prefix.network)") }
    return prefix
  }
}
