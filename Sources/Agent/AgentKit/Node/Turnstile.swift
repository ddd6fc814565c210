// Costly answers for callers without a token are made one at a time, with a rest after each. They share the agent's threads with
// drains and services, and so get half a core at the most.

package actor Turnstile {
  /// Further callers are refused.
  private static let maximumWaitingCount = 256

  private var isTaken = false
  /// One for each connection, and those of closed connections until their turn.
  private var waiting: [CheckedContinuation<Void, Never>] = []
  private var restEnd = ContinuousClock.now

  package init() {}

  package func pass<Value: Sendable>(_ work: @Sendable () async throws -> Value) async throws -> Value {
    guard waiting.count < Self.maximumWaitingCount else {
      throw Refusal(.unavailable, "too many requests are waiting (try again, or send the API token)")
    }
    if isTaken { await withCheckedContinuation { waiting.append($0) } }
    isTaken = true
    defer { if waiting.isEmpty { isTaken = false } else { waiting.removeFirst().resume() } }
    try Task.checkCancellation()
    if restEnd > .now { try await Task.sleep(until: restEnd) }
    let start = ContinuousClock.now
    defer { restEnd = .now + min(start.duration(to: .now), .seconds(1)) }
    return try await work()
  }
}
