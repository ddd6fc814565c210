// The peers that may send a PROXY header to some binds of a listener. Such a header can claim any address.

package import Primitives

package struct ProxySenders: Codable, Equatable, Sendable {
  /// Indexes into the listener's `bind`.
  package var binds: [Int]
  /// Those of `binds` that Afloat has added as the IPv6 side of a `*`.
  package var impliedBinds: [Int] = []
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

  /// Adds the IPv6 side of the bind at this place, which takes PROXY headers if that bind does.
  package mutating func addImpliedBind(_ endpoint: Endpoint, beside place: Int) {
    if let group: Int = proxySenders.firstIndex(where: { $0.binds.contains(place) }) {
      proxySenders[group].binds.append(bind.count)
      proxySenders[group].impliedBinds.append(bind.count)
    }
    bind.append(endpoint)
  }

  /// Extends the binds that have no `proxy_from`.
  package mutating func addDefaultSenders(_ networks: [AddressPrefix]) {
    for place in proxySenders.indices where proxySenders[place].isDefault { proxySenders[place].networks += networks }
  }
}
