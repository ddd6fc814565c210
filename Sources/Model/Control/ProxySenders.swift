// The peers that may send a PROXY header to some binds of a listener. Such a header can claim any address.

package import Primitives

package struct ProxySenders: Codable, Equatable, Sendable {
  /// Indexes into the listener's `bind`.
  package let binds: [Int]
  package var networks: [AddressPrefix] = []
  /// The paths of address lists.
  package var files: [String] = []
  /// The binds have no `proxy_from`, so this machine's networks count too.
  package var isDefault: Bool = true

  package init(binds: [Int]) { self.binds = binds }
}

extension ListenerConfiguration {
  /// Those of `bind`, by index, whose connections start with a PROXY header.
  package var proxyBinds: [Int] { proxySenders.flatMap(\.binds) }

  /// Extends the binds that have no `proxy_from`.
  package mutating func addDefaultSenders(_ networks: [AddressPrefix]) {
    for place in proxySenders.indices where proxySenders[place].isDefault { proxySenders[place].networks += networks }
  }
}
