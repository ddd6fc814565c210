// A previous holder keeps a VIP's addresses for its old connections. Its own programs must reach the new holder all the same.

import Control
import Election
import Kernel
import Membership
import Primitives

extension ConnectionTable.Connection {
  /// Those of its packets to the local address. A client of a direct listener has no second end here that would name its port.
  fileprivate var sourcePorts: [UInt16] { remote.address == local.address ? [remote.port, local.port] : [remote.port] }
}

extension Hands {
  private static let loopbackInterface: UInt32 = 1
  /// The routes for IPv6 follow the holder.
  func noteHolder(_ holder: MemberIndex, of vip: VIPIndex) {
    guard let kept = connections[vip.value].kept, let name = names.vips[vip.value]?.name,
      let path = plan.pathOfConnections(ofVIP: name),
      let member = plan.configuration.members.first(where: { $0.name == names.members[holder.value] }),
      member.name != plan.configuration.node, case let way = LinkAddresses(ofMember: member.addresses[path]).v6,
      way != kept.holder
    else { return }
    connections[vip.value].kept?.holder = way
    renewDetours(of: vip)
  }

  /// - Parameter open: the connections at the kept addresses. Those from this host to itself go on here.
  func beginDetours(beside open: [ConnectionTable.Connection]) {
    let due = connections.indices.filter { slot in
      guard let kept = connections[slot].kept, kept.detours == nil else { return false }
      // A detour's IPv6 route would replace the announced one, and the daemon would never learn of the withdrawal.
      guard routes.present.isDisjoint(with: kept.addresses.map(\.prefix.address)) else { return false }
      // A node that hears no successor may lack the routes from which a detour is made.
      return names.vips[slot]?.announcement == .bgp
        ? kept.successor != nil : kept.holder != nil && kept.looksWithout == 0
    }
    guard !due.isEmpty, let all = try? netlink.addresses() else { return }
    let own = Set(all.map(\.prefix.address))
    for slot in due {
      let made = detours(of: VIPIndex(slot), among: all).compactMap { exempting(open, from: own, in: $0) }
      connections[slot].kept?.detours = made
      renewDetours(of: VIPIndex(slot))
    }
    // A connection may have opened while the routes changed.
    let begun = due.flatMap { connections[$0].kept?.detours ?? [] }
    guard !begun.isEmpty, let later = try? ConnectionTable.open(addresses: Set(begun.map(\.address.prefix.address)))
    else { return }
    for slot in due {
      let made = connections[slot].kept?.detours?.map { exempting(later, from: own, in: $0) ?? $0 }
      connections[slot].kept?.detours = made
    }
  }

  /// A new connection may get the port of one that has ended, and must go to the holder.
  func endExceptions(beside open: [ConnectionTable.Connection]) {
    for slot in connections.indices {
      guard var detours = connections[slot].kept?.detours, detours.contains(where: { !$0.exempted.isEmpty }) else {
        continue
      }
      for index in detours.indices {
        let address = detours[index].address.prefix.address
        detours[index].keepExceptions(
          Set(open.filter { $0.local.address == address }.flatMap(\.sourcePorts)), on: netlink)
      }
      connections[slot].kept?.detours = detours
    }
  }

  func renewDetours(of vip: VIPIndex) {
    for (index, var detour) in (connections[vip.value].kept?.detours ?? []).enumerated() {
      if detour.address.prefix.address.family == .v6, let way = way(to: detour.address, of: vip) { detour.way = way }
      connections[vip.value].kept?.detours?[index] = detour
      do throws(SystemError) { try detour.apply(lifetime: AddressLifetimes.span, on: netlink) } catch {
        reporter.warn("\(error)")
      }
    }
  }

  /// The kernel makes no route for a further IPv4 address while the first one of its network lacks its own.
  func endDetours(inTheWayOf wanted: [InterfaceAddress]) {
    for slot in connections.indices {
      for detour in connections[slot].kept?.detours ?? [] {
        let (address, prefix) = (detour.address, detour.address.prefix)
        guard prefix.address.family == .v4,
          wanted.contains(where: { $0.interface == address.interface && prefix.contains($0.prefix.address) }),
          (try? netlink.addresses())?.contains(where: { Self.same($0, address) && $0.isSecondary }) != true
        else { continue }
        connections[slot].kept?.detours?.removeAll { $0.address == address }
        try? netlink.remove(address)
        detour.remove(on: netlink)
        do throws(SystemError) { try netlink.add(address, lifetime: AddressLifetimes.span) } catch {
          reporter.warn("\(error)")
        }
      }
    }
  }

