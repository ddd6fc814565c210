// Stores the VIPs whose hook has seen `gained` and has not finished `lost`, so that the next agent can make up for that event.

internal import AgentKit
internal import Dispatch
internal import Logging
internal import Synchronization

final class HookStore: Sendable {
  private struct Content: Codable {
    var format: Int = 1
    var gained: [String]
  }

  private let file: StateFile<Content>
  private let logger: Logger
  private let gained: Mutex<Set<String>>
  /// A slow disk must not delay a hook.
  private let queue: DispatchQueue = DispatchQueue(label: "hook state")
  private let hasWaitingWrite: Atomic<Bool> = Atomic(false)

  init(directory: String, logger: Logger) {
    let file: StateFile<Content> = StateFile("\(directory)/hooks.json", onDamage: .reset, limit: 1 << 20, format: 1)
    (self.file, self.logger) = (file, logger)
    gained = Mutex(Set((try? file.read())?.value?.gained ?? []))
  }

  var vips: [String] { gained.withLock { $0.sorted() } }

  func note(_ vip: String, isGained: Bool) {
    let isNews: Bool = gained.withLock { isGained ? $0.insert(vip).inserted : $0.remove(vip) != nil }
    guard isNews, !hasWaitingWrite.exchange(true, ordering: .sequentiallyConsistent) else { return }
    queue.async { [self] in
      hasWaitingWrite.store(false, ordering: .sequentiallyConsistent)
      do { try file.write(Content(gained: vips)) } catch {
        logger.warning("after a power cut, hooks may not learn that their VIPs are lost: \(error)")
      }
    }
  }

  /// Waits for a second at most.
  func flush() {
    let done: DispatchSemaphore = DispatchSemaphore(value: 0)
    queue.async { done.signal() }
    _ = done.wait(timeout: .now() + .seconds(1))
  }
}
