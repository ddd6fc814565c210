// Failed handshakes for names that clients chose. They eject no server, so only the status tells their cause. Any client can make
// up a name, so a failure is just a warning unless the configuration or a server has confirmed the name.

internal import Control
internal import Primitives
internal import Synchronization
internal import TLS

final class NameFailures: Sendable {
  struct Key: Hashable {
    let pool: String
    let host: String
  }

  private struct Failure {
    var cause: String
    var at: Instant
    /// The last time that a request ended with it, because no other server took over.
    var lostAt: Instant?
  }

  /// A listener's own names belong to its default pool, unless a route claims them.
  private struct Listener {
    let name: String
    let ordered: Set<String>
    let routed: Set<String>
    /// `.example.org` for a route with `*.example.org`.
    let routedDomains: [String]

    init(_ listener: ListenerConfiguration) {
      name = listener.name
      ordered = Set(listener.tls?.acme?.names ?? [])
      routed = Set(listener.routes.flatMap(\.match.hosts))
      routedDomains = routed.filter { $0.hasPrefix("*.") }.map { String($0.dropFirst()) }
    }

    func confirms(_ host: String, _ vault: TLSVault) -> Bool {
      guard ordered.contains(host) || vault.hasCertificate(named: host, on: name) else { return false }
      return !routed.contains(host) && !routedDomains.contains { host.hasSuffix($0) }
    }
  }

  private struct State {
    var warning: (words: String, at: Instant)?
    var routed: Set<Key> = []
    /// By their default pools.
    var listeners: [String: [Listener]] = [:]
    /// The last complete handshakes.
    var served: [Key: Instant] = [:]
    /// Of confirmed names only.
    var failures: [Key: Failure] = [:]
  }

  /// A warning stays for its whole span, so that clients cannot flood the log with new ones.
  private static let warningSpan = TimeSpan.seconds(60)
  private static let outageSpan = TimeSpan.seconds(600)
  /// A complete handshake confirms its name for this long, since the host may be retired later.
  private static let servedSpan = TimeSpan.seconds(86_400)
  /// Beyond these counts a random entry gives way.
  private static let mostServed = 4096
  private static let mostFailures = 256

  private let state = Mutex(State())

  func configure(_ configuration: BalancerConfiguration) {
    let pools = Set(configuration.pools.filter(\.takesTLSNameFromHost).map(\.name))
    var routed: Set<Key> = []
    var listeners: [String: [Listener]] = [:]
    for listener in configuration.listeners where !pools.isEmpty {
      for route in listener.routes {
        for pool in route.shares.pools where pools.contains(pool) {
          routed.formUnion(route.match.hosts.map { Key(pool: pool, host: $0) })
        }
      }
      if pools.contains(listener.pool) { listeners[listener.pool, default: []].append(Listener(listener)) }
    }
    state.withLock { state in
      (state.routed, state.listeners) = (routed, listeners)
      state.failures = state.failures.filter { pools.contains($0.key.pool) }
    }
  }

  /// Whether the configuration means this pool to serve this host.
  func isConfigured(_ key: Key, _ vault: TLSVault) -> Bool {
    let (isRouted, listeners) = state.withLock { ($0.routed.contains(key), $0.listeners[key.pool] ?? []) }
    return isRouted || listeners.contains { $0.confirms(key.host, vault) }
  }

  func noteSuccess(_ key: Key, now: Instant) {
    state.withLock { state in
      state.failures[key] = nil
      Self.makeRoom(for: key, in: &state.served, limit: Self.mostServed)
      state.served[key] = now
    }
  }

  /// `isRefusal`: TLS itself has failed, not the connection. `isConfirmed`: a certificate or a route shows that the name is real.
  func noteFailure(_ key: Key, cause: String, isRefusal: Bool, isConfirmed: Bool, now: Instant) {
    state.withLock { state in
      if state.warning.map({ now - $0.at >= Self.warningSpan }) ?? true {
        state.warning = ("a TLS handshake with a server failed for the host \(key.host): \(cause)", now)
      }
      let wasServed = isRefusal && state.served[key].map { now - $0 < Self.servedSpan } == true
      guard isConfirmed || wasServed else { return }
      Self.makeRoom(for: key, in: &state.failures, limit: Self.mostFailures)
      let lostAt = state.failures[key]?.lostAt
      state.failures[key] = Failure(cause: cause, at: now, lostAt: lostAt)
    }
  }

  /// The time is that of the confirmed failure, so an outage ends when its name is no longer confirmed.
  func noteLostRequest(_ key: Key) {
    state.withLock { state in
      let at = state.failures[key]?.at
      state.failures[key]?.lostAt = at
    }
  }

  func warning(now: Instant) -> String? {
    guard let last = state.withLock({ $0.warning }), now - last.at < Self.warningSpan else { return nil }
    return last.words
  }

  /// See `BalancerStatus.hostOutages`.
  func outages(now: Instant) -> [String: String] {
    let lost = state.withLock { $0.failures }.filter { $0.value.lostAt.map { now - $0 < Self.outageSpan } == true }
    return Dictionary(grouping: lost.sorted { $0.key.host < $1.key.host }, by: { $0.key.pool }).mapValues { all in
      let others = all.count > 1 ? " and \(all.count - 1) more" : ""
      return "requests for the host \(all[0].key.host)\(others) fail in the TLS handshake: \(all[0].value.cause)"
    }
  }

  private static func makeRoom<Value>(for key: Key, in table: inout [Key: Value], limit: Int) {
    guard table.count >= limit, table[key] == nil, let other = table.keys.randomElement() else { return }
    table[other] = nil
  }
}
