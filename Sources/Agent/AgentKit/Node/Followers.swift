// Tasks that wait for changes of one thing.

internal import Synchronization

package final class Followers: Sendable {
  private struct State {
    var streams: [UInt64: AsyncStream<Void>.Continuation] = [:]
    var lastNumber: UInt64 = 0
  }
  private let state = Mutex(State())

  package init() {}

  package func wake() {
    for stream in state.withLock({ Array($0.streams.values) }) { stream.yield() }
  }

  /// The stream yields after each `wake`. Missed ones count as one.
  package func add() -> AsyncStream<Void> {
    let (stream, continuation) = AsyncStream.makeStream(of: Void.self, bufferingPolicy: .bufferingNewest(1))
    let number = state.withLock { state in
      state.lastNumber += 1
      state.streams[state.lastNumber] = continuation
      return state.lastNumber
    }
    continuation.onTermination = { [weak self] _ in self?.forget(number) }
    return stream
  }

  private func forget(_ number: UInt64) { state.withLock { _ = $0.streams.removeValue(forKey: number) } }
}
