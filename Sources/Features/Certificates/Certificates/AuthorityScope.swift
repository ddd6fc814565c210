// The names and networks for which the API's authority can vouch. They become the name constraints of its certificate (RFC 5280),
// so a client that trusts the authority rejects every other name, even if the authority's key has signed it.

package import Primitives

package struct AuthorityScope: Codable, Equatable, Sendable {
  private let names: [String]
  private let networks: [AddressPrefix]

  /// Adds the loopback interface, which tunnels use. Clients refuse a whole certificate for one malformed name, so those are omitted.
  package init(names: [String], networks: [AddressPrefix], addresses: [IPAddress]) {
    self.names = Set((names + ["localhost"]).map { $0.lowercased() }).filter(Self.isHostName).sorted()
    let single = (addresses + ["127.0.0.1", "::1"].compactMap { IPAddress($0) }).filter { address in
      !networks.contains { $0.contains(address) }
    }
    let all = networks.map(\.network) + single.compactMap { AddressPrefix(address: $0, length: $0.bitCount) }
    self.networks = Set(all).sorted { ($0.address, $0.length) < ($1.address, $1.length) }
  }

  package func contains(_ name: String) -> Bool { names.contains(name) }
  package func contains(_ address: IPAddress) -> Bool { networks.contains { $0.contains(address) } }

  /// The names and networks that `other` does not cover.
  package func additions(to other: AuthorityScope) -> [String] {
    let new = networks.filter { own in !other.networks.contains { $0.length <= own.length && $0.contains(own.address) }
    }
    return names.filter { !other.contains($0) } + new.map(\.description)
  }

  /// In the syntax of OpenSSL's configuration. A permitted name includes its subdomains, and a member may be called `app` or `berlin`.
  var constraints: String {
    let leaves = names.filter { name in !names.contains { $0.hasSuffix("." + name) } }
    let permitted = names.map { "DNS:\($0)" } + networks.map { "IP:\($0.address)/\(Self.mask(of: $0))" }
    return (["critical"] + permitted.map { "permitted;\($0)" } + leaves.map { "excluded;DNS:.\($0)" })
      .joined(separator: ",")
  }

  private static func mask(of network: AddressPrefix) -> IPAddress {
    let ones = network.address.family == .v4 ? IPAddress(v4: .max) : IPAddress(v6High: .max, low: .max)
    return AddressPrefix(address: ones, length: network.length)?.network.address ?? ones
  }

  private static func isHostName(_ name: String) -> Bool {
    let labels = name.split(separator: ".", omittingEmptySubsequences: false)
    return NodeName.isValid(name) && labels.allSatisfy { !$0.isEmpty && $0.first != "-" && $0.last != "-" }
      && labels.last?.allSatisfy(\.isNumber) == false
  }
}
