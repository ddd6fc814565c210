// The ledger of alerts in the state folder, so that a restart repeats nothing and still reports recoveries.

internal import AgentKit
internal import Alerts
internal import Dispatch
internal import FoundationEssentials
internal import Kernel
internal import Synchronization

final class AlertStore: Sendable {
  private let file: StateFile<[AlertRecord]>
  private let queue = DispatchQueue(label: "alerts-disk")
  /// Only the newest ledger waits for the disk.
  private let next = Mutex<[AlertRecord]?>(nil)
  private let writes = Atomic(0)
  private let failure = Mutex<String?>(nil)

  init(directory: String) { file = StateFile(directory + "/alerts.json", onDamage: .reset) }

  var fault: String? { failure.withLock { $0 } }
  var isBusy: Bool { writes.load(ordering: .relaxed) > 0 }

  /// A damaged file costs at most repeated alerts, so it is a warning until the next write.
  func read() -> [AlertRecord] {
    let read = try? file.read()
    if read?.damage != nil {
      failure.withLock { $0 = "\(file.path) is unreadable and will be replaced, so open alerts may be repeated" }
    }
    return read?.value ?? []
  }

  func write(_ records: [AlertRecord]) {
    guard next.withLock({ exchange(&$0, with: records) }) == nil else { return }
    writes.add(1, ordering: .relaxed)
    queue.async { [self] in
      defer { writes.subtract(1, ordering: .relaxed) }
      guard let records = next.withLock({ $0.take() }) else { return }
      do {
        try file.write(records)
        failure.withLock { $0 = nil }
      } catch {
        let words = "cannot save the alert state, so a restart may repeat alerts: \(error)"
        failure.withLock { $0 = words }
      }
    }
  }
}
