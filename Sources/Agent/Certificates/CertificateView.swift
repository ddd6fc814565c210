// The certificates as status and metrics show them, worked out once per change.

internal import Certificates
internal import Control

struct CertificateView: Sendable {
  /// The verdict is one line, so it names only a few.
  private static let maximumReasons = 3

  var rows: [APICertificate] = []
  var summaries: [APICertificateSummary] = []
  /// These findings make handshakes fail, and degrade the verdict.
  var reasons: [String] = []
  var warnings: [String] = []

  init() {}

  init(_ survey: CertificateSurvey) {
    rows = survey.rows
    summaries = APICertificateSummary.all(of: rows)
    reasons = survey.findings.filter(\.failsClients).lines(limit: Self.maximumReasons)
    warnings = survey.findings.filter { !$0.failsClients }.lines()
  }
}
