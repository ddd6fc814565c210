// The records of all pools with `balance: one`, in STATE_DIR/writers.json. They are written in the background, so that leases are
// renewed while the disk is slow.

internal import AgentKit
internal import Dispatch
internal import Kernel
internal import Primitives
internal import Services
internal import Synchronization

final class WriterStore: Sendable {
  private struct Contents: Codable {
    var format: Int = 1
    var pools: [String: WriterRecord]
  }

  /// A write that takes longer counts as an error.
  private static let longestWrite: TimeSpan = .seconds(5)

  private let file: StateFile<Contents>
  private let queue: DispatchQueue = DispatchQueue(label: "writers")
  /// The newest records that wait for the disk; earlier ones are skipped.
  private let pending: Mutex<[String: WriterRecord]?> = Mutex(nil)
  private let lastError: Mutex<String?> = Mutex(nil)
  private let writingSince: Mutex<Instant?> = Mutex(nil)

  init(directory: String) { file = StateFile("\(directory)/writers.json", onDamage: .reset, limit: 1 << 20, format: 1) }

  /// A damaged file counts as none. The other members have the records too, and the leases exclude a second writer without them.
  func read() -> [String: WriterRecord] { (try? file.read())?.value?.pools ?? [:] }

  /// Nil while writes succeed.
  var error: String? {
    let hangs: Bool = writingSince.withLock { $0.map { Clock.monotonic - $0 > Self.longestWrite } ?? false }
    return hangs ? "the state directory's disk does not finish a write" : lastError.withLock { $0 }
  }

  /// `done` may run twice. It also follows a failed or slow write, because a full or hung disk must not stop a failover.
  func write(_ records: [String: WriterRecord], done: @escaping @Sendable ([String: WriterRecord]) -> Void) {
    let timeout: DispatchTimeInterval = .milliseconds(Int(WriterNode.storeTimeout.milliseconds))
    DispatchQueue.global().asyncAfter(deadline: .now() + timeout) { done(records) }
    guard pending.withLock({ exchange(&$0, with: records) == nil }) else { return }
    queue.async { [self] in
      guard let newest: [String: WriterRecord] = pending.withLock({ $0.take() }) else { return }
      writingSince.withLock { $0 = Clock.monotonic }
      defer { writingSince.withLock { $0 = nil } }
      do {
        try file.write(Contents(pools: newest))
        lastError.withLock { $0 = nil }
      } catch { lastError.withLock { $0 = "\(error)" } }
      done(newest)
    }
  }
}
