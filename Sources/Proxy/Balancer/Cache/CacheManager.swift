// The main thread's share in the last good copies: it follows the configuration, carries out the agent's requests, and reports.

internal import Cache
internal import Control
internal import Kernel
internal import Primitives
internal import Synchronization

final class CacheManager {
  /// A further request to fetch a page is refused.
  private static let largestFetchCount: Int = 4
  /// A page is fetched on at most this many listeners.
  private static let largestListenerCount: Int = 4

  private struct CachingRoute: Equatable {
    let identity: UInt64
    let listener: String
    let usualPorts: [UInt16]
    /// Another pool has no copies yet.
    let pool: String
    let pages: [WarmPage]
  }

  private final class Fetches: Sendable {
    let count: Atomic<Int> = Atomic(0)
  }

  private let cache: SharedCache
  private let visitor: PageVisitor
  private let reports: ReportBox
  private let fetches: Fetches = Fetches()
  /// Those with a route that has `cache`.
  private var listeners: [ListenerConfiguration] = []
  private var routes: Set<UInt64> = []
  private var serving: [CachingRoute] = []
  private var warmPages: [WarmPage] { serving.flatMap(\.pages) }
  private var memory: Int = 0
  /// It starts with the first warm page, and stays.
  private var warmer: Warmer?
  private var warmerFailure: String?

  init(_ cache: SharedCache, mailbox: Mailbox, reports: ReportBox) {
    (self.cache, visitor, self.reports) = (cache, PageVisitor(cache: cache, mailbox: mailbox), reports)
  }

  /// `applied` is the agent's configuration after switches and the detours of sites. A diverted route keeps its copies, but
  /// its pages are not fetched.
  func configure(_ configuration: BalancerConfiguration, applied: BalancerConfiguration, now: Instant) {
    let limits: CacheLimits = configuration.cache
    memory = limits.memory
    cache.store.setLimits(memory: limits.memory, largest: limits.largest)
    let next: [ListenerConfiguration] = configuration.listeners.filter { [$0].hasCache }
    if next != listeners {
      // A page that leaves `warm` is public no longer, nor are its assets, which may be on any route.
      let hasLostWarmPage: Bool = !Self.warmURLs(of: listeners).allSatisfy(Self.warmURLs(of: next).contains)
      listeners = next
      let former: Set<UInt64> = exchange(&routes, with: Set(Self.cachingRoutes(of: next).map(\.identity)))
      if hasLostWarmPage || !former.isSubset(of: routes) {
        cache.store.purge(now: now) { hasLostWarmPage || !routes.contains($0.route) }
        cache.forgetReasons()
      }
    }
    let serving: [CachingRoute] = Self.cachingRoutes(of: applied.listeners).filter { routes.contains($0.identity) }
    if exchange(&self.serving, with: serving) != serving { warm(now) }
  }

  private static func warmURLs(of listeners: [ListenerConfiguration]) -> [PageURL] {
    cachingRoutes(of: listeners).flatMap(\.pages).map(\.url)
  }

  private static func cachingRoutes(of listeners: [ListenerConfiguration]) -> [CachingRoute] {
    listeners.flatMap { listener in
      listener.routes.compactMap { route -> CachingRoute? in
        guard let own = route.cache, case .pool(let pool) = route.action else { return nil }
        return CachingRoute(
          identity: route.cacheIdentity(in: listener), listener: listener.name, usualPorts: listener.usualPorts,
          pool: pool,
          pages: own.warm.map { WarmPage(listener: listener.name, url: $0, every: own.warmEvery) })
      }
    }
  }

  private func warm(_ now: Instant) {
    do {
      if warmer == nil && !warmPages.isEmpty { warmer = try Warmer(visitor) }
      warmer?.restart(warmPages, now: now)
      warmerFailure = nil
    } catch { warmerFailure = error.description }
  }

