// Traffic on this host that the fence of a quorum VIP cannot stop, or that `profile: vm-fast` cannot keep.

internal import Control
internal import FirewallRules
internal import Primitives
package import Settings

package enum FenceLook {
  package static func warnings(for configuration: Configuration) -> [String] {
    // The clients of a listener do not use the NAT rule of its servers.
    let isFast: Bool = configuration.cluster?.pauseTolerance != nil && configuration.listeners.isEmpty
    let vips: [UnfencedTraffic.VIP] = configuration.vips
      .filter { $0.servers == .leaseHolder || isFast && $0.handover == .forwards }
      .map { UnfencedTraffic.VIP($0.name, on: $0.interface, $0.addresses.map(\.address), hasQuorum: $0.lease != nil) }
    let traffic: UnfencedTraffic = UnfencedTraffic(onThisHost: vips)
    return traffic.warnings + traffic.profileWarnings
  }

  /// Only root can tell.
  package static func lacksGate() -> Bool {
    if case .refused = KernelLook.tryGate() { true } else { false }
  }
}
