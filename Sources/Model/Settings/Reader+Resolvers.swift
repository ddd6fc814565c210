// A pool's `resolvers`: its own name servers, such as Consul's.

import Control
import Primitives

extension Reader {
  /// The C library's resolver has this many slots.
  private static let maximumResolvers: Int = 3

  func resolvers(_ field: Field) -> [Endpoint]? {
    let example = "192.0.2.53:8600"
    guard let items = list(field, orOne: true, item: example) else { return nil }
    if !(1...Self.maximumResolvers).contains(items.count) {
      add(field.position, "\(field.path) has \(items.count) entries", "list 1 to \(Self.maximumResolvers) name servers")
    }
    return items.compactMap { item in
      item.text.flatMap { IPAddress($0) }.map { Endpoint(address: $0, port: 53) }
        ?? endpoint(item, wildcard: false, example: example)
    }
  }

  /// The balancer keeps one result for each name.
  func checkResolvers(of pool: PoolConfiguration, beside earlier: [PoolConfiguration], at position: Position) {
    func names(_ one: PoolConfiguration) -> [String] {
      (one.servers.map(\.hostName) + [one.discovery?.name]).compactMap(\.self)
    }
    let own = Set(names(pool))
    guard !own.isEmpty else { return }
    for other in earlier where other.resolvers != pool.resolvers {
      guard let name = names(other).first(where: own.contains) else { continue }
      return add(
        position, "pools \(other.name) and \(pool.name) both use the name \(name), but have different resolvers",
        "give both pools the same `resolvers`")
    }
  }
}
