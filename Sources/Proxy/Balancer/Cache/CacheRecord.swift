// A route's `cache`, as the workers read it.

internal import Cache
internal import Control
internal import Primitives
internal import Routing
internal import Templates

struct CacheRecord {
  let rule: CacheRule
  /// The parts of the client's request that the route passes on in headers. They belong to the key.
  let keyParts: TemplateParts
  /// The listener's ports, except the first one with TLS and the first one without. A server may show more on them.
  let furtherPorts: UnsafeBufferPointer<ClosedRange<UInt16>>
}

extension RouteBuilder {
  /// `requestLines` are the route's templates for request headers.
  func cache(of route: RouteConfiguration, in listener: ListenerConfiguration, requestLines: [TemplatePart])
    -> UnsafePointer<CacheRecord>?
  {
    guard let cache = route.cache else { return nil }
    let clientHeader: [String] = listener.forwardedClient.map { [$0] } ?? []
    let templated: [FieldText] = (route.requestFields.set + route.requestFields.add).filter { $0.isTemplate }
    let rule: CacheRule = CacheRule(
      route: route.cacheIdentity(in: listener), lifetime: cache.lastGood, isForced: cache.force,
      ignoredHeaders: cache.ignoreHeaders + clientHeader,
      ignoredCookies: cache.ignoreCookies + route.shares.compactMap { cookies[$0.pool] } + distinctCookies,
      ignoredParameters: cache.ignoreQuery, paths: cache.only,
      clientHeaders: templated.map(\.name) + clientHeader, keep: texts)
    let parts: TemplateParts = memory.keep(requestLines.filter { $0.placeholder?.stage == .head })
    return memory.keep([CacheRecord(rule: rule, keyParts: parts, furtherPorts: memory.keep(listener.furtherPorts))])
      .baseAddress
  }
}

extension ListenerConfiguration {
  /// The first port without TLS, and the first one with it.
  var usualPorts: [UInt16] {
    let secure: [UInt16] = tls?.ports ?? []
    return [bind.map(\.port).first { !secure.contains($0) }, secure.first].compactMap(\.self)
  }

  fileprivate var furtherPorts: [ClosedRange<UInt16>] {
    Set(bind.map(\.port)).subtracting(usualPorts).sorted().reduce(into: []) { ranges, port in
      let start: UInt16? = ranges.last?.upperBound == port &- 1 ? ranges.removeLast().lowerBound : nil
      ranges.append((start ?? port)...port)
    }
  }
}

extension RouteConfiguration {
  /// A hash of the route without the settings that leave its copies valid. So a later setting counts unless it is listed here.
  func cacheIdentity(in listener: ListenerConfiguration) -> UInt64 {
    var route: Self = self
    (route.name, route.action, route.split, route.rateLimit) = (
      "\(listener.name) \(listener.usualPorts)", .pool(""), nil, nil
    )
    (route.responseFields, route.onResponse, route.locationRewrites) = (FieldEdits(), [], [])
    (route.compress, route.log) = (nil, true)
    route.cache?.lastGood = .zero
    route.cache?.warmEvery = .zero
    route.cache?.warm = []
    guard let bytes = try? MessageCoding.encode(route) else { preconditionFailure("a route arrives as a message") }
    return StableHash.hash(bytes)
  }
}

extension BalancerConfiguration {
  /// By pool: the affinity cookies that the balancer sets itself. They identify a server, not a user.
  var ownCookies: [String: String] {
    var (own, ofServers): ([String: String], Set<String>) = ([:], [])
    for pool in pools {
      guard case .cookie(let name, _, _, _) = pool.affinity else { continue }
      if pool.cookieSetByServer { ofServers.insert(name) } else { own[pool.name] = name }
    }
    return own.filter { !ofServers.contains($0.value) }
  }
}
