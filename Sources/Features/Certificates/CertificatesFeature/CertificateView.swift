// The certificates as status and metrics show them, worked out once per change.

internal import APIModel
internal import Certificates
internal import Control
internal import Primitives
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
  private var uncoveredNames: [String: [String]] = [:]

  init() {}

  init(_ survey: CertificateSurvey) {
    rows = survey.rows
    uncoveredNames = survey.uncoveredNames
    let files = rows.filter {
      $0.use == .listener && $0.acmeName == nil && $0.listener != Configuration.API.listenerName
    }
    nameCount = files.isEmpty ? nil : Set(files.filter { $0.state != .superseded }.compactMap(\.names.first)).count
    if nameCount == nil, survey.lacksFilesBesideACME { nameCount = 0 }
    summaries = APICertificateSummary.all(of: rows)
    reasons = survey.findings.filter(\.failsClients).lines(limit: Self.maximumReasons)
    let refused = survey.refusedNames.filter { !$0.value.isEmpty }.sorted { $0.key < $1.key }
    for (listener, names) in refused.prefix(Self.maximumReasons) {
      reasons.append(
        "listener \(listener): the certificate for \(names.shortList) is unusable (run `afloat certificates` to see why)"
      )
    }
    warnings = survey.findings.filter { !$0.failsClients }.lines()
  }

  /// A name without a certificate degrades the verdict once ACME fails for it.
  mutating func addReasons(failingNames: Set<String>) {
    guard !failingNames.isEmpty else { return }
    let failing = uncoveredNames.mapValues { $0.filter(failingNames.contains) }.filter { !$0.value.isEmpty }
    for (listener, names) in failing.sorted(by: { $0.key < $1.key }).prefix(Self.maximumReasons) {
      reasons.append(
        "listener \(listener): ACME has issued no certificate for \(names.shortList) (run `afloat certificates` to see why)"
      )
    }
  }
}
