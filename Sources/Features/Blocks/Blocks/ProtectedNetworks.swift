// The addresses that the cluster itself needs. A block that contains one is refused, and an older block does not hold for it.

package import Primitives

package struct ProtectedNetworks: Equatable, Sendable {
  private struct Entry: Equatable {
    let network: AddressPrefix
    let role: String
  }

  private var entries: [Entry] = []

  package init() {
    add(["127.0.0.0/8", "::1/128"].compactMap { AddressPrefix($0) }, as: "loopback")
  }

  package var networks: [AddressPrefix] { entries.map(\.network) }

  /// A /0 names no particular host, and would forbid all blocks.
  package mutating func add(_ networks: [AddressPrefix], as role: String) {
    entries += networks.filter { $0.length > 0 }.map { Entry(network: $0, role: role) }
  }

  package mutating func add(_ addresses: [IPAddress], as role: String) {
    add(addresses.filter { !$0.isUnspecified }.map(AddressPrefix.init(only:)), as: role)
  }

  package func check(_ network: AddressPrefix) throws(BlockError) {
    guard
      let found = entries.first(where: { $0.network.contains(network.address) || network.contains($0.network.address) })
    else { return }
    let cause: String =
      found.network == network
      ? "it is \(found.role)"
      : "it \(found.network.length < network.length ? "lies in" : "contains") \(found.network.shortText), which is \(found.role)"
    throw BlockError("\(network.shortText) cannot be blocked: \(cause) (name only the addresses of clients)")
  }
}
