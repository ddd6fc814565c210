// Finds this node's routes and neighbours for each VIP, in the kernel's tables.

internal import AgentKit
internal import Control
internal import Kernel
internal import Primitives

struct PathSurvey {
  struct Link {
    let device: NetworkLink
    /// Without VIPs.
    let addresses: [AddressPrefix]
    var gateways: [IPAddress] = []
    var members: [IPAddress] = []

    func contains(_ address: IPAddress) -> Bool { addresses.contains { $0.contains(address) } }

    /// A cloud's host may have a /32 address, whose network does not contain the gateway.
    func source(for target: IPAddress) -> IPAddress? {
      (addresses.first { $0.contains(target) } ?? addresses.first { $0.address.family == target.family })?.address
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

  private(set) var links: [UInt32: Link] = [:]
  /// By VIP.
  private(set) var ways: [String: [Way]] = [:]

  /// The Ethernet interfaces that have a carrier and an address. Listing them is slow on a host with many containers.
  static func interfaces(_ plan: ClusterPlan) throws(SystemError) -> [Link] {
    let netlink: NetlinkConnection = try NetlinkConnection()
    let vips: Set<IPAddress> = Set(plan.cluster.vips.flatMap(\.addresses).map(\.address))
    let own: [InterfaceAddress] = try netlink.addresses().filter { !$0.isOurs && !vips.contains($0.prefix.address) }
    let byLink: [UInt32: [InterfaceAddress]] = Dictionary(grouping: own, by: \.interface)
    return try netlink.links().filter { $0.hasCarrier && $0.hardwareAddress != 0 && !$0.isAddressOnly }.compactMap {
      device in
      byLink[device.index].map { Link(device: device, addresses: $0.map(\.prefix)) }
    }
  }

  /// `peers` has the addresses of each living member.
  init(_ plan: ClusterPlan, interfaces: [Link], peers: [[IPAddress]]) throws(SystemError) {
    let netlink: NetlinkConnection = try NetlinkConnection()
    let floating: Set<IPAddress> = Set(plan.cluster.vips.flatMap(\.addresses).map(\.address))
    for vip in plan.cluster.vips {
      for family: IPAddress.Family in [.v4, .v6] {
        guard let address: IPAddress = vip.addresses.first(where: { $0.address.family == family })?.address else {
          continue
        }
        let route: DefaultRoute? = DefaultRoute(from: address, netlink)
        guard
          let found: Link = interfaces.first(where: {
            vip.announcement != .bgp ? $0.device.name == vip.interface : $0.device.index == route?.interface
          })
        else { continue }
        var link: Link = links[found.device.index] ?? found
        var way: Way = Way(family: family, link: link.device.index)
        // With a default route through another interface, the VIP's clients are probably on its own link.
        if route?.interface ?? way.link == way.link {
          if Self.needsRoute(vip, address, link, plan) {
            way.hasRoute = route != nil || !DefaultRoute.isMissing(from: address)
          }
          way.gateway = route?.gateway.flatMap { floating.contains($0) || link.source(for: $0) == nil ? nil : $0 }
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
  /// a node may have the route only while it holds the VIP. The same is true if a VIP's `routes` has the default route.
  private static func needsRoute(_ vip: VIPConfiguration, _ address: IPAddress, _ link: Link, _ plan: ClusterPlan)
    -> Bool
  {
    let isProxied: Bool = plan.balancer?.listeners.contains { $0.receives(at: vip) } ?? false
    let movesWithVIP: Bool = plan.cluster.vips.flatMap(\.routes).contains {
      $0.destination.length == 0 && $0.destination.address.family == address.family
    }
    return !movesWithVIP && vip.announcement != .bgp
      && (isProxied || vip.servers.areSteered || vip.steering?.hasDirectListeners != true)
      && (vip.announcement != .arp || link.contains(address))
  }
}
