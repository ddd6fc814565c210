// Findings about files as errors of the configuration, at the line that names the path.

package import Settings

extension Configuration {
  package func refuse(_ findings: [CertificateFinding], file: String) throws(SettingsError) {
    let problems = findings.map {
      Problem(
        tlsPositions[$0.path]?[$0.purpose] ?? Position(line: 1, column: 1), "\($0.subject): \($0.fault.cause)",
        $0.fault.remedy)
    }
    if !problems.isEmpty { throw SettingsError(file: file, problems: problems) }
  }

  /// By configured path: why files there are not served.
  package var unservedCertificates: [String: [String]] {
    let findings = CertificateStock.findings(listenersAndAPI, pools).filter(\.fault.isUnserved)
    return Dictionary(grouping: findings, by: \.path).mapValues { $0.map(\.fault.description) }
  }

  /// Checks every file of TLS and returns the warnings. `mayLackFiles`: this machine need not be one of the nodes.
  package func checkCertificates(file: String, mayLackFiles: Bool) throws(SettingsError) -> [String] {
    let findings = CertificateStock.findings(listenersAndAPI, pools)
    try refuse(findings.filter { $0.isError && !(mayLackFiles && $0.fault.isAbsent) }, file: file)
    return findings.lines(limit: SettingsError.maximumCount)
  }
}
