// The certificates as status and metrics show them, worked out once per change.

internal import APIModel
internal import Certificates
internal import Control
internal import Settings

struct CertificateView: Sendable {
  /// The verdict is one line, so it names only a few.
  private static let maximumReasons = 3

  var rows: [APICertificate] = []
  var summaries: [APICertificateSummary] = []
  /// These findings make handshakes fail, and degrade the verdict.
  var reasons: [String] = []
  var warnings: [String] = []

  /// The distinct first names of the listeners' certificate files; nil without any. Aliases may differ between members.
  var nameCount: Int?

  init() {}

  init(_ survey: CertificateSurvey) {
    rows = survey.rows
    let files = rows.filter {
      $0.use == .listener && $0.acmeName == nil && $0.listener != Configuration.API.listenerName
    }
    nameCount = files.isEmpty ? nil : Set(files.filter { $0.state != .superseded }.compactMap(\.names.first)).count
    if nameCount == nil, survey.lacksFilesBesideACME { nameCount = 0 }
    summaries = APICertificateSummary.all(of: rows)
    reasons = survey.findings.filter(\.failsClients).lines(limit: Self.maximumReasons)
    warnings = survey.findings.filter { !$0.failsClients }.lines()
  }

  /// A listener without any certificate degrades the verdict once ACME fails for one of its names.
  mutating func addReasons(failingNames: Set<String>) {
    guard !failingNames.isEmpty else { return }
    let failing = Set(rows.filter { failingNames.contains($0.acmeName ?? "") }.compactMap { $0.listener })
    for name in failing.subtracting(summaries.map(\.listener)).sorted().prefix(Self.maximumReasons) {
      reasons.append("listener \(name): ACME has issued no certificate to serve (run `afloat certificates` to see why)")
    }
  }
}