  /// Nil if this node has no source address or no router for it.
  private func way(to address: InterfaceAddress, of vip: VIPIndex) -> AddressDetour.Way? {
    guard let configuration = names.vips[vip.value] else { return nil }
    let target = address.prefix.address
    let own = otherAddresses.filter { $0.prefix.address.family == target.family && !$0.prefix.address.isLinkLocal }
    if configuration.announcement == .bgp {
      return target.family == .v4 ? .ordinaryRoutes : routedWay(to: target, from: own)
    }
    guard let holder = connections[vip.value].kept?.holder, let path = plan.pathOfConnections(ofVIP: configuration.name)
    else { return nil }
    let sources =
      (plan.offPath[configuration.name] == nil ? [plan.addresses[path]] : [])
      + own.filter { $0.interface == address.interface }.map(\.prefix.address)
    let source = sources.first { $0.family == target.family && !$0.isLinkLocal }
    return source.map { .link(interface: address.interface, source: $0, gateway: holder) }
  }

  private func routedWay(to target: IPAddress, from own: [InterfaceAddress]) -> AddressDetour.Way? {
    // A larger table takes too long to read.
    let routes = IPv6Routes((try? Files.read("/proc/net/ipv6_route", limit: 1 << 17)) ?? [])
    guard let route = routes.best(to: target, over: interfaces.uplinks(gated: plan.configuration).map(\.name)),
      let link = interfaces[route.interface]?.index,
      let source = own.first(where: { $0.interface == link }) ?? own.first(where: { !$0.prefix.address.isLoopback })
    else { return nil }
    return .link(interface: link, source: source.prefix.address, gateway: route.router)
  }

  private func detours(of vip: VIPIndex, among all: [InterfaceAddress]) -> [AddressDetour] {
    guard let kept = connections[vip.value].kept else { return [] }
    // A connection by IPVS has no socket that would give it an exception.
    let virtual = Set(ForwardedConnections.virtual.keys.map(\.address))
    let uplinks =
      names.vips[vip.value]?.announcement != .bgp ? [] : interfaces.uplinks(gated: plan.configuration).map(\.index)
    return kept.addresses.compactMap { address in
      let networks = all.filter { !uplinks.contains($0.interface) }.filter { other in
        !virtual.contains(address.prefix.address) && other.interface != address.interface
          && other.prefix.address.family == address.prefix.address.family
          && !other.prefix.address.isLinkLocal && !other.prefix.contains(address.prefix.address)
          && !plan.addresses.contains(other.prefix.address) && other.interface != Self.loopbackInterface
      }
      return way(to: address, of: vip).map { AddressDetour(address, way: $0, networks: networks.map(\.prefix)) }
    }
  }

  /// Nil if the detour would break connections.
  private func exempting(_ open: [ConnectionTable.Connection], from own: Set<IPAddress>, in detour: AddressDetour)
    -> AddressDetour?
  {
    var detour = detour
    let address = detour.address.prefix.address
    let networks = detour.networks
    func isNear(_ remote: IPAddress) -> Bool { own.contains(remote) || networks.contains { $0.contains(remote) } }
    let ports = Set(open.filter { $0.local.address == address && isNear($0.remote.address) }.flatMap(\.sourcePorts))
    // A network with so many clients is no network of containers.
    if ports.count > AddressDetour.maximumExceptionCount, !networks.isEmpty, detour.exempted.isEmpty {
      detour.networks = []
      return exempting(open, from: own, in: detour)
    }
    var cause = "this node has \(ports.count) local connections to the address"
    if ports.count <= AddressDetour.maximumExceptionCount {
      do throws(SystemError) {
        for port in ports { try detour.exempt(port: port, on: netlink) }
        return detour
      } catch { cause = error.cause }
    }
    reporter.event(
      .warning, subject: "\(address)",
      cause: "this node's programs cannot reach the VIP's new holder until the old connections finish: \(cause)")
    return nil
  }
}
