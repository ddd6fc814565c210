// Addresses of a name, as the system's resolver has them. A look-up waits for servers that may not answer: never on a thread
// that has anything else to do.

internal import CLinux
package import Primitives

package enum NameLookup {
  /// Of a name with more, the others are not seen.
  private static let largestCount = 256

  /// Bounds how long a look-up takes; before any thread is started.
  package static func limitTime() { afloat_limit_look_ups() }

  /// Addresses of hosts, in a stable order: IPv4 first, then by their bytes. Never none: then it fails, in words.
  /// `trustsHostsFile` admits the loopback addresses that /etc/hosts gives the name, as Debian's does for the host itself.
  /// With `resolvers`, only those name servers are asked.
  package static func addresses(of name: String, at resolvers: [Endpoint] = [], trustsHostsFile: Bool = false)
    -> Result<NameAnswer, NameFault>
  {
    var list = [afloat_name_address](repeating: afloat_name_address(), count: largestCount)
    let servers = resolvers.map {
      afloat_name_server(
        high: $0.address.high, low: $0.address.low, port: $0.port, family: $0.address.family == .v4 ? 4 : 6)
    }
    let count =
      servers.isEmpty
      ? afloat_look_up(name, &list, Int32(largestCount))
      : afloat_look_up_at(name, servers, Int32(servers.count), &list, Int32(largestCount))
    guard count >= 0 else {
      return .failure(NameFault(words: afloat_look_up_words(count).map { String(cString: $0) } ?? "the lookup failed"))
    }
    let answer = list.prefix(Int(count)).map { entry in
      withUnsafeBytes(of: entry.address) { bytes in
        func word(_ range: Range<Int>) -> UInt64 { bytes[range].reduce(0) { $0 << 8 | UInt64($1) } }
        return entry.family == 4
          ? IPAddress(v4: UInt32(word(0..<4))) : IPAddress(v6High: word(0..<8), low: word(8..<16))
      }
    }
    let readsFile = trustsHostsFile && answer.contains(where: \.isLoopback)
    return judge(name, answer, listed: readsFile ? HostsFile.addresses(of: name) : [])
  }

  /// Sorts out what an answer holds. Who answers for a name must not lead requests to what listens on this node for itself
  /// alone, nor to what is no host; only `localhost` and the `listed` addresses may be the node.
  package static func judge(_ name: String, _ answer: [IPAddress], listed: [IPAddress] = []) -> Result<
    NameAnswer, NameFault
  > {
    let mayBeLoopback = name == "localhost" || name == "localhost."
    var found = NameAnswer(addresses: [])
    for address in answer {
      if let kind = address.kindOfNoServer, !(address.isLoopback && (mayBeLoopback || listed.contains(address))) {
        if found.refused == nil { found.refused = "the lookup result \(address) is ignored: it is \(kind)" }
      } else if !found.addresses.contains(address) {
        found.addresses.append(address)
      }
    }
    found.addresses.sort { ($0.family == .v4 ? 0 : 1, $0.high, $0.low) < ($1.family == .v4 ? 0 : 1, $1.high, $1.low) }
    return found.addresses.isEmpty
      ? .failure(NameFault(words: found.refused ?? "the lookup returned no address")) : .success(found)
  }
}

extension IPAddress {
  /// What it is, where no name but `localhost` may lead to it.
  fileprivate var kindOfNoServer: String? {
    if isLoopback { return "a loopback address" }
    if isLinkLocal { return "a link-local address" }
    if isUnspecified { return "the unspecified address" }
    if isMulticast { return "a multicast address" }
    if isMapped { return "an IPv4 address written as IPv6" }
    return isHost ? nil : "a broadcast address"
  }
}

package struct NameAnswer: Equatable, Sendable {
  package var addresses: [IPAddress]
  /// Of those that were left out the first, with the reason: "127.0.0.1 is refused: it is a loopback address".
  package var refused: String?

  package init(addresses: [IPAddress], refused: String? = nil) {
    self.addresses = addresses
    self.refused = refused
  }
}

/// Why a name has no addresses: "Name or service not known".
package struct NameFault: Error, Equatable, Sendable {
  package let words: String
  package init(words: String) { self.words = words }
}
