// The writes of one state file. A disk may hang without an error, so every wait for it has a limit.

internal import Dispatch
internal import Synchronization

package final class DiskQueue: Sendable {
  /// The raw value is the limit in seconds.
  package enum Wait: Int, Sendable {
    /// For a change that is in force in memory already. Peers wait 5 s for a confirmation. Nobody waits for a hung disk again.
    case brief = 4
    /// For a caller that fails without the write, so that a slow disk only delays it.
    case long = 20
  }

  private struct Waiter {
    let wait: Wait
    let done: CheckedContinuation<String?, Never>
  }

  private struct State {
    var waiting: [UInt64: Waiter] = [:]
    var lastID: UInt64 = 0
    /// At most one write waits behind the running one.
    var isQueued: Bool = false
    /// From the end of a wait until the disk has caught up.
    var isHung: Bool = false
    var error: String?
  }

  private static let hang: String = "the disk does not finish a write"

  private let queue: DispatchQueue
  private let state: Mutex<State> = Mutex(State())

  package init(label: String) { queue = DispatchQueue(label: label) }

  /// The reason why the disk lacks the latest content.
  package var fault: String? { state.withLock { $0.isHung ? Self.hang : $0.error } }

  /// `work` writes the latest content, so one call serves all who wait. Both return the cause of a failure.
  package func write(wait: Wait = .brief, _ work: @escaping @Sendable () -> String?) async -> String? {
    await withCheckedContinuation { (done: CheckedContinuation<String?, Never>) in
      let (id, isQueued): (UInt64?, Bool) = state.withLock { state in
        let isQueued: Bool = exchange(&state.isQueued, with: true)
        if state.isHung, wait == .brief { return (nil, isQueued) }
        state.lastID += 1
        state.waiting[state.lastID] = Waiter(wait: wait, done: done)
        return (state.lastID, isQueued)
      }
      if !isQueued { queue.async { self.perform(work) } }
      guard let id else { return done.resume(returning: Self.hang) }
      DispatchQueue.global().asyncAfter(deadline: .now() + .seconds(wait.rawValue)) { self.giveUp(id) }
    }
  }

  private func perform(_ work: () -> String?) {
    let served: [UInt64] = state.withLock {
      $0.isQueued = false
      return Array($0.waiting.keys)
    }
    let error: String? = work()
    let waiting: [Waiter] = state.withLock { state in
      (state.error, state.isHung) = (error, state.isHung && state.isQueued)
      return served.compactMap { state.waiting.removeValue(forKey: $0) }
    }
    for one in waiting { one.done.resume(returning: error) }
  }

  private func giveUp(_ id: UInt64) {
    let waiting: [Waiter] = state.withLock { state in
      guard state.waiting[id] != nil else { return [] }
      state.isHung = true
      let ids: [UInt64] = state.waiting.filter { $0.key == id || $0.value.wait == .brief }.map(\.key)
      return ids.compactMap { state.waiting.removeValue(forKey: $0) }
    }
    for one in waiting { one.done.resume(returning: Self.hang) }
  }
}
