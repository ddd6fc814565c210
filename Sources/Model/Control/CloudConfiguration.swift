// The section `cloud`: the provider whose API moves VIPs.

package import Primitives

package struct CloudConfiguration: Codable, Hashable, Sendable {
  package enum Provider: String, Codable, CaseIterable, Sendable { case aws, hetzner, digitalocean }

  package var provider: Provider
  /// The provider's names for members that cannot be found by their addresses.
  package var ids: [NodeName: String] = [:]

  package init(provider: Provider) { self.provider = provider }
}
