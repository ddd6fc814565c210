// The selected listeners and pools at one moment, grouped and named as HAProxy's proxies were.

internal import Control
internal import Primitives
internal import RuntimeAPI
internal import Settings

struct Proxies: Sendable {
  struct Server: Sendable {
    let name: String
    let pool: PoolConfiguration
    let figures: ServerFigures
    let counts: ProxyFigures.Upstream
    /// Nil for a server that was found by DNS.
    let configured: ServerConfiguration?
    let check: ServerStatus?
    /// The further pools of a backend hold its further backups.
    let isBackup: Bool

    var subject: StatusTracker.Subject { .server(pool: pool.name, name: figures.name) }
    var initialWeight: Int { configured?.weight ?? figures.weight }
    var takesClients: Bool { figures.state.takesNewClients(weight: figures.weight) }
    var phase: StatusHistory.Phase { figures.state.phase(failsChecks: check?.failsChecks == true) }
  }

  let configuration: Configuration
  let figures: BalancerFigures
  let counts: ProxyFigures
  private let selection: ProxyList.Selection
  private let tracker: StatusTracker
  /// All by name. The places are those in `figures`.
  private let checks: [String: [ServerStatus]]
  private let listenerPlaces: [String: Int]
  private let poolPlaces: [String: Int]

  init(
    _ selection: ProxyList.Selection, of configuration: Configuration, _ figures: BalancerFigures, checks: [PoolStatus],
    tracker: StatusTracker
  ) {
    (self.selection, self.configuration, self.figures, self.tracker) = (selection, configuration, figures, tracker)
    counts = figures.proxies ?? ProxyFigures()
    self.checks = Dictionary(checks.map { ($0.name, $0.servers) }) { first, _ in first }
    listenerPlaces = Dictionary(zip(figures.listeners.map(\.name), 0...)) { first, _ in first }
    poolPlaces = Dictionary(zip(figures.pools.map(\.name), 0...)) { first, _ in first }
  }

  private var section: Configuration.HAProxy { configuration.haproxy }

  /// The selected servers of all selected backends.
  var servers: [Server] { selection.proxies.flatMap { servers(of: $0) } }

  private func servers(of proxy: ProxyList.Proxy) -> [Server] {
    proxy.pools.flatMap { own -> [Server] in
      let pool: PoolConfiguration = configuration.pools[own]
      guard let place: Int = poolPlaces[pool.name] else { return [] }
      let shown: [ServerFigures] = figures.pools[place].servers
      let configured: [ServerConfiguration?] = Self.counterparts(of: shown, in: pool.servers) { $0.name }
      let checked: [ServerStatus?] = Self.counterparts(of: shown, in: checks[pool.name] ?? []) { $0.name }
      let measured: [ProxyFigures.Upstream] = place < counts.servers.count ? counts.servers[place] : []
      return shown.enumerated().map { index, server in
        Server(
          name: section.names.servers["\(pool.name)/\(server.name)"] ?? server.name, pool: pool, figures: server,
          counts: index < measured.count ? measured[index] : ProxyFigures.Upstream(),
          configured: configured[index], check: checked[index],
          isBackup: own != proxy.pools[0] || configured[index]?.isBackup == true)
      }
    }
  }

  /// The entry with the name of each server. A table is worth its cost only for several servers.
  private static func counterparts<Entry>(of servers: [ServerFigures], in entries: [Entry], by name: (Entry) -> String)
    -> [Entry?]
  {
    guard servers.count > 1 else { return servers.map { server in entries.first { name($0) == server.name } } }
    let places: [String: Int] = Dictionary(zip(entries.map(name), 0...)) { first, _ in first }
    return servers.map { places[$0.name].map { entries[$0] } }
  }

  /// The rows of the selected proxies. Only those within the selection's scope are complete.
  var rows: [StatisticsRow] {
    let tcpPools: Set<String> = Set(
      Set(configuration.listeners.filter { $0.mode == .tcp }.flatMap(\.pools)).flatMap(configuration.pools.standIns)
        .map(
          \.name))
    return selection.proxies.flatMap { frontendRows($0) + backendRows($0, tcpPools: tcpPools) }
  }

  private func frontendRows(_ proxy: ProxyList.Proxy) -> [StatisticsRow] {
    let own: [ListenerConfiguration] = proxy.listeners.map { configuration.listeners[$0] }
    guard let mode: ProxyMode = own.first?.mode else { return [] }
    var row: StatisticsRow = StatisticsRow(.frontend, proxy: proxy.name, number: proxy.number)
    row.fillFrontend(
      own.compactMap { listenerPlaces[$0.name] }.map { figures.listeners[$0] },
      counts.frontends[proxy.name] ?? ProxyFigures.Frontend(), mode: section.frontends[proxy.name] ?? mode)
    row.add(own.map(\.limits.connections).max() ?? 0, to: "slim")
    return [row]
  }

  private func backendRows(_ proxy: ProxyList.Proxy, tcpPools: Set<String>) -> [StatisticsRow] {
    guard proxy.isBackend else { return [] }
    let (name, servers): (String, [Server]) = (proxy.name, servers(of: proxy))
    let own: [PoolConfiguration] = proxy.pools.map { configuration.pools[$0] }
    let mode: ProxyMode = section.backends[name] ?? (own.contains { tcpPools.contains($0.name) } ? .tcp : .http)
    var total: StatisticsRow = StatisticsRow(.backend, proxy: name, number: proxy.number)
    total.fillBackend(servers, counts.backends[name] ?? ProxyFigures.Upstream(), pool: own.first, mode: mode)
    for place in own.compactMap({ poolPlaces[$0.name] }) { total.add(figures.pools[place].waiting, to: "scur") }
    let isUp: Bool = own.isEmpty || servers.contains { $0.figures.state.keepsBackendUp(weight: $0.figures.weight) }
    tracker.fill(&total, of: .backend(name), isUp ? .up : .down, countsOutages: !own.isEmpty)
    if own.isEmpty { total.add(0, to: "chkdown") }
    let first: Int = if case .place(let place) = selection.scope.servers { place + 1 } else { 1 }
    return servers.enumerated().map { (place: Int, server: Server) -> StatisticsRow in
      var row: StatisticsRow = StatisticsRow(
        .server, proxy: name, number: proxy.number, server: (server.name, first + place))
      row.fillServer(server, effectiveWeight: tracker.effectiveWeight(of: server), mode: mode)
      tracker.fill(&row, of: server.subject, server.phase, countsOutages: server.pool.check.kind != .none)
      return row
    } + [total]
  }
}
