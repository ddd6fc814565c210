// The parts of a snapshot that are made from one pool or one listener of the configuration. A part that did not change is
// taken over by the next snapshot as it is: a large pool's hash takes time to compute, and its memory need not be there
// twice.

internal import Balancing
internal import Control
internal import HTTP1
internal import HTTP2
internal import Kernel
internal import Passwords
internal import Primitives
internal import Routing
internal import TLS

/// Everything that a pool's records depend on.
struct PoolSource: Equatable {
  let pool: PoolConfiguration
  let slot: Int
  let serverSlots: [Int]
  let node: String
  let cookieKeys: [[UInt8]]
  /// Headers that name node and server, of all listeners.
  let servedByHeaders: [String]
  /// Slot of the pool that stands in; -1: none.
  var standIn = -1
  /// See `CookieClashes`.
  var hasCookieClash: Bool = false

  /// The name under which the pool's cookie is set comes first.
  var cookieNames: [String] {
    guard case .cookie(let name, _, _, _) = pool.affinity else { return [] }
    guard let distinct = pool.distinctCookieName else { return [name] }
    return hasCookieClash ? [distinct, name] : [name, distinct]
  }
}

final class PoolPart {
  let source: PoolSource
  let record: PoolRecord
  /// By place.
  let servers: [ServerRecord]
  private let memory = RecordMemory()

  /// Throws a sentence about a contradiction that the agent should have found.
  init(_ source: PoolSource) throws(BalancerFault) {
    self.source = source
    let pool = source.pool
    let keys = source.cookieKeys.compactMap(CookieKey.init)
    let cookieNames: [String] = source.cookieNames
    var (cookieName, otherCookieName): (CookieName?, CookieName?) = (nil, nil)
    if case .cookie(let name, _, _, _) = pool.affinity {
      guard !name.isEmpty else { throw BalancerFault("the affinity cookie of pool \(pool.name) has no name") }
      guard !keys.isEmpty else {
        throw BalancerFault("pool \(pool.name) uses cookie affinity, but the agent gave the balancer no cookie key")
      }
      cookieName = CookieName(memory.text(cookieNames[0]))
      if cookieNames.count > 1 { otherCookieName = CookieName(memory.text(cookieNames[1])) }
    }
    let hashes = pool.affinity == .source || pool.balance == .hash(.source)
    let plan = PoolPlan(
      pool: pool.affinityGroup ?? pool.name,
      servers: pool.servers.map {
        PlannedServer(
          name: $0.name, weight: min(max($0.weight, 0), 1_000), maximumConnections: max(0, $0.maximumConnections ?? 0),
          isBackup: $0.isBackup)
      }, algorithm: pool.balance.algorithm, usesHash: hashes, cookieKeys: cookieName == nil ? [] : keys)
    record = PoolRecord(
      plan: plan, stickyGrace: pool.stickyGrace, servers: memory.keep(source.serverSlots.map { ServerSlot($0) }),
      hashesSource: hashes, cookieName: cookieName, otherCookieName: otherCookieName,
      connect: Snapshot.ticks(pool.timeouts.connect),
      response: Snapshot.ticks(pool.timeouts.response), idle: Snapshot.ticks(pool.timeouts.idle),
      keepalive: Snapshot.seconds(pool.keepalive),
      retryAttempts: min(max(pool.retry.attempts, 0), TriedServers.capacity - 1),
      retryBudgetPercent: Int32(clamping: pool.retry.budgetPercent),
      terms: PoolTerms(pool, standIn: source.standIn, memory),
      noneUp: memory.text("no server of pool \(pool.name) is up"),
      noneLeft: memory.text("the request failed on every available server of pool \(pool.name)"),
      cookieFull: memory.text("this client's sticky server in pool \(pool.name) has reached max_connections"),
      allFull: memory.text("every server of pool \(pool.name) has reached max_connections"),
      name: memory.text(pool.name))
    var servers: [ServerRecord] = []
    for place in pool.servers.indices {
      servers.append(Self.server(place, source, tag: cookieName == nil ? nil : plan.issuedTag(place), memory))
    }
    self.servers = servers
  }

