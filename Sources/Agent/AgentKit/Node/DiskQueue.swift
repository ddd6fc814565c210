// The writes of one state file whose content is in force in memory already. A disk may hang without an error, so nobody waits long.

internal import Dispatch
internal import Synchronization

package final class DiskQueue: Sendable {
  private struct State {
    var waiting: [UInt64: CheckedContinuation<String?, Never>] = [:]
    var lastID: UInt64 = 0
    /// At most one write waits behind the running one.
    var isQueued: Bool = false
    var isHung: Bool = false
    var error: String?
  }

  /// Then the disk counts as hung, until it has caught up. Peers wait 5 s for a confirmation, and 3 s for a report.
  private static let timeoutSeconds: Int = 2
  private static let hang: String = "the disk has not finished a write within \(timeoutSeconds) s"

  private let queue: DispatchQueue
  private let state: Mutex<State> = Mutex(State())

  package init(label: String) { queue = DispatchQueue(label: label) }

  /// The reason why the disk lacks the latest content.
  package var fault: String? { state.withLock { $0.isHung ? Self.hang : $0.error } }

  /// `work` writes the latest content, so one call serves all who wait. Both return the cause of a failure.
  package func write(_ work: @escaping @Sendable () -> String?) async -> String? {
    await withCheckedContinuation { done in
      let (id, isQueued, isHung): (UInt64, Bool, Bool) = state.withLock {
        $0.lastID += 1
        if !$0.isHung { $0.waiting[$0.lastID] = done }
        return ($0.lastID, exchange(&$0.isQueued, with: true), $0.isHung)
      }
      if !isQueued { queue.async { self.perform(work) } }
      guard !isHung else { return done.resume(returning: Self.hang) }
      DispatchQueue.global().asyncAfter(deadline: .now() + .seconds(Self.timeoutSeconds)) { self.giveUp(id) }
    }
  }

  private func perform(_ work: () -> String?) {
    let served: [UInt64] = state.withLock {
      $0.isQueued = false
      return Array($0.waiting.keys)
    }
    let error: String? = work()
    let waiting: [CheckedContinuation<String?, Never>] = state.withLock { state in
      (state.error, state.isHung) = (error, state.isHung && state.isQueued)
      return served.compactMap { state.waiting.removeValue(forKey: $0) }
    }
    for done in waiting { done.resume(returning: error) }
  }

  private func giveUp(_ id: UInt64) {
    let done: CheckedContinuation<String?, Never>? = state.withLock {
      if $0.waiting[id] != nil { $0.isHung = true }
      return $0.waiting.removeValue(forKey: id)
    }
    done?.resume(returning: Self.hang)
  }
}
