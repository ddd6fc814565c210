// Questions to the balancer for all its figures, and its answers.

internal import AgentKit
package import Control
internal import Kernel
internal import Primitives

/// The callers that wait for figures.
struct PendingFigures {
  typealias Reply = CheckedContinuation<BalancerFigures, any Error>

  /// A balancer with thousands of servers takes its time.
  private static let timeout = TimeSpan.seconds(3)
  /// Beyond it the next one is refused: the balancer is stuck, or asked far too often.
  private static let maximumCount = 64

  private var waiting: [(token: UInt64, reply: Reply, deadline: Instant)] = []
  private var lastToken: UInt64 = 0

  var nextDeadline: Instant { waiting.first?.deadline ?? .distantFuture }

  /// Returns the token for the balancer, or nil after a refusal.
  mutating func add(_ reply: Reply, isServing: Bool) -> UInt64? {
    guard isServing, waiting.count < Self.maximumCount else {
      reply.resume(
        throwing: Refusal(.unavailable, isServing ? "too many requests for statistics" : "the balancer is not serving"))
      return nil
    }
    lastToken += 1
    waiting.append((lastToken, reply, Clock.monotonic + Self.timeout))
    return lastToken
  }

  mutating func answer(_ token: UInt64, with figures: BalancerFigures) {
    guard let place = waiting.firstIndex(where: { $0.token == token }) else { return }
    waiting.remove(at: place).reply.resume(returning: figures)
  }

  mutating func expire(_ now: Instant) {
    while now >= nextDeadline {
      waiting.removeFirst().reply.resume(
        throwing: Refusal(.unavailable, "the balancer did not return its statistics in time"))
    }
  }

  mutating func refuseAll(_ why: String) {
    for one in exchange(&waiting, with: []) { one.reply.resume(throwing: Refusal(.unavailable, why)) }
  }
}

extension Supervisor {
  /// All that the balancer has counted. Throws `Refusal` where it does not answer.
  package func figures() async throws -> BalancerFigures {
    try await withCheckedThrowingContinuation { continuation in post(.figures(continuation)) }
  }
}

extension SupervisorLoop {
  func askForFigures(_ reply: CheckedContinuation<BalancerFigures, any Error>) {
    guard plan.balancer != nil else {
      return reply.resume(returning: BalancerFigures(taken: Clock.monotonic.nanoseconds))
    }
    if let token = figures.add(reply, isServing: balancer.isReady) { tellBalancer(.figures(token: token)) }
  }
}