  deinit { record.plan.deallocate() }

  private static func server(_ place: Int, _ source: PoolSource, tag: UInt64?, _ memory: RecordMemory) -> ServerRecord {
    let server = source.pool.servers[place]
    let speaksHTTP2 = source.pool.protocol == .h2
    var setCookie = Text.empty
    let isSetByServer = source.pool.cookieSetByServer
    if let tag, !isSetByServer, case .cookie(_, let maxAge, let secure, let sameSite) = source.pool.affinity {
      let seconds = maxAge.map { $0.nanoseconds / 1_000_000_000 }
      setCookie = memory.keep(
        AffinityCookie.line(
          name: source.cookieNames[0], tag: tag, maxAgeSeconds: seconds, secure: secure, sameSite: sameSite)
          + (source.pool.cookiePrivate ? Array("Cache-Control: private\r\n".utf8) : []))
    }
    return ServerRecord(
      address: SocketAddress(server.endpoint), pool: PoolSlot(source.slot), place: Int32(place), setCookie: setCookie,
      host: memory.text(source.pool.authority(of: server, port: server.endpoint.port)),
      ownHost: server.host.map { memory.text($0) } ?? .empty,
      limit: Int32(clamping: max(0, server.maximumConnections ?? 0)), proxyHeader: server.proxyHeader,
      servedBy: memory.keep(
        source.servedByHeaders.map { memory.text("\($0): \(source.node)/\(server.name)\r\n") }),
      name: memory.text(server.name),
      tls: source.pool.tls(of: server).map { memory.object(SecureServer($0, speaksHTTP2: speaksHTTP2)) },
      isReused: source.pool.reuse == .safe && source.pool.portOffset == nil,
      cookieTag: isSetByServer ? tag : nil, speaksHTTP2: speaksHTTP2)
  }
}

/// What is left of a server that was removed and still has connections: texts of its own, so that they keep neither the
/// table of its pool nor the texts of all others.
final class RetiredServer {
  let record: ServerRecord
  private let memory: RecordMemory

  init(_ server: ServerRecord) {
    let memory = RecordMemory()
    func copy(_ text: Text) -> Text { memory.keep(Array(text)) }
    var record = server
    record.isRetired = true
    record.setCookie = copy(server.setCookie)
    record.host = copy(server.host)
    record.ownHost = copy(server.ownHost)
    record.servedBy = memory.keep(server.servedBy.map(copy))
    record.name = copy(server.name)
    record.tls = server.tls.map { memory.object($0.takeUnretainedValue()) }
    self.record = record
    self.memory = memory
  }
}

/// Everything that a listener's record depends on.
struct ListenerSource: Equatable {
  let listener: ListenerConfiguration
  /// Slots of the pools that it and its routes name.
  let pools: [String: PoolSlot]
  /// Place of its header in `PoolSource.servedByHeaders`; -1 without.
  let servedBy: Int
  /// Slots of its routes, in their order.
  let routeSlots: [Int]
  /// The usable address lists that it names, by path.
  var lists: [String: AddressListPart] = [:]
  /// The usable password files that it names, by path.
  var users: [String: PasswordListPart] = [:]
  /// See `BalancerConfiguration.ownCookies`.
  var cookies: [String: String] = [:]
  /// The names of the cookies that are set during a clash.
  var distinctCookies: [String] = []
}

/// It outlasts configurations that leave the list alone.
struct AddressListPart: Equatable {
  let list: AddressList
  let table: AddressTable

  init(_ list: AddressList) { (self.list, table) = (list, AddressTable(list.networks)) }

  static func == (left: Self, right: Self) -> Bool { left.table === right.table }
}

/// All routes that name the file share its table, and it outlasts configurations that leave the file alone.
struct PasswordListPart: Equatable {
  let list: PasswordList
  let table: PasswordTable

  init(_ list: PasswordList) { (self.list, table) = (list, PasswordTable(list.entries, path: list.file.path)) }

  static func == (left: Self, right: Self) -> Bool { left.table === right.table }
}

