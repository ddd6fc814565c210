// Progress of a long run on a terminal: how far it is, and with Ctrl-C what was found until then.

import Glibc
import Synchronization

/// A line on standard error that is written anew, if that is a terminal.
struct SimulationProgress {
  private static let interval = 200_000_000
  let total: UInt64
  private(set) var done: UInt64 = 0
  private let isShown = isatty(STDERR_FILENO) == 1
  private let began = SimulationProgress.now()
  private var shown = 0

  init(total: UInt64) { self.total = total }

  private static func now() -> Int {
    var time = timespec()
    clock_gettime(CLOCK_MONOTONIC, &time)
    return time.tv_sec * 1_000_000_000 + time.tv_nsec
  }

  /// One more history has ended.
  mutating func step() {
    done += 1
    let now = Self.now()
    guard isShown, now - shown >= Self.interval, done < total else { return }
    shown = now
    let left = Double(now - began) / 1e9 / Double(done) * Double(total - done)
    write("\r\u{1b}[K\(done) of \(total) histories, about \(Int(left.rounded(.up))) s left")
  }

  /// Makes room for other lines.
  func clear() { if isShown, shown > 0 { write("\r\u{1b}[K") } }

  private func write(_ text: String) {
    let bytes = Array(text.utf8)
    _ = Glibc.write(STDERR_FILENO, bytes, bytes.count)
  }
}

/// SIGINT ends a run behind the history in work; a second one ends it at once.
enum Interruption {
  private static let wanted = Atomic<Bool>(false)

  static var isWanted: Bool { wanted.load(ordering: .relaxed) }

  static func notice() {
    // Made before the handler can need it.
    wanted.store(false, ordering: .relaxed)
    signal(SIGINT) { _ in
      Interruption.wanted.store(true, ordering: .relaxed)
      signal(SIGINT, SIG_DFL)
    }
  }
}
