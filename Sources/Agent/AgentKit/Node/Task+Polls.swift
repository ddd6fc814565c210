// Waking an idle agent costs more than most of its polls. So the slow polls of all parts share their wake-ups.

internal import Kernel
internal import Primitives

extension Task where Success == Never, Failure == Never {
  /// Shorter intervals belong to work in progress, which keeps its own rhythm.
  private static var shortestSharedInterval: Duration { .milliseconds(500) }

  /// Sleeps for at most `interval`, until the monotonic clock reaches a multiple of it.
  package static func sleep(untilPollEvery interval: Duration) async throws {
    guard interval >= shortestSharedInterval else { return try await sleep(for: interval) }
    let period: Int64 = Int64(interval / .nanoseconds(1))
    try await sleep(for: .nanoseconds(period - Kernel.Clock.monotonic.nanoseconds % period))
  }
}
