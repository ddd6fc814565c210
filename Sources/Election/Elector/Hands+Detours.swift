// A previous holder keeps a VIP's addresses for its old connections. Its own programs must reach the new holder all the same.

import Control
import Election
import Kernel
import Membership
import Primitives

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
    for index in (kept.detours ?? []).indices { connections[vip.value].kept?.detours?[index].holder = way }
    renewDetours(of: vip)
  }

  /// - Parameter open: the connections at the kept addresses. Those from this host to itself go on here.
  func beginDetours(beside open: [ConnectionTable.Connection]) {
    let due = connections.indices.filter { slot in
      connections[slot].kept.map { $0.detours == nil && $0.holder != nil && $0.looksWithout == 0 } ?? false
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
        detours[index].keepExceptions(Set(open.filter { $0.local.address == address }.map(\.remote.port)), on: netlink)
      }
      connections[slot].kept?.detours = detours
    }
  }

  func renewDetours(of vip: VIPIndex) {
    for detour in connections[vip.value].kept?.detours ?? [] {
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

  /// None for an address whose family this node does not have on the interface.
  private func detours(of vip: VIPIndex, among all: [InterfaceAddress]) -> [AddressDetour] {
    guard let kept = connections[vip.value].kept, let holder = kept.holder,
      let path = names.vips[vip.value].flatMap({ plan.pathOfConnections(ofVIP: $0.name) })
    else { return [] }
    // A connection by IPVS has no socket that would give it an exception.
    let virtual = Set(ForwardedConnections.virtual.keys.map(\.address))
    return kept.addresses.compactMap { address in
      let isOffPath = names.vips[vip.value].flatMap { plan.offPath[$0.name] } != nil
      let own =
        (isOffPath ? [] : [plan.addresses[path]])
        + otherAddresses.filter { $0.interface == address.interface }.map(\.prefix.address)
      let source = own.first { $0.family == address.prefix.address.family && !$0.isLinkLocal }
      let networks = all.filter { other in
        !virtual.contains(address.prefix.address) && other.interface != address.interface
          && other.prefix.address.family == address.prefix.address.family
          && !other.prefix.address.isLinkLocal && !other.prefix.contains(address.prefix.address)
          && !plan.addresses.contains(other.prefix.address) && other.interface != Self.loopbackInterface
      }
      return source.map { AddressDetour(address, source: $0, holder: holder, networks: networks.map(\.prefix)) }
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
    let ports = Set(open.filter { $0.local.address == address && isNear($0.remote.address) }.map(\.remote.port))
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
