// Reports on their way to the agent, in order. The main thread never waits for the agent to read.

internal import Control
internal import Kernel
internal import Primitives

struct ReportQueue {
  /// With this many reports waiting, events for the log are dropped. The next status has their outcome.
  static let largestEventCount = 1_000
  /// With this many, replies to the agent's commands are dropped too.
  static let largestCount = 2_000
  /// The agent kills a balancer after 10 s without a report, and a status of thousands of servers comes only every 5 s.
  private static let longestSilence = TimeSpan.seconds(1)

  private var waiting: [[UInt8]] = []
  private var sentAt = Instant(nanoseconds: 0)
  private var statusFilter: StatusFilter<BalancerStatus> = StatusFilter()

  var isEmpty: Bool { waiting.isEmpty }
  var count: Int { waiting.count }

  func needsSignOfLife(_ now: Instant) -> Bool { isEmpty && now - sentAt >= Self.longestSilence }

  /// Drops most statuses that only repeat the last one. After any other report, the agent may wait for a newer status.
  mutating func append(_ report: BalancerReport) {
    if case .status(let status) = report {
      guard statusFilter.passes(status, now: Clock.monotonic) else { return }
    } else {
      statusFilter.forget()
    }
    let limit: Int =
      switch report {
      case .serverChanged, .poolChanged, .outlier: Self.largestEventCount
      default: Self.largestCount
      }
    if count >= limit { return }
    guard let bytes = try? MessageCoding.encode(report) else { preconditionFailure("our own reports can be encoded") }
    waiting.append(bytes)
  }

  mutating func flush(to control: borrowing ControlSocket) {
    while let first = waiting.first {
      do {
        guard try control.send(first) else { return }
        waiting.removeFirst()
        sentAt = Clock.monotonic
      } catch {
        // The agent's end is noticed by reading.
        waiting.removeAll()
      }
    }
  }
}
