// Follows the kernel's news of interfaces and addresses.

import ClusterNode
import Control
import Election
import Kernel
import Primitives

extension Hands {
  func readNetwork() {
    while let news = watcher.next() {
      switch news {
      case .link(let link): linkChanged(link)
      case .linkGone(let link): linkVanished(link)
      case .address(let address): addressAppeared(address)
      case .addressGone(let address): addressVanished(address)
      case .lost: listAgain()
      }
    }
    tellVIPCarriers()
  }

  /// A VIP on another interface than the cluster's only one is not reached while its own has no carrier.
  func tellVIPCarriers() {
    for slot in vipSlots {
      guard let vip = names.vips[slot] else { continue }
      let up =
        plan.configuration.interfaces == [vip.interface] || interfaces[vip.interface]?.hasCarrier ?? false
      guard vipCarriers[slot] != up else { continue }
      vipCarriers[slot] = up
      tellNode(.command(.vipCarrier(VIPIndex(slot), up: up)))
    }
  }

  private func linkVanished(_ link: NetworkLink, cause: String = "the interface is gone") {
    let before = interfaces[link.name]
    interfaces.remove(link.index)
    keepsSecondaries.remove(link.index)
    if plan.configuration.interfaces.contains(link.name) {
      carrierChanged(link.name, from: before, to: nil, loss: cause)
    }
  }

  private func linkChanged(_ link: NetworkLink) {
    // The configuration means interfaces by their names: one that is called otherwise now is gone.
    if let former = interfaces.links.first(where: { $0.index == link.index }), former.name != link.name {
      linkVanished(former, cause: "the interface was renamed to \(link.name)")
    }
    let before = interfaces[link.name]
    interfaces.update(link)
    if before?.index != link.index { restoreAddresses(on: link) }
    if let before, before.hardwareAddress != link.hardwareAddress { announceAnew(on: link) }
    guard plan.configuration.interfaces.contains(link.name) else { return }
    if before?.index != link.index || (link.hasCarrier && before?.hasCarrier != true) { join(link) }
    carrierChanged(link.name, from: before, to: link)
  }

  /// News of one of the heartbeats' interfaces. The node has carrier as long as one of them has.
  private func carrierChanged(
    _ name: String, from before: NetworkLink?, to link: NetworkLink?, loss: String = "carrier lost"
  ) {
    let any = plan.configuration.interfaces.contains { interfaces[$0]?.hasCarrier ?? false }
    if any != hasCarrier {
      hasCarrier = any
      tellNode(.command(.carrier(up: any)))
    }
    let up = link?.hasCarrier ?? false
    guard up != before?.hasCarrier ?? false else { return }
    reporter.event(.warning, subject: name, cause: up ? "carrier is back" : loss)
  }

  /// Neighbours send to the hardware address that they know: they are told of the new one at once, and in a burst.
  private func announceAnew(on link: NetworkLink) {
    for slot in held.indices where held[slot]?.contains(where: { $0.interface == link.index }) ?? false {
      tellNode(.command(.hardwareAddressChanged(VIPIndex(slot))))
    }
  }

  /// Memberships of an interface that went away are gone with it.
  func join(_ link: NetworkLink) {
    guard let path = shared.paths.firstIndex(where: { $0.interface == link.name }), path < plan.addresses.count else {
      return
    }
    do throws(SystemError) {
      try shared.paths[path].join(
        link, source: plan.addresses[path], joins: plan.configuration.transport == .multicast)
    } catch { reporter.warn("\(error)") }
  }

  private func listAgain() {
    do throws(SystemError) {
      let links = try netlink.links()
      for link in interfaces.vanished(from: links) { linkVanished(link) }
      for link in links { linkChanged(link) }
      let present = try netlink.addresses()
      otherAddresses = present.filter { !$0.isOurs && !isVIP($0.prefix.address) }
      noteOwnAddresses()
      for address in otherAddresses { giveWay(to: address) }
      // The own address, and with it the membership, may have gone and come.
      for path in shared.paths { if let link = interfaces[path.interface] { join(link) } }
      for slot in held.indices {
        for address in held[slot] ?? [] where !present.contains(where: { Self.same($0, address) }) {
          addressVanished(address)
        }
      }
    } catch { reporter.warn("\(error)") }
  }
}
