// The names and the revocations in a PEM text. It checks no keys or signatures, and is empty for a damaged text.

internal import COpenSSL

package struct PEMSummary {
  package private(set) var validNames: [String] = []
  package private(set) var hasExpired = false
  package private(set) var revocations: [UInt: (issued: Int64, serials: Set<String>)] = [:]

  package init(_ bytes: [UInt8], entry: String?, now: Int64) {
    guard entry.map(CertificateSource.hasKnownEnding) ?? true, let file = try? PEMFile(bytes, path: "") else { return }
    var ends: [Int64] = []
    if let leaf = try? CredentialReader().serverCertificate(in: file, path: ""), !leaf.onlyIssues {
      if leaf.isValid(at: now) { validNames = leaf.names }
      ends.append(leaf.notAfter)
    }
    for block in file.revocationLists {
      guard let list = CertificateFacts(revocationList: block) else { continue }
      ends.append(list.notAfter)
      if list.notBefore >= revocations[list.issuerHash]?.issued ?? .min {
        revocations[list.issuerHash] = (list.notBefore, Self.serials(in: block))
      }
    }
    hasExpired = ends.max() ?? .max <= now
  }

  /// Issuers are compared by name, as in `KnownRoots`.
  package static func arePubliclyTrusted(_ files: [[UInt8]]) -> [Bool] {
    let reader = CredentialReader()
    let roots = SystemRoots(reader)
    return files.map { reader.facts(in: $0).contains { roots.hasIssuer(of: $0) } }
  }

  private static func serials(in block: PEMBlock) -> Set<String> {
    guard let list = block.decoded(by: { d2i_X509_CRL(nil, $0, $1) }) else { return [] }
    defer { X509_CRL_free(list) }
    guard let entries = X509_CRL_get_REVOKED(list) else { return [] }
    var serials: Set<String> = []
    for index in 0..<OPENSSL_sk_num(entries) {
      let serial = X509_REVOKED_get0_serialNumber(OpaquePointer(OPENSSL_sk_value(entries, index)))
      serials.insert(OpenSSLText.written { i2a_ASN1_INTEGER($0, serial) })
    }
    return serials
  }
}
