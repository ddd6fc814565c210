// The properties of a name's records that depend on the DNS host.

package import Control
package import Primitives

extension DNSConfiguration {
  /// A TCP listener on one of these ports passes HTTP or HTTPS through.
  private static let webPorts: Set<UInt16> = [80, 443, 8080, 8443]

  /// The TTL that resolvers get, which may be longer than the file's.
  package func recordTTL(of name: Name) -> TimeSpan {
    update?.provider?.kind == .cloudflare ? max(name.ttl, .seconds(Int64(CloudflareBatch.leastTTL))) : name.ttl
  }

  /// Resolvers may keep an old record this long after its change was accepted. Route 53 needs a minute to spread a change.
  package func cacheTime(of name: Name) -> TimeSpan {
    recordTTL(of: name) + (update?.provider?.kind == .route53 ? .seconds(60) : .zero)
  }

  /// The full names that have an HTTP listener. A name's required pools and ports decide that, or else all listeners.
  package func webNames(among listeners: [ListenerConfiguration]) -> Set<String> {
    let web: [ListenerConfiguration] = listeners.filter { listener in
      listener.mode == .http || listener.bind.contains { Self.webPorts.contains($0.port) }
    }
    let (webPools, usedPools) = (Set<String>(web.flatMap(\.pools)), Set<String>(listeners.flatMap(\.pools)))
    let served: [Name] = names.filter { name in
      let pools: [String] = name.requires.compactMap { if case .pool(let pool, _) = $0.kind { pool } else { nil } }
      let ports: [UInt16] = name.requires.compactMap { if case .port(let port) = $0.kind { port.number } else { nil } }
      if ports.isEmpty, usedPools.isDisjoint(with: pools) { return !web.isEmpty }
      return !webPools.isDisjoint(with: pools) || !Self.webPorts.isDisjoint(with: ports)
    }
    return Set(served.map(\.fullName))
  }
}
