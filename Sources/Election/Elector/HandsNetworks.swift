// VIPs beside this host's own addresses. The first IPv4 address of a network on an interface is the kernel's primary one: the route
// to the network has it as its source, and all others go with it unless the interface promotes secondary addresses. A VIP takes
// nothing along when it leaves, whoever removes it, and gives way to an own address that came after it.

import Control
import Kernel
import Primitives

extension Hands {
  func isVIP(_ address: IPAddress) -> Bool {
    names.vips.contains { $0?.addresses.contains { $0.address == address } ?? false }
  }

  /// Before a VIP is taken: that has no time to lose.
  func keepSecondaries() {
    for vip in names.vips {
      guard let vip, vip.addresses.contains(where: { $0.address.family == .v4 }), let link = interfaces[vip.interface],
        !keepsSecondaries.contains(link.index)
      else { continue }
      keepSecondaries(on: link.index)
    }
  }

  /// The setting stays: a VIP may expire, or be removed by others, when no elector runs.
  @discardableResult
  func keepSecondaries(on interface: UInt32) -> Bool {
    do throws(SystemError) {
      try netlink.promoteSecondaries(on: interface)
      keepsSecondaries.insert(interface)
      return true
    } catch {
      reporter.warn("removing a VIP may also remove other addresses of its subnet: \(error)")
      return false
    }
  }

  /// Makes this host's own address the primary one of its network, if VIPs came before it. Meanwhile these are there as single
  /// hosts (/32), so that they never cease to answer.
  func giveWay(to own: InterfaceAddress) {
    guard own.isSecondary else { return putServedAddresses(behind: own) }
    let unserved = (held.compactMap { $0 } + connections.compactMap { $0.kept?.addresses }).joined().filter {
      !served.contains($0)
    }
    let vips = (unserved + served.present).filter {
      $0.interface == own.interface && $0.prefix.length == own.prefix.length && $0.prefix.contains(own.prefix.address)
    }
    guard let present = try? netlink.addresses(),
      present.contains(where: { one in !one.isSecondary && vips.contains { Self.same($0, one) } }),
      keepSecondaries(on: own.interface)
    else { return }
    let alone = vips.compactMap { vip in
      AddressPrefix(address: vip.prefix.address, length: 32).map {
        InterfaceAddress(interface: vip.interface, prefix: $0, isOurs: true)
      }
    }
    addAgain(alone)
    for address in vips {
      do throws(SystemError) { try netlink.remove(address) } catch { reporter.warn("\(error)") }
    }
    addAgain(vips)
    for address in alone { removeOrOwe(address) }
  }

  /// The kernel promotes a VIP when another program removes the primary address in front of it.
  func demote(_ vip: InterfaceAddress) {
    guard !vip.isSecondary, vip.prefix.address.family == .v4 else { return }
    let own = otherAddresses.first {
      $0.isSecondary && $0.interface == vip.interface && vip.prefix.contains($0.prefix.address)
    }
    if let own { giveWay(to: own) }
  }

  /// Where no subnet matches the next hop, an interface's first address is the source. Replies to a VIP never reach a standby.
  private func putServedAddresses(behind own: InterfaceAddress) {
    guard own.prefix.address.family == .v4, !served.present.isEmpty, let present = try? netlink.addresses() else {
      return
    }
    let sources = present.filter {
      $0.interface == own.interface && $0.prefix.address.family == .v4 && !$0.prefix.address.isLinkLocal
    }
    guard let firstOwn = sources.firstIndex(where: { !isVIP($0.prefix.address) }) else { return }
    for address in served.present where sources[..<firstOwn].contains(where: { Self.same($0, address) }) {
      do throws(SystemError) { try netlink.remove(address) } catch { reporter.warn("\(error)") }
      addAgain([address])
    }
  }

  private func addAgain(_ addresses: [InterfaceAddress]) {
    for address in addresses {
      do throws(SystemError) { try addWithLabel(address) } catch {
        reporter.warn("\(error)")
      }
    }
  }

  /// Addresses and interfaces that the configuration names and this host lacks. The node runs, and may be missed at the next
  /// failure.
  var hostFaults: [String] {
    let mayHold = plan.configuration.members.contains { $0.name == plan.configuration.node && $0.role == .voter }
    let used = plan.configuration.interfaces + (mayHold ? names.vips[vipSlots].compactMap { $0?.interface } : [])
    let missing = Set(used).filter { interfaces[$0] == nil }.sorted().map { "there is no interface \($0)" }
    let gone = plan.addresses.filter { own in !otherAddresses.contains { $0.prefix.address == own } }
    let faults =
      missing + gone.map { "this machine does not have \(ownWords($0))" } + movingRoutes.faults(now: Clock.monotonic)
    return twinFault.map { faults + [$0] } ?? faults
  }

  func ownWords(_ address: IPAddress) -> String { "the address \(address) of \(plan.configuration.node)" }
}
