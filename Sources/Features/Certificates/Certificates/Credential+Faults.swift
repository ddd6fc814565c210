// Faults between certificates that are each sound: broken chains, and revocation lists that do not fit their authorities.

internal import APIModel
internal import COpenSSL
internal import Control

extension Credential {
  /// The end of the certificate or of its issuer, whichever comes first.
  var end: Int64 { min(facts.notAfter, issuerEnd ?? .max) }

  /// The issuing intermediate, if it expires first. Those above it may be cross-signatures that clients do not need.
  var limitingIssuer: CertificateFacts? {
    parts.first { $0.subjectHash == facts.issuerHash && $0.notAfter == issuerEnd && $0.notAfter < facts.notAfter }
  }

  /// From then on an ACME certificate may take over, since the clocks of some clients are ahead.
  var reliefTime: Int64 { facts.notAfter - min(86_400, (facts.notAfter - facts.notBefore) / 10) }

  /// A file of revocation lists is judged by the current list that ends first, if it has one.
  func leadingFacts(at now: Int64) -> CertificateFacts {
    guard facts.subjectHash == nil else { return facts }
    return parts.first { $0.isValid(at: now) } ?? parts.last ?? facts
  }

  static func ending(of intermediate: String, in path: String, end: Int64, now: Int64) -> CertificateFault {
    let verb = now < end ? "expires" : "expired"
    return .init(
      "the intermediate \"\(intermediate)\" in \(path) \(verb) at \(APITime(unixSeconds: end).minute)",
      "get the current chain from your CA")
  }

  func missingIntermediate(_ path: String) -> CertificateFault {
    .init(
      "\(path) is missing an intermediate: its issuer \"\(facts.issuer)\" is neither in the file nor a trusted root",
      "append the issuer's certificate, as fullchain.pem does")
  }

  func outranked(_ path: String, _ trust: KnownRoots.Trust, only name: String?) -> CertificateFault {
    let flaw =
      switch trust {
      case .selfSigned: "is self-signed"
      case .brokenChain: "lacks a valid certificate of its issuer \"\(facts.issuer)\""
      case .unknownACME, .privateRoot, .publicRoot: "chains to a root CA that this system does not trust"
      }
    let cause = "\(path) \(flaw), so other certificates are served for \(name ?? "its names")"
    if isOrdered { return CertificateFault(cause, Self.remedyForUnknownACME) }
    return CertificateFault(
      cause, "remove this file, or remove the other certificates if you want this one to be served"
    ).unserved
  }

  private static let remedyForUnknownACME =
    "use a production CA in acme.directory; for a private CA, add its root to the system's trust store and reload"

  func expiredBeforeUnknownACME(_ path: String, name: String) -> CertificateFault {
    .init(
      "\(path) has expired, so \(name) gets an ACME certificate that this system does not trust",
      "renew the expired certificate, or " + Self.remedyForUnknownACME)
  }

  func faultOfChain(_ path: String, replacing old: Credential, at now: Int64) -> CertificateFault? {
    if let issuerEnd {
      return now < issuerEnd ? nil : Self.ending(of: facts.issuer, in: path, end: issuerEnd, now: now)
    }
    return old.facts.issuerHash == facts.issuerHash && !old.parts.isEmpty ? missingIntermediate(path) : nil
  }

  /// An authority may drop entries only in a newer list. Without any list of an authority, all its clients are refused.
  func faultOfRevocations(_ path: String, replacing old: Credential) -> CertificateFault? {
    func summary(_ one: Credential) -> PEMSummary { PEMSummary(Array(one.pem.utf8), entry: nil, now: 0) }
    let next: PEMSummary = summary(self)
    let readmits: Bool = summary(old).revocations.contains { issuer, list in
      next.revocations[issuer].map { $0.issued < list.issued && !list.serials.isSubset(of: $0.serials) } ?? false
    }
    guard readmits else { return nil }
    return CertificateFault(
      "\(path) is older than the revocation list in use, and would admit revoked clients again",
      "get a current list from your CA")
  }

  /// Compares these revocation lists with the authorities of `client_ca`.
  func misfits(_ path: String, with authorities: Credential) -> [CertificateFault] {
    guard let file = try? PEMFile(Array((pem + authorities.pem).utf8), path: path) else { return [] }
    let lists: [OpaquePointer] = file.revocationLists.compactMap { block in block.decoded { d2i_X509_CRL(nil, $0, $1) }
    }
    let signers: [OpaquePointer] = file.certificates.compactMap { block in block.decoded { d2i_X509(nil, $0, $1) } }
    defer {
      for list in lists { X509_CRL_free(list) }
      for signer in signers { X509_free(signer) }
      ERR_clear_error()
    }
    let remedy = "clients are refused until you add a revocation list signed by the CA that issued their certificates"
    let byName = Dictionary(grouping: signers) { OpenSSLText.hash(of: X509_get_subject_name($0)) }
    guard parts.contains(where: { byName[$0.issuerHash] != nil }) else {
      return [.init("no revocation list in \(path) was issued by an authority in client_ca", remedy)]
    }
    var faults: [CertificateFault] = []
    for list in lists {
      let name = X509_CRL_get_issuer(list)
      guard let named = byName[OpenSSLText.hash(of: name)],
        !named.contains(where: { X509_CRL_verify(list, X509_get0_pubkey($0)) == 1 })
      else { continue }
      faults.append(
        .init(
          "the revocation list of \"\(OpenSSLText.title(of: name))\" in \(path) "
            + "is not signed by that authority's key in client_ca", remedy)
      )
    }
    for one in authorities.parts where !parts.contains(where: { $0.issuerHash == one.subjectHash }) {
      faults.append(.init("\(path) has no revocation list of the intermediate \"\(one.subject)\" in client_ca", remedy))
    }
    // A list of an unknown issuer may belong to an intermediate that only the clients send.
    guard parts.allSatisfy({ byName[$0.issuerHash] != nil }) else { return faults }
    let issuers = Set((parts + authorities.parts).map(\.issuerHash))
    for root in authorities.roots where !issuers.contains(root.issuerHash) {
      faults.append(.init("\(path) has no revocation list of the CA \"\(root.subject)\" in client_ca", remedy))
    }
    return faults
  }
}
