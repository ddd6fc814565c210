// Finds the outages that shares of errors miss, as when static files still work or few visitors come. After a request with an
// identity has failed, the balancer asks for the same page anonymously. No client can make that request fail.

internal import Primitives
internal import Synchronization

final class OutageProbe: Sendable {
  private struct State {
    var next: Instant = Instant(nanoseconds: 0)
    /// By the hash of the pool's name, and by `CacheKey.urlID`.
    var failedAt: [UInt64: [UInt64: Instant]] = [:]
  }

  /// Clients cannot cause probes more often. Only one runs at a time.
  private static let pause: TimeSpan = .milliseconds(200)
  /// One page may be broken by itself.
  private static let leastPageCount: Int = 2
  private static let lifetime: TimeSpan = .seconds(10)

  private let state: Mutex<State> = Mutex(State())

  /// True if a probe may begin. `end` must follow.
  func begin(now: Instant) -> Bool {
    state.withLock { state in
      if now < state.next { return false }
      state.next = .distantFuture
      return true
    }
  }

  func end(now: Instant) { state.withLock { $0.next = now + Self.pause } }

  /// A probe or the fetch of a warm page has failed.
  func noteFailure(of page: UInt64, pool: UInt64, now: Instant) {
    state.withLock { state in
      state.failedAt = state.failedAt.mapValues { $0.filter { now - $0.value < Self.lifetime } }.filter {
        !$0.value.isEmpty
      }
      state.failedAt[pool, default: [:]][page] = now
    }
  }

  func showsOutage(pool: UInt64, now: Instant) -> Bool {
    state.withLock { $0.failedAt[pool]?.values.count { now - $0 < Self.lifetime } ?? 0 } >= Self.leastPageCount
  }
}
