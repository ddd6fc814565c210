// The main thread's handle on the name server, which has a thread of its own so that no flood of questions delays a check.

internal import Control
internal import DNS
internal import Kernel
internal import Primitives
internal import Synchronization

final class NameServer: Sendable {
  struct Mail {
    var table: ZoneTable?
    var rateLimit: Int?
    var proofTime = TimeSpan.zero
    /// A UDP socket and a TCP listener in turn. The thread owns them, and closes the ones before.
    var sockets: [Int32]?
  }

  /// The thread counts into one of these, and copies it after each turn.
  struct Tally {
    var answers = [UInt64](repeating: 0, count: Int(ResponseCode.badvers.rawValue) + 1)
    var limited: UInt64 = 0
    var ignored: UInt64 = 0
    var lookups: UInt64 = 0

    mutating func count(_ response: Response) {
      answers[Int(response.code.rawValue)] += 1
      if response.isLookup { lookups += 1 }
    }
  }

  let wakeUp: WakeUp
  let reports: ReportBox
  private let mail = Mutex(Mail())
  private let tally = Mutex(Tally())

  init(reports: ReportBox) throws(SystemError) {
    self.reports = reports
    wakeUp = try WakeUp()
    // The new thread is the only one that touches the loop.
    nonisolated(unsafe) let loop = try NameServerLoop(server: self)
    try Threads.start("dns") { loop.run() }
  }

  func use(sockets: [Int32]) {
    for raw in mail.withLock({ exchange(&$0.sockets, with: sockets) }) ?? [] { StreamSocket.close(raw) }
    wakeUp.signal()
  }

  func serve(_ table: ZoneTable, rateLimit: Int?, proofTime: TimeSpan) {
    mail.withLock { ($0.table, $0.rateLimit, $0.proofTime) = (table, rateLimit, proofTime) }
    wakeUp.signal()
  }

  func takeMail() -> Mail {
    wakeUp.clear()
    return mail.withLock { exchange(&$0, with: Mail()) }
  }

  /// Copies the counts one by one, since a shared array would be allocated anew at the next count.
  func publish(_ counts: Tally) {
    tally.withLock { tally in
      for code in counts.answers.indices { tally.answers[code] = counts.answers[code] }
      (tally.limited, tally.ignored, tally.lookups) = (counts.limited, counts.ignored, counts.lookups)
    }
  }

  var figures: DNSFigures {
    tally.withLock { tally in
      var figures = DNSFigures()
      for code in ResponseCode.allCases { figures.answers["\(code)"] = tally.answers[Int(code.rawValue)] }
      (figures.limited, figures.ignored, figures.lookups) = (tally.limited, tally.ignored, tally.lookups)
      return figures
    }
  }
}
