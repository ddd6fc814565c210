// The results of one server's checks, counted as in HAProxy's statistics. They never decide the server's state.

package import Control
package import Health

package struct CheckTally {
  package private(set) var report: CheckReport = CheckReport()
  /// HAProxy's measure of health: the server is up from `rise` on. Nil stands for `rise`, where a new or returning server begins.
  private var score: Int?

  package init() {}

  /// The server is in maintenance, where HAProxy makes no checks.
  package mutating func pause() { score = nil }

  package mutating func note(
    _ result: CheckReport.Result, status: Int?, milliseconds: Int64, _ settings: HealthSettings
  ) {
    (report.result, report.status, report.milliseconds) = (result, status, milliseconds)
    let before: Int = score ?? settings.rise
    switch result {
    case .connected, .handshakeDone, .passed, .scriptPassed:
      score = before + 1 >= settings.rise ? settings.rise + settings.fall - 1 : before + 1
    default:
      if before > 0 { report.failures += 1 }
      score = before > settings.rise ? before - 1 : 0
    }
  }
}
