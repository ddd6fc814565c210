// The stock's checks of chain and key, for a certificate that is not in a file yet.

package struct ServingCheck {
  private let reader = CredentialReader()
  private let roots = KnownRoots(CertificateStock(uses: []))

  package init() {}

  /// Nil if the stock would take the PEM text, apart from its dates. `title` stands for the path in messages.
  package func fault(of text: String, title: String) -> CertificateFault? {
    do throws(CertificateFault) {
      let file = try PEMFile(Array(text.utf8), path: title)
      guard let credential = try reader.served(CertificateSource(path: title, stamp: nil), file: file) else {
        return .init("\(title) holds no certificate for a server")
      }
      return credential.facts.faultOfUsage(title, asClient: false) ?? reader.keyCheck.fault(of: credential, path: title)
    } catch { return error }
  }

  /// Whether the chain in the PEM text leads to a root in the system's trust store.
  package func isTrusted(_ text: String, now: Int64) -> Bool {
    guard let file = try? PEMFile(Array(text.utf8), path: ""),
      let credential = try? reader.served(CertificateSource(path: "", stamp: nil), file: file)
    else { return false }
    return roots.trust(in: credential, at: now) == .publicRoot
  }
}
