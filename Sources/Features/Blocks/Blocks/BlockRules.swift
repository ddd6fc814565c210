// The limits of blocks, and the networks that an operator may name.

package import Primitives

package struct BlockError: Error, Equatable, CustomStringConvertible {
  package let description: String

  init(_ description: String) { self.description = description }
}

package enum BlockRules {
  /// A further block is refused.
  package static let largestCount: Int = 20_000
  /// The same, with the lifts that are still remembered.
  package static let largestEntryCount: Int = 50_000
  /// Partitions can add up to more than one member accepts. Entries beyond this count are ignored.
  package static let largestMergedCount: Int = 100_000
  package static let longestSeconds: Int64 = 365 * 86_400
  /// An entry that is dated further ahead, in milliseconds, comes from a wrong clock.
  package static let largestLead: Int64 = 600_000

  /// A wider network is refused.
  package static func shortestPrefix(of family: IPAddress.Family) -> Int { family == .v4 ? 8 : 32 }

  /// An IPv4-mapped address counts as its IPv4 address, as it does in the balancer.
  package static func network(_ text: String) throws(BlockError) -> AddressPrefix {
    guard var network: AddressPrefix = AddressPrefix(text) ?? IPAddress(text).map(AddressPrefix.init(only:)) else {
      throw BlockError(
        "\"\(text.prefix(60))\" is no address or network (for instance 203.0.113.7, 203.0.113.0/24 or 2001:db8::/64)")
    }
    if network.address.isMapped,
      let plain = AddressPrefix(
        address: IPAddress(v4: UInt32(truncatingIfNeeded: network.address.low)), length: network.length - 96)
    {
      network = plain
    }
    let shortest: Int = shortestPrefix(of: network.address.family)
    guard network.length >= shortest else {
      throw BlockError("\(network) is too wide for a block (the widest is a /\(shortest); use an access rule instead)")
    }
    guard network.isNetwork else {
      throw BlockError("\(network) has bits behind its prefix (write \(network.network) or \(network.address))")
    }
    return network
  }

  package static func check(seconds: Int64) throws(BlockError) {
    guard (1...longestSeconds).contains(seconds) else {
      throw BlockError("a block lasts from 1 second to \(longestSeconds / 86_400) days (use an access rule for longer)")
    }
  }
}

extension AddressPrefix {
  package init(only address: IPAddress) {
    guard let network = AddressPrefix(address: address, length: address.bitCount) else {
      preconditionFailure("an address is a network")
    }
    self = network
  }
}
