// Traffic on this host that the fence of a quorum VIP cannot stop.

internal import Control
internal import FirewallRules
internal import Primitives
package import Settings

package enum FenceLook {
  package static func warnings(for configuration: Configuration) -> [String] {
    let vips: [UnfencedTraffic.VIP] = configuration.vips.filter { $0.servers == .leaseHolder }.map {
      UnfencedTraffic.VIP($0.name, on: $0.interface, $0.addresses.map(\.address))
    }
    return UnfencedTraffic(onThisHost: vips).warnings
  }
}
