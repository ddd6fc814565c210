// Requests for a step of the report loop, in which all parts act on the overrides and the plan.

internal import Kernel
internal import Primitives
internal import Synchronization

package final class StepRequests: Sendable {
  private let signals = AsyncStream.makeStream(of: Void.self, bufferingPolicy: .bufferingNewest(1))
  /// Nil after the last step.
  private let waiting = Mutex<[CheckedContinuation<Void, Never>]?>([])
  private let hasChange: Atomic<Bool> = Atomic(false)
  private let spacing: Mutex<StepSpacing> = Mutex(StepSpacing())

  /// Something has changed, and a step follows soon. Requests that come close together share one.
  package func post() {
    hasChange.store(true, ordering: .sequentiallyConsistent)
    signals.continuation.yield()
  }

  /// Like `post`, but keeps `StepSpacing.interval` from the last step. For changes whose rate grows with the members.
  package func postSpaced() {
    hasChange.store(true, ordering: .sequentiallyConsistent)
    guard let due: Instant = spacing.withLock({ $0.request() }) else { return }
    Task {
      try? await Task.sleep(for: .nanoseconds(max(0, (due - Clock.monotonic).nanoseconds)))
      if spacing.withLock({ $0.isWaiting(for: due) }) { tick() }
    }
  }

  /// Only time has passed, and a step follows soon.
  package func tick() { signals.continuation.yield() }

  /// Returns after a step that began after this call, or at once if the agent stops.
  package func perform() async {
    await withCheckedContinuation { continuation in
      if waiting.withLock({ $0?.append(continuation) }) == nil { continuation.resume() } else { post() }
    }
  }

  /// Runs one step at a time, until the task is cancelled.
  package func serve(_ step: @Sendable (_ isChange: Bool) async -> Void) async {
    for await _ in signals.stream {
      let served = waiting.withLock { exchange(&$0, with: []) }
      spacing.withLock { $0.beginStep(now: Clock.monotonic) }
      await step(hasChange.exchange(false, ordering: .sequentiallyConsistent))
      for continuation in served ?? [] { continuation.resume() }
    }
    for continuation in waiting.withLock({ $0.take() }) ?? [] { continuation.resume() }
  }
}
