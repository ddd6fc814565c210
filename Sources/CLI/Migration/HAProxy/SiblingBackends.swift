// A backend's affinity depends on the other backends of the file. These tables find the ones that matter without a search.

final class SiblingBackends {
  /// The backends with several servers, in the order of the file.
  private let all: [Section]
  /// Places in `all`.
  private var byHost: [String: [Int]] = [:]
  private var byTable: [String: [Int]] = [:]
  private var byCookie: [String: [Int]] = [:]
  /// By the hosts of `balance source`: the first backend that has them.
  private var models: [[String?]: Section] = [:]
  /// A number for each set of servers, and that number by the head of a backend.
  private var layouts: [Set<[String?]>: Int] = [:]
  private var knownLayouts: [ObjectIdentifier: Int] = [:]

  init(_ sections: [Section]) {
    all = sections.filter { $0.isBackend && $0.head.children.all("server").count > 1 }
    for (place, backend) in all.enumerated() {
      for host in Self.hosts(of: backend) { byHost[host, default: []].append(place) }
      for table in Self.tables(of: backend) { byTable[table, default: []].append(place) }
      if let name: String = backend.all("cookie").last?[1] { byCookie[name, default: []].append(place) }
    }
    for backend in sections.reversed() where backend.isBackend { models[Self.hashedHosts(of: backend)] = backend }
  }

  /// These two may include the backend itself.
  func sharingHosts(with backend: Section) -> [Section] { backends(under: Self.hosts(of: backend), in: byHost) }
  func sharingTables(with backend: Section) -> [Section] { backends(under: Self.tables(of: backend), in: byTable) }

  private func backends(under keys: Set<String>, in table: [String: [Int]]) -> [Section] {
    Set(keys.flatMap { table[$0] ?? [] }).sorted().map { all[$0] }
  }

  func first(withCookie name: String, besides backend: Section) -> Section? {
    byCookie[name]?.first { all[$0].head !== backend.head && all[$0].isHTTP }.map { all[$0] }
  }

  /// The names for the `server` lines in a backend's pool. `balance source` chooses a server by its position, and an
  /// `affinity_group` by its name. So backends that list the same hosts in the same order all get the names of the first.
  func serverNames(of backend: Section) -> [String] {
    let hosts: [String?] = Self.hashedHosts(of: backend)
    return ((hosts.count > 1 ? models[hosts] : nil) ?? backend).all("server").map { $0[1] }
  }

  /// Equal for backends whose servers have the same names, hosts, weights and roles.
  func layout(of backend: Section) -> Int {
    if let known: Int = knownLayouts[ObjectIdentifier(backend.head)] { return known }
    let servers: Set<[String?]> = Set(
      zip(backend.all("server"), serverNames(of: backend)).map {
        [$1, SocketAddress($0[2])?.host, $0.words.value(after: "weight"), "\($0.words.contains("backup"))"]
      })
    let number: Int = layouts[servers] ?? layouts.count
    layouts[servers] = number
    knownLayouts[ObjectIdentifier(backend.head)] = number
    return number
  }

  private static func tables(of backend: Section) -> Set<String> {
    Set(backend.all("stick").map { $0.words.value(after: "table") ?? backend.name })
  }

  /// A server on `*` is imported as one on loopback.
  private static func hosts(of backend: Section) -> Set<String> {
    Set(
      backend.all("server").compactMap { SocketAddress($0[2])?.host.lowercased() }.map { $0 == "*" ? "127.0.0.1" : $0 })
  }

  private static func hashedHosts(of backend: Section) -> [String?] {
    // An external check gets the server's name, and may rely on it.
    guard backend.all("balance").last?[1] == "source", backend.all("external-check").isEmpty else { return [] }
    return backend.all("server").map { SocketAddress($0[2])?.host }
  }
}
