// The state of a name's renewal in words, for `afloat certificates` and `afloat status`.

internal import ACME
internal import APIModel
internal import Control
internal import Primitives

struct RenewalNote: Equatable, Sendable {
  /// `status` only counts further names.
  private static let mostWarnings = 5

  var renewer: String?
  var text: String
  /// The note needs an operator.
  var isTrouble = true

  init(of name: String, in schedule: RenewalSchedule, now: Seconds) {
    guard let (orderer, report) = schedule.outlook(of: name) else {
      (text, isTrouble) = ("no voting member has reported a renewal status for this name", false)
      return
    }
    renewer = orderer.text
    if let renewAt = report.renewAt, renewAt > now {
      (text, isTrouble) = ("renewal at \(Self.time(renewAt))", false)
    } else if let until = schedule.aloneUntil, until > now {
      text =
        "no other member is connected, so the ACME order is delayed until \(Self.time(until)) (start another member)"
    } else if let fault = report.probeFault {
      text = fault
      if case .failed(let cause) = report.attempt?.outcome, cause != fault {
        text += "; the last attempt failed: \(cause)"
      }
    } else if let attempt = report.attempt, case .failed(let cause) = attempt.outcome {
      text = "\(attempt.node): \(cause); next attempt at \(Self.time(attempt.retryAt))"
    } else if let attempt = report.attempt, attempt.outcome == .unknown {
      text = "\(attempt.node) began an order at \(Self.time(attempt.startedAt))"
      // Meanwhile, the clients of a new name get no valid certificate.
      isTrouble = schedule.certificate(of: name) == nil && (attempt.isRetry || now - attempt.startedAt > 60)
    } else {
      (text, isTrouble) = ("an ACME order is due", false)
    }
  }

  static func warnings(_ notes: [String: RenewalNote]) -> [String] {
    let lines = notes.filter(\.value.isTrouble).map { "certificate of \($0): \($1.text)" }.sorted()
    guard lines.count > mostWarnings else { return lines }
    return lines.prefix(mostWarnings) + [
      "\(lines.count - mostWarnings) more names have ACME problems (see afloat certificates)"
    ]
  }

  static func time(_ seconds: Seconds) -> String {
    "\(APITime(unixNanoseconds: seconds * 1_000_000_000).description.prefix(19))Z"
  }
}
