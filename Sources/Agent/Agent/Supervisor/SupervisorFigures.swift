// Questions to the balancer about its statistics, its cache and its recent requests, and its responses.

internal import AgentKit
package import Control
internal import Kernel
internal import Primitives

/// The callers that wait for the balancer.
struct PendingReplies<Value: Sendable> {
  typealias Reply = CheckedContinuation<Value, any Error>

  /// Beyond it the next one is refused: the balancer is stuck, or asked far too often.
  private static var maximumCount: Int { 64 }

  private let subject: String
  private let timeout: TimeSpan
  private var waiting: [(token: UInt64, reply: Reply, deadline: Instant)] = []
  private var lastToken: UInt64 = 0

  init(of subject: String, timeout: TimeSpan) { (self.subject, self.timeout) = (subject, timeout) }

  var nextDeadline: Instant { waiting.first?.deadline ?? .distantFuture }

  /// Returns the token for the balancer, or nil after a refusal.
  mutating func add(_ reply: Reply, isServing: Bool) -> UInt64? {
    guard isServing, waiting.count < Self.maximumCount else {
      reply.resume(
        throwing: Refusal(.unavailable, isServing ? "too many requests for \(subject)" : "the balancer is not serving"))
      return nil
    }
    lastToken += 1
    waiting.append((lastToken, reply, Clock.monotonic + timeout))
    return lastToken
  }

  mutating func answer(_ token: UInt64, with value: Value) {
    guard let place = waiting.firstIndex(where: { $0.token == token }) else { return }
    waiting.remove(at: place).reply.resume(returning: value)
  }

  mutating func expire(_ now: Instant) {
    while now >= nextDeadline {
      waiting.removeFirst().reply.resume(
        throwing: Refusal(.unavailable, "the balancer did not return its \(subject) in time"))
    }
  }

  mutating func refuseAll(_ why: String) {
    for one in exchange(&waiting, with: []) { one.reply.resume(throwing: Refusal(.unavailable, why)) }
  }
}

extension Supervisor {
  /// The balancer's statistics, or a part of them. Throws `Refusal` if it does not respond.
  package func figures(of scope: FiguresScope?) async throws -> BalancerFigures {
    try await withCheckedThrowingContinuation { continuation in post(.figures(scope, continuation)) }
  }

  /// Throws `Refusal` if the balancer does not respond.
  func recentRequests(_ query: RecentQuery) async throws -> RecentRequests {
    try await withCheckedThrowingContinuation { continuation in post(.recent(query, continuation)) }
  }
}

/// All questions that wait for the balancer. `ask` returns the command for it, unless the question is settled already.
struct BalancerQuestions {
  /// A balancer with thousands of servers takes its time.
  var figures: PendingReplies<BalancerFigures> = PendingReplies(of: "statistics", timeout: .seconds(3))
  /// A page is fetched on up to four listeners, for 10 s each.
  var cache: PendingReplies<CacheResult> = PendingReplies(of: "cache results", timeout: .seconds(45))
  var recent: PendingReplies<RecentRequests> = PendingReplies(of: "recent requests", timeout: .milliseconds(1_500))
  var blocks: PendingReplies<Void> = PendingReplies(of: "confirmation of blocks", timeout: .seconds(3))

  var nextDeadline: Instant { min(figures.nextDeadline, cache.nextDeadline, recent.nextDeadline, blocks.nextDeadline) }

  /// `isPlanned` is false on a node without a balancer.
  mutating func ask(
    _ scope: FiguresScope?, _ reply: PendingReplies<BalancerFigures>.Reply, isPlanned: Bool, isServing: Bool
  )
    -> BalancerCommand?
  {
    if isPlanned { return figures.add(reply, isServing: isServing).map { .figures(token: $0, scope: scope) } }
    reply.resume(returning: BalancerFigures(taken: Clock.monotonic.nanoseconds))
    return nil
  }

  mutating func ask(
    _ query: RecentQuery, _ reply: PendingReplies<RecentRequests>.Reply, isPlanned: Bool, isServing: Bool
  ) -> BalancerCommand? {
    if isPlanned { return recent.add(reply, isServing: isServing).map { .recent(query, token: $0) } }
    reply.resume(returning: RecentRequests())
    return nil
  }

  /// A balancer that is still starting may have captured a response already, so it hears of a purge too.
  mutating func ask(
    _ request: CacheRequest, _ reply: PendingReplies<CacheResult>.Reply?, isRunning: Bool, isServing: Bool
  ) -> BalancerCommand? {
    guard let reply else { return isRunning ? .cache(request, token: 0) : nil }
    return cache.add(reply, isServing: isServing).map { .cache(request, token: $0) }
  }

  /// The change goes out even if the caller cannot wait for it. Without a balancer it is in effect, since the next one starts with it.
  mutating func ask(_ change: BlockChange, _ reply: PendingReplies<Void>.Reply, isRunning: Bool) -> BalancerCommand? {
    if isRunning { return .blocks(change, token: blocks.add(reply, isServing: true) ?? 0) }
    reply.resume()
    return nil
  }

  mutating func expire(_ now: Instant) {
    figures.expire(now)
    cache.expire(now)
    blocks.expire(now)
    recent.expire(now)
  }

  mutating func refuseAll(_ why: String) {
    figures.refuseAll(why)
    cache.refuseAll(why)
    blocks.refuseAll(why)
    recent.refuseAll(why)
  }
}
