// HAProxy's frontends and backends with their numbers. The configuration alone gives them, so a command can find its proxy before it
// asks the balancer.

internal import Control
internal import RuntimeAPI
internal import Settings

struct ProxyList: Sendable {
  struct Proxy: Sendable {
    let name: String
    let number: Int
    /// Places in the configuration.
    var listeners: [Int] = []
    var pools: [Int] = []
    /// A backend may have no pool.
    var isBackend: Bool = false
  }

  /// The proxies of a command, and the statistics that their rows need.
  struct Selection: Sendable {
    let proxies: [Proxy]
    let scope: FiguresScope
  }

  let configuration: Configuration
  private(set) var all: [Proxy] = []
  private var places: [String: Int] = [:]

  init(_ configuration: Configuration) {
    self.configuration = configuration
    let (names, hidden) = (configuration.haproxy.names.proxies, configuration.statisticsPools)
    for index in configuration.listeners.indices {
      update(names.frontend(of: configuration.listeners[index].name)) { $0.listeners.append(index) }
    }
    for index in configuration.pools.indices where !hidden.contains(configuration.pools[index].name) {
      update(names.backend(of: configuration.pools[index].name)) {
        $0.pools.append(index)
        $0.isBackend = true
      }
    }
    for name in configuration.haproxy.backends.keys.sorted() { update(name) { $0.isBackend = true } }
  }

  private mutating func update(_ name: String, _ change: (inout Proxy) -> Void) {
    let place: Int = places[name] ?? all.count
    if place == all.count { all.append(Proxy(name: name, number: place + 1)) }
    places[name] = place
    change(&all[place])
  }

  func backend(named name: String) -> Proxy? { places[name].flatMap { all[$0].isBackend ? all[$0] : nil } }

  /// `servers` nil leaves the backends out.
  func select(_ proxies: [Proxy], frontends: Bool, servers: FiguresScope.Servers?) -> Selection {
    let listeners: [String] = frontends ? proxies.flatMap(\.listeners).map { configuration.listeners[$0].name } : []
    let pools: [String] = servers == nil ? [] : proxies.flatMap(\.pools).map { configuration.pools[$0].name }
    return Selection(
      proxies: proxies, scope: FiguresScope(listeners: Set(listeners), pools: Set(pools), servers: servers ?? .all))
  }

  /// Nil if the filter has a name that no proxy has.
  func select(_ filter: StatisticsFilter) -> Selection? {
    let proxies: [Proxy] = all.filter { filter.admits(proxy: $0.name, number: $0.number) }
    guard !proxies.isEmpty || !filter.hasName else { return nil }
    var servers: FiguresScope.Servers? = filter.admits(.backend) || filter.admits(.server) ? .all : nil
    if servers != nil, !filter.admits(.backend), proxies.count == 1, let number: Int = filter.serverNumber {
      servers = .place(max(number, 0) - 1)
    }
    return select(proxies, frontends: filter.admits(.frontend), servers: servers)
  }

  /// Afloat's names for the servers that HAProxy may know by this name.
  func ownNames(ofServer name: String) -> [String] {
    let renamed: [String] = configuration.haproxy.names.servers.compactMap { key, former in
      former == name ? String(key.drop { $0 != "/" }.dropFirst()) : nil
    }
    return Array(Set([name] + renamed))
  }
}
