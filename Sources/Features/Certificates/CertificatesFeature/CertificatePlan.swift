// The certificates and secrets of one configuration, and the rules by which they refuse a start or a reload.

internal import Certificates
internal import Control
internal import Kernel
internal import Primitives
internal import Settings

struct CertificatePlan: Sendable {
  /// This is no `SettingsError`, after which systemd would not start the agent again. The file's mount may only be late.
  struct TrustFault: Error, CustomStringConvertible {
    var description: String
  }

  /// The time for checks of keys before the balancer starts, and before a reload is answered. The rest is checked afterwards.
  private static let startBudget = TimeSpan.milliseconds(100)
  private static let reloadBudget = TimeSpan.seconds(1)

  var stock: CertificateStock
  var survey: CertificateSurvey
  /// The cluster's keys; none for a lone balancer.
  let secrets: [[UInt8]]
  let listeners: [ListenerConfiguration]
  /// With `api.tls: auto`.
  var automatic: AutomaticCertificate.Terms?
  /// For the answer to a reload.
  private(set) var warnings: [String] = []

  /// Only a file that decides about trust prevents a start. With a broken certificate the node still serves all others.
  init(starting loaded: LoadedConfiguration, file: String, stateDirectory: String) throws(TrustFault) {
    let configuration = loaded.configuration
    secrets = loaded.keys
    listeners = configuration.listeners
    stock = CertificateStock(
      uses: CertificateUse.all(configuration.listenersAndAPI, configuration.pools, stateDirectory: stateDirectory))
    let now: Int64 = Clock.unixNanoseconds / 1_000_000_000
    stock.look(now: now, budget: Self.startBudget)
    stock.restore(from: SavedCertificates(stateDirectory: stateDirectory), now: now, budget: Self.startBudget)
    survey = CertificateSurvey(stock, now: now)
    do { try configuration.refuse(survey.findings.filter { $0.kind == .lacking }, file: file) } catch {
      throw TrustFault(description: error.lines.joined(separator: "; "))
    }
  }

  /// Refuses the faults that the new configuration brings. Faults that `present` has too must not block unrelated changes.
  init(reloading loaded: LoadedConfiguration, file: String, stateDirectory: String, after present: Self, now: Int64)
    throws(SettingsError)
  {
    let configuration = loaded.configuration
    secrets = loaded.keys
    listeners = configuration.listeners
    stock = present.stock
    stock.change(
      to: CertificateUse.all(configuration.listenersAndAPI, configuration.pools, stateDirectory: stateDirectory))
    stock.look(now: now, budget: Self.reloadBudget)
    survey = CertificateSurvey(stock, now: now)
    let known = Set(present.stock.uses.map(\.path))
    let supplied = present.survey.material.listeners.filter { !$0.value.certificates.isEmpty }.keys
    let serving = Set(supplied.filter { !present.survey.bareListeners.contains($0) }.map { "listener \($0)" })
    let errors = survey.findings.filter { finding in
      let isNewlyNamed = !known.contains(finding.path) && configuration.tlsPositions[finding.path] != nil
      return finding.kind == .lacking || finding.isError && isNewlyNamed
    }
    let emptied = survey.findings.filter { $0.kind == .bare && serving.contains($0.subject) }
    try configuration.refuse(errors.isEmpty ? emptied : errors, file: file)
    warnings = (survey.findings + stock.doubts(configuration.listeners, survey)).lines()
  }
}
