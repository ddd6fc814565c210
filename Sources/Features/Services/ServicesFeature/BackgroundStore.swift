// One value below STATE_DIR/watermarks. It is written in the background, because a disk that hangs or is full must not hold up a
// failover.

internal import AgentKit
internal import Dispatch
internal import Kernel
internal import Synchronization

final class BackgroundStore<Value: Codable & Sendable>: Sendable {
  private let file: StateFile<Value?>
  private let queue = DispatchQueue(label: "watermarks")
  /// The newest value that waits for the disk; earlier ones are skipped.
  private let pending = Mutex<Value??>(nil)
  private let lastError = Mutex<String?>(nil)

  init(directory: String, name: String) {
    file = StateFile("\(directory)/watermarks/\(name)", onDamage: .reset, limit: 1 << 20)
  }

  /// A damaged file counts as none: the other members' messages bring a new value.
  func read() -> Value? { (try? file.read())?.value ?? nil }

  /// Nil while writes succeed.
  var error: String? { lastError.withLock { $0 } }

  func write(_ value: Value?) {
    guard pending.withLock({ exchange(&$0, with: .some(value)) == nil }) else { return }
    queue.async { [self] in
      guard let newest = pending.withLock({ $0.take() }) else { return }
      do {
        try file.write(newest, makesDirectory: true)
        lastError.withLock { $0 = nil }
      } catch { lastError.withLock { $0 = "\(error)" } }
    }
  }
}
