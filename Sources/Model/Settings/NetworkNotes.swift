// VIPs beside the networks that the interfaces of this machine are in. An address that fits none may be meant that way, where a
// router sends its network here; mostly it is a typing error that clients find.

internal import Control
package import Primitives

extension Configuration {
  /// - Parameter own: by interface, this machine's addresses without VIPs; an interface that is not there is not judged.
  package func networkWarnings(_ own: [String: [AddressPrefix]]) -> [String] {
    vips.flatMap { vip in
      vip.addresses.compactMap { address in
        Self.misfit(of: address, (own[vip.interface] ?? []).filter { $0.address.family == address.address.family })
          .map { "VIP \(vip.name): \(address) \($0.replacing("INTERFACE", with: vip.interface))" }
      }
    }
  }

  private static func misfit(of vip: AddressPrefix, _ own: [AddressPrefix]) -> String? {
    // One address alone is in no network, whatever the interface has.
    let networks = own.filter { !$0.address.isLinkLocal && $0.length < $0.address.bitCount }
    guard vip.length < vip.address.bitCount, let first = networks.first else { return nil }
    if networks.contains(where: { $0.contains(vip.address) && $0.length == vip.length }) { return nil }
    if let around = networks.first(where: { $0.contains(vip.address) }) {
      return "has a different prefix length from the network of INTERFACE, \(around.network): "
        + "write \(around.with(hostOf: vip.address)), or some hosts will be unreachable"
    }
    return "is outside the subnets of INTERFACE (\(networks.map(\.network.description).joined(separator: ", "))): "
      + "clients reach it only if a router forwards that address to this network; did you mean \(first.with(hostOf: vip.address))?"
  }
}
