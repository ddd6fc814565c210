// Kept connections whose segments can no longer arrive. Their clients get a reset instead of a timeout, and no drain waits for them.

import Control
import Election
import Kernel
import Membership
import Primitives

extension Hands {
  func noteSuccessor(_ holder: MemberIndex, of vip: VIPIndex, relays: Bool) {
    guard let kept = connections[vip.value].kept, names.members[holder.value] != plan.configuration.node else { return }
    // Offers find the connections from any holder.
    if kept.successor == nil || kept.successorRelays && relays || names.vips[vip.value]?.handover == .offers {
      connections[vip.value].kept?.successor = holder
      connections[vip.value].kept?.successorRelays = relays
    } else if kept.successor != holder {
      connections[vip.value].kept?.isCutOff = true
    }
  }

  /// Comes before the addresses go, because the kernel sends nothing without them. The successor may never see these connections.
  func resetAfterHandover(_ vip: VIPIndex) {
    guard exchange(&connections[vip.value].isHandedOver, with: false), gateSlot(vip) != nil,
      let ends: [ConnectionReset.End] = held[vip.value]?.map({ ConnectionReset.End($0.prefix.address) })
    else { return }
    do throws(SystemError) {
      let count: Int = try ConnectionReset.reset(ends)
      guard count > 0 else { return }
      resetCount += count
      var event: ElectorEvent = ElectorEvent(
        kind: .connectionsEnded, subject: names.vip(vip),
        cause: "the handover has reset \(count) connection\(count == 1 ? "" : "s")",
        unixNanoseconds: Clock.unixNanoseconds)
      event.count = count
      reporter.report(.event(event))
    } catch {
      reporter.event(.warning, subject: names.vip(vip), cause: "open connections may hang after the handover: \(error)")
    }
  }

  /// Returns the connections that can go on.
  func resettingUnreachable(_ open: [ConnectionTable.Connection]) -> [ConnectionTable.Connection] {
    var left = open
    for (slot, state) in connections.enumerated() {
      guard let kept = state.kept else { continue }
      let addresses = kept.addresses.map(\.prefix.address)
      // The successor delivers its own packets to itself now.
      let peers = addressesOfSuccessor(kept)
      let networks = kept.detours?.flatMap(\.networks) ?? []
      let containers = open.map(\.remote.address).filter { remote in networks.contains { $0.contains(remote) } }
      let local = kept.isCutOff ? Set(addresses + otherAddresses.map(\.prefix.address) + containers) : []
      func isLost(_ one: ConnectionTable.Connection) -> Bool {
        addresses.contains(one.local.address)
          && (kept.isCutOff ? !local.contains(one.remote.address) : peers.contains(one.remote.address))
      }
      guard left.contains(where: isLost) else { continue }
      left.removeAll(where: isLost)
      let ends = addresses.flatMap { address in
        kept.isCutOff ? [ConnectionReset.End(address)] : peers.map { ConnectionReset.End(address, peer: $0) }
      }
      guard let count = try? ConnectionReset.reset(ends, sparing: Array(local)), count > 0 else { continue }
      let cause = kept.isCutOff ? "the VIP has moved again" : "they came from the VIP's new holder"
      reporter.event(
        .warning, subject: names.vip(VIPIndex(slot)),
        cause: "reset \(count) connection\(count == 1 ? "" : "s") still open on this node after a handover: \(cause)")
    }
    return left
  }

  /// The kept addresses that the kernel still forwards connections for; nil if they cannot be counted.
  func forwardedAddresses(now: Instant) -> Set<IPAddress>? {
    var scopes: [IPAddress: ForwardedConnections.Scope] = [:]
    for state in connections {
      guard let kept = state.kept, !kept.isCutOff else { continue }
      let scope = ForwardedConnections.Scope(
        age: state.ownedSince.map { now - $0 }, unreachable: addressesOfSuccessor(kept))
      for address in kept.addresses { scopes[address.prefix.address] = scope }
    }
    return ForwardedConnections.counts(addresses: scopes).map { Set($0.keys.map(\.address)) }
  }

  private func addressesOfSuccessor(_ kept: VIPConnections.Kept) -> [IPAddress] {
    guard let index = kept.successor,
      let member = plan.configuration.members.first(where: { $0.name == names.members[index.value] })
    else { return [] }
    return member.addresses + (plan.configuration.otherAddresses?[member.name] ?? [])
  }
}
