// The watermark of one service on this node's disk (STATE_DIR/watermarks/NAME). It is written in the background, because a disk
// that hangs or is full must not hold up a failover.

internal import Dispatch
internal import FoundationEssentials
internal import Kernel
internal import Services
internal import Synchronization

final class ServiceWatermarkStore: Sendable {
  private let directory: String
  private let path: String
  private let queue = DispatchQueue(label: "watermarks")
  /// The newest value that waits for the disk; earlier ones are skipped.
  private let pending = Mutex<Watermark??>(nil)
  private let lastError = Mutex<String?>(nil)

  init(directory: String, service: String) {
    self.directory = directory + "/watermarks"
    path = "\(self.directory)/\(service)"
  }

  /// A damaged file counts as none: the leader sends a new watermark within seconds.
  func read() -> Watermark? {
    (try? Files.read(path, limit: 4096)).flatMap { try? JSONDecoder().decode(Watermark.self, from: Data($0)) }
  }

  /// Nil while writes succeed.
  var error: String? { lastError.withLock { $0 } }

  func write(_ watermark: Watermark?) {
    guard pending.withLock({ exchange(&$0, with: .some(watermark)) }) == nil else { return }
    queue.async { [self] in
      guard let newest = pending.withLock({ $0.take() }) else { return }
      do {
        try Files.makeDirectories(directory, mode: 0o700)
        let encoder = JSONEncoder()
        encoder.outputFormatting = .sortedKeys
        try Files.replace(path, with: Array(try encoder.encode(newest)) + [UInt8(ascii: "\n")])
        lastError.withLock { $0 = nil }
      } catch { lastError.withLock { $0 = "\(error)" } }
    }
  }
}
