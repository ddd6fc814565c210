// The watermark of one service on this node's disk (STATE_DIR/watermarks/NAME). It is written in the background, because a disk
// that hangs or is full must not hold up a failover.

internal import AgentKit
internal import Dispatch
internal import FoundationEssentials
internal import Kernel
internal import Services
internal import Synchronization

final class ServiceWatermarkStore: Sendable {
  private let file: StateFile<Watermark?>
  private let queue = DispatchQueue(label: "watermarks")
  /// The newest value that waits for the disk; earlier ones are skipped.
  private let pending = Mutex<Watermark??>(nil)
  private let lastError = Mutex<String?>(nil)

  init(directory: String, service: String) {
    file = StateFile("\(directory)/watermarks/\(service)", onDamage: .reset, limit: 4096)
  }

  /// A damaged file counts as none: the leader sends a new watermark within seconds.
  func read() -> Watermark? { (try? file.read())?.value ?? nil }

  /// Nil while writes succeed.
  var error: String? { lastError.withLock { $0 } }

  func write(_ watermark: Watermark?) {
    guard pending.withLock({ exchange(&$0, with: .some(watermark)) }) == nil else { return }
    queue.async { [self] in
      guard let newest = pending.withLock({ $0.take() }) else { return }
      do {
        try file.write(newest, makesDirectory: true)
        lastError.withLock { $0 = nil }
      } catch { lastError.withLock { $0 = "\(error)" } }
    }
  }
}
