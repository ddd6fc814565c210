// The networks of a file that `source`, `peer`, `proxy_from` or `forwarded.trust` names. The agent reads the file, and the balancer
// gets each list once, however many routes use it.

package import Primitives

package struct AddressList: Codable, Equatable, Sendable {
  package let path: String
  package let count: Int
  /// For each network "4" or "6", then its length and its address in 2 and in 8 or 32 hexadecimal digits.
  /// A message would take ten times as long with an array. Nil if the file is unusable.
  private let packed: String?

  package init(unusable path: String) { (self.path, count, packed) = (path, 0, nil) }

  package init(path: String, _ networks: [AddressPrefix]) {
    var bytes: [UInt8] = []
    func put(_ value: UInt64, digits: UInt64) {
      var shift = 4 * digits
      while shift > 0 {
        shift -= 4
        let digit = UInt8(truncatingIfNeeded: value &>> shift) & 15
        bytes.append(digit + (digit < 10 ? 48 : 87))
      }
    }
    for network in networks {
      let address = network.address
      put(UInt64(address.family.rawValue) << 8 | UInt64(network.length), digits: 3)
      if address.family == .v6 { put(address.high, digits: 16) }
      put(address.low, digits: address.family == .v6 ? 16 : 8)
    }
    (self.path, count, packed) = (path, networks.count, String(decoding: bytes, as: UTF8.self))
  }

  package var isUsable: Bool { packed != nil }

  package var networks: [AddressPrefix] {
    let bytes = Array((packed ?? "").utf8)
    var (networks, place): ([AddressPrefix], Int) = ([], 0)
    func take(_ digits: Int) -> UInt64 {
      var value: UInt64 = 0
      let end = min(place + digits, bytes.count)
      while place < end {
        value = value &<< 4 | UInt64(bytes[place] &- (bytes[place] < 97 ? 48 : 87))
        place += 1
      }
      return value
    }
    while place < bytes.count {
      let (family, length) = (take(1), Int(take(2)))
      let address =
        family == 6 ? IPAddress(v6High: take(16), low: take(16)) : IPAddress(v4: UInt32(truncatingIfNeeded: take(8)))
      if let network = AddressPrefix(address: address, length: length) { networks.append(network) }
    }
    return networks
  }
}

extension RouteConfiguration.Action {
  /// The response of a route whose address list is missing.
  static var locked: Self {
    .respond(
      status: 503, body: "an address list is not loaded\n",
      fields: [FieldText(name: "Cache-Control", value: "no-store")])
  }
}

extension RouteConfiguration {
  /// The paths of the address lists in its conditions.
  package var addressFiles: [String] { [match, exception].flatMap { $0.sourceFiles + $0.peerFiles } }
}

extension ListenerConfiguration {
  /// The paths of all its address lists.
  package var addressFiles: Set<String> {
    Set(routes.flatMap(\.addressFiles) + forwardedTrustFiles + proxySenders.flatMap(\.files))
  }

  package var trustsProxies: Bool { !forwardedTrust.isEmpty || !forwardedTrustFiles.isEmpty }

  /// A missing list may have allowed or denied any client. So its routes refuse every request that they might have matched.
  package func lockingRoutes(without missing: Set<String>) -> ListenerConfiguration {
    let lacksSource = forwardedClient != nil && !missing.isDisjoint(with: forwardedTrustFiles)
    func isUnknown(_ match: RouteConfiguration.Match) -> Bool {
      lacksSource && match.testsSource || !missing.isDisjoint(with: match.sourceFiles + match.peerFiles)
    }
    var listener = self
    for (place, route) in routes.enumerated() {
      // An authentication server may admit by the client's address.
      guard isUnknown(route.match) || isUnknown(route.exception) || lacksSource && route.auth?.pool != nil else {
        continue
      }
      var locked = RouteConfiguration(name: route.name, action: .locked)
      locked.match = route.match
      if isUnknown(route.match) {
        (locked.match.sources, locked.match.sourceFiles) = ([], [])
        (locked.match.peers, locked.match.peerFiles) = ([], [])
      }
      if !isUnknown(route.exception) { locked.exception = route.exception }
      // With `auth`, the listener keeps removing the headers that clients must not forge.
      locked.auth = route.auth
      listener.routes[place] = locked
    }
    return listener
  }
}
