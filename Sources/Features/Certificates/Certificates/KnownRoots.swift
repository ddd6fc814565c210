// The roots that this node knows, and from them the guess how many clients would trust a certificate. Issuers are compared by name.

/// Reads its files at the first question that needs them.
final class KnownRoots {
  /// The least trusted comes first. An unknown ACME CA may be a staging CA, which no client trusts.
  enum Trust: Comparable { case selfSigned, brokenChain, unknownACME, privateRoot, publicRoot }

  private let stock: CertificateStock
  private lazy var reader = CredentialReader()
  private lazy var system = SystemRoots(reader)
  /// The roots of the configuration, and those that lie beside the certificates.
  private lazy var own = Set(
    stock.shelves.values.flatMap { $0.entries.filter { $1.good?.keyPath == nil && $1.source.exclusion == nil }.keys }
      .flatMap(reader.roots))

  init(_ stock: CertificateStock) { self.stock = stock }

  func lacksIssuer(_ credential: Credential) -> Bool {
    credential.issuerEnd == nil && !system.hasIssuer(of: credential.facts) && !own.contains(credential.facts.issuerHash)
  }

  func trust(in credential: Credential, at now: Int64) -> Trust {
    if credential.facts.isSelfSigned { return .selfSigned }
    if lacksIssuer(credential) || credential.issuerEnd ?? .max <= now { return .brokenChain }
    let isPublic = ([credential.facts] + credential.parts).contains { system.hasIssuer(of: $0) }
    return isPublic ? .publicRoot : credential.isOrdered ? .unknownACME : .privateRoot
  }
}