final class ListenerPart {
  let source: ListenerSource
  let record: ListenerRecord
  private let memory = RecordMemory()

  /// Throws a sentence about a contradiction that the agent should have found.
  init(_ source: ListenerSource, _ passwords: PasswordChecker?) throws(BalancerFault) {
    self.source = source
    let listener = source.listener.lockingRoutes(without: source.listener.addressFiles.subtracting(source.lists.keys))
    var options = RequestOptions()
    switch listener.forwardedStyle {
    case .xForwarded: options.insert(.addsXForwarded)
    case .forwarded: options.insert(.addsForwarded)
    case .both: options.formUnion([.addsXForwarded, .addsForwarded])
    case .xForwardedFor: options.insert(.addsXForwardedFor)
    case .none: break
    }
    if listener.forwardedUnderscores { options.insert(.keepsUnderscoreNames) }
    if listener.acceptsRealIP { options.insert(.keepsRealIP) }
    if listener.tls != nil { options.insert(.statesCertificates) }
    let tls = memory.keep(TLSRecord(listener, memory).map { [$0] } ?? [])
    let limits = listener.limits
    guard let pool = listener.pool.isEmpty ? .nobody : source.pools[listener.pool] else {
      throw BalancerFault("listener \(listener.name) refers to pool \(listener.pool), which does not exist")
    }
    let builder = RouteBuilder(
      memory: memory, pools: source.pools, passwords: passwords, lists: source.lists.mapValues(\.table),
      users: source.users.mapValues(\.table), cookies: source.cookies, distinctCookies: source.distinctCookies)
    var servedByNames: [Text] = []
    if let header = listener.servedByHeader { servedByNames.append(memory.text(header.lowercased())) }
    let headByteCount = min(max(limits.headByteCount, 512), Snapshot.largestConfigurableHead)
    let streams = HTTP2Session.Terms(
      streamCount: limits.streams, headByteCount: headByteCount)
    let routes = try builder.records(listener, slots: source.routeSlots)
    record = ListenerRecord(
      isHTTP: listener.mode == .http, pool: pool,
      routes: routes, routeIndex: memory.index(routes.map(\.match)),
      requestOptions: options,
      headLimits: HeadLimits(
        headByteCount: headByteCount, fieldCount: min(max(limits.headerCount, 1), 10_000),
        targetByteCount: headByteCount),
      requestHead: Snapshot.ticks(listener.timeouts.requestHead), idle: Snapshot.ticks(listener.timeouts.idle),
      clientBody: Snapshot.ticks(listener.timeouts.clientBody), tunnel: Snapshot.ticks(listener.timeouts.tunnel),
      keepalive: Snapshot.seconds(listener.keepalive), allowsSlowBodies: listener.timeouts.allowsSlowBodies,
      maximumConnections: max(1, limits.connections), maximumBodyByteCount: limits.bodyByteCount ?? Int64.max,
      maximumConnectionsPerSource: limits.connectionsPerSource ?? 0,
      trusted: builder.addresses(listener.forwardedTrust, listener.forwardedTrustFiles),
      proxySenders: memory.keep(listener.proxySenders.map { builder.addresses($0.networks, $0.files) }),
      servedBy: Int32(source.servedBy),
      servedByName: memory.keep(servedByNames),
      name: memory.text(listener.name), tls: tls.baseAddress,
      routesByName: listener.routes.contains(where: \.matchesServerName),
      tellsPort: listener.forwardedPort, errorPages: memory.pages(listener.errorPages),
      http2: listener.http2 == .no ? nil : streams, takesPlainHTTP2: listener.http2 == .yes,
      addsVia: listener.forwardedVia, halfClosed: listener.timeouts.halfClosed.map(Snapshot.ticks),
      layers: try builder.layers(of: listener))
  }
}

extension BalanceAlgorithm {
  fileprivate var algorithm: BalancingAlgorithm {
    switch self {
    case .roundRobin: .roundRobin
    case .leastConnections: .leastConnections
    case .randomTwo: .randomTwo
    case .first, .one: .first
    case .hash: .hash
    }
  }
}