  /// The pages that the other members should hear of; nil if there is none. It also starts their new fetches.
  func takeDeletions(now: Instant) -> [UInt64]? {
    let ids: [UInt64] = cache.takeDeletions()
    warmer?.refresh(ids, now: now)
    cache.refresher.beginRound(with: visitor) { id in
      cache.store.keys(id).compactMap { key in key.withUnsafeBufferPointer { target(for: CacheKey($0)) } }
    }
    return ids.isEmpty ? nil : ids
  }

  private func target(for key: CacheKey) -> Refresher.Target? {
    guard let route = serving.first(where: { $0.identity == key.route }), let url = PageURL(key.url),
      let usual = url.isSecure ? route.usualPorts.last : route.usualPorts.first
    else { return nil }
    return Refresher.Target(url: url, listener: route.listener, port: key.port == 0 ? usual : key.port)
  }

  /// Nil: the result follows as a report, or the request has none.
  func handle(_ request: CacheRequest, token: UInt64) -> CacheResult? {
    switch request {
    case .fetch(let url): return fetch(url, token: token)
    case .outdate(let pages):
      let now: Instant = Clock.monotonic
      let known: [UInt64] = pages.filter { cache.store.outdate($0.id, at: now - $0.age) }.map(\.id)
      warmer?.refresh(known, now: now)
      for id in known { cache.refresher.add(id, client: PageRequest.noClient) }
      return nil
    case .purge(let url):
      let now: Instant = Clock.monotonic
      let (host, target): ([UInt8], [UInt8]) = (Array((url?.host ?? "").utf8), Array((url?.target ?? "").utf8))
      host.withUnsafeBufferPointer { host in
        target.withUnsafeBufferPointer { target in
          cache.store.purge(now: now) { url == nil || $0.isCovered(host: host, target: target) }
        }
      }
      warm(now)
      return .purged
    }
  }

  func probe(_ url: PageURL, on listener: String, port: UInt16) {
    do {
      try Threads.start("cache probe") { [visitor, cache] in
        _ = visitor.visit(url, on: listener, for: .probe, port: port)
        cache.probe.end(now: Clock.monotonic)
      }
    } catch { cache.probe.end(now: Clock.monotonic) }
  }

  private func fetch(_ url: PageURL, token: UInt64) -> CacheResult? {
    // Behind NAT or a CDN, the URL's port is that of no listener.
    let bound: [ListenerConfiguration] = listeners.filter { $0.bind.contains { $0.port == url.port } }
    let names: [String] = (bound.isEmpty ? listeners : bound).prefix(Self.largestListenerCount).map(\.name)
    guard fetches.count.load(ordering: .relaxed) < Self.largestFetchCount else {
      return .refused("\(Self.largestFetchCount) other pages are being fetched (try again)")
    }
    fetches.count.add(1, ordering: .relaxed)
    let purpose: Visit.Purpose = Self.warmURLs(of: listeners).contains(url) ? .warming : .question
    do {
      try Threads.start("cache visit") { [visitor, reports, fetches] in
        let visits: [PageVisit] = names.map {
          visitor.visit(url, on: $0, for: purpose).report(listener: $0, now: Clock.monotonic)
        }
        fetches.count.subtract(1, ordering: .relaxed)
        reports.post(.fetched(visits, token: token), from: 0)
      }
      return nil
    } catch {
      fetches.count.subtract(1, ordering: .relaxed)
      return .refused("cannot fetch the page: \(error)")
    }
  }

  /// Nil if no route has `cache`.
  func status(pools: [PoolConfiguration], now: Instant) -> CacheStatus? {
    if listeners.isEmpty { return nil }
    var status: CacheStatus = CacheStatus()
    (status.copies, status.bytes, status.limit) = (cache.store.copyCount, cache.store.byteCount, memory)
    let failing: [UInt64] = cache.failingPools(now: now)
    status.pools = failing.isEmpty ? [] : pools.map(\.name).filter { failing.contains(StableHash.hash($0)) }
    status.cold = warmer?.coldPages ?? [:]
    if let warmerFailure, let page = warmPages.first { status.cold[page.url.description] = warmerFailure }
    status.skipped = cache.skipped(now: now)
    return status
  }
}
