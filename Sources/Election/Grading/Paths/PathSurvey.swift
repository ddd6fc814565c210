// This node's routes and neighbours for each VIP.

internal import Control
package import Primitives

package struct PathSurvey: Sendable {
  /// An Ethernet interface that has a carrier and an address.
  package struct Link: Sendable {
    package let index: UInt32
    package let name: String
    package let mtu: Int
    package let hardwareAddress: UInt64
    /// Without VIPs.
    let addresses: [AddressPrefix]
    package fileprivate(set) var gateways: [IPAddress] = []
    fileprivate(set) var members: [IPAddress] = []

    package init(index: UInt32, name: String, mtu: Int, hardwareAddress: UInt64, addresses: [AddressPrefix]) {
      (self.index, self.name, self.mtu) = (index, name, mtu)
      (self.hardwareAddress, self.addresses) = (hardwareAddress, addresses)
    }

    func contains(_ address: IPAddress) -> Bool { addresses.contains { $0.contains(address) } }

    /// A cloud's host may have a /32 address, whose network does not contain the gateway.
    package func source(for target: IPAddress) -> IPAddress? {
      (addresses.first { $0.contains(target) } ?? addresses.first { $0.address.family == target.family })?.address
    }
  }

  /// The kernel's default route for one source address.
  package struct Route: Sendable {
    let exists: Bool
    let interface: UInt32?
    let gateway: IPAddress?
    /// The distant addresses that the kernel was asked about. Any route to one of them looks like a default route.
    let targets: [IPAddress]

    package init(exists: Bool, interface: UInt32?, gateway: IPAddress?, targets: [IPAddress] = []) {
      (self.exists, self.interface, self.gateway, self.targets) = (exists, interface, gateway, targets)
    }
  }

  /// A VIP's way to its clients in one family.
  struct Way {
    let family: IPAddress.Family
    let link: UInt32
    /// Nil if the default route says nothing about this VIP.
    var hasRoute: Bool?
    var gateway: IPAddress?
  }

  /// Of each link: so many gateways and so many members are probed. The checks of further gateways stay unknown.
  private static let neighbourCount: Int = 2

  package private(set) var links: [UInt32: Link] = [:]
  /// By VIP.
  private(set) var ways: [String: [Way]] = [:]

  /// `peers` has the addresses of each living member.
  init(_ plan: CheckPlan, interfaces: [Link], peers: [[IPAddress]], route defaultRoute: (IPAddress) -> Route) {
    let floating: Set<IPAddress> = Set(plan.cluster.vips.flatMap(\.addresses).map(\.address))
    for vip in plan.cluster.vips {
      for family: IPAddress.Family in [.v4, .v6] {
        guard let address: IPAddress = vip.addresses.first(where: { $0.address.family == family })?.address else {
          continue
        }
        let route: Route = defaultRoute(address)
        guard
          let found: Link = interfaces.first(where: {
            vip.announcement != .bgp ? $0.name == vip.interface : $0.index == route.interface
          })
        else { continue }
        var link: Link = links[found.index] ?? found
        var way: Way = Way(family: family, link: link.index)
        // With a default route through another interface, the VIP's clients are probably on its own link.
        if route.interface ?? way.link == way.link {
          if Self.needsRoute(vip, address, link, plan), !Self.movesWithVIP(route, plan) {
            way.hasRoute = route.exists
          }
          way.gateway = route.gateway.flatMap { floating.contains($0) || link.source(for: $0) == nil ? nil : $0 }
        }
        if let gateway: IPAddress = way.gateway, !link.gateways.contains(gateway),
          link.gateways.count < Self.neighbourCount
        {
          link.gateways.append(gateway)
        }
        if links[way.link] == nil {
          let near: [IPAddress] = peers.compactMap {
            $0.first(where: found.contains)
          }
          link.members = Array(near.prefix(Self.neighbourCount))
        }
        links[way.link] = link
        ways[vip.name, default: []].append(way)
      }
    }
  }

  /// BGP routers may offer specific routes only, and direct servers respond themselves. Without an address in the VIP's subnet,
  /// a node may have the route only while it holds the VIP.
  private static func needsRoute(_ vip: VIPConfiguration, _ address: IPAddress, _ link: Link, _ plan: CheckPlan)
    -> Bool
  {
    let isProxied: Bool = plan.balancer?.listeners.contains { $0.receives(at: vip) } ?? false
    return vip.announcement != .bgp
      && (isProxied || vip.servers.areSteered || vip.steering?.hasDirectListeners != true)
      && (vip.announcement != .arp || link.contains(address))
  }

  /// Only the holder of a VIP has its `routes`, so the other members would fail the check.
  private static func movesWithVIP(_ route: Route, _ plan: CheckPlan) -> Bool {
    let networks: [AddressPrefix] = plan.cluster.vips.flatMap(\.routes).map(\.destination)
    return networks.contains { network in route.targets.contains { network.contains($0) } }
  }
}
