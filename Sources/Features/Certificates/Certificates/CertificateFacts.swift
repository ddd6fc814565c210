// The fields of a certificate or a revocation list that can be read without any cryptography.

internal import APIModel
internal import COpenSSL
internal import Control

struct CertificateFacts: Equatable, Sendable {
  /// Host names in lower case, and addresses.
  var names: [String] = []
  var subject = ""
  var issuer: String
  var issuerHash: UInt
  /// In DER. It is empty for a revocation list.
  var issuerName: [UInt8] = []
  var subjectHash: UInt?
  /// `ecdsa`, `rsa`, or OpenSSL's name for another kind.
  var keyKind: String?
  var serial: String?
  var isAuthority = false
  /// True for a real authority. `openssl req -x509` marks server certificates as authorities too, but gives them no key usage.
  var onlyIssues = false
  /// OpenSSL's numbers of the extended key usages; nil if the certificate does not restrict them.
  var usages: [Int32]?
  /// Unix time in seconds.
  var notBefore: Int64
  var notAfter: Int64

  var isSelfSigned: Bool { subjectHash == issuerHash }
  var isRSA: Bool { keyKind?.hasPrefix("rsa") == true }
  /// False for the usual names of authorities, such as "Example Root CA".
  var namesHost: Bool { names.contains { $0 == "localhost" || $0.contains(".") && !$0.contains(" ") } }
  func isValid(at now: Int64) -> Bool { notBefore <= now && now < notAfter }

  func faultOfDates(_ path: String, at now: Int64) -> CertificateFault? {
    if now >= notAfter { return .init("\(path) expired at \(APITime(unixSeconds: notAfter).minute)", "renew it") }
    guard now < notBefore else { return nil }
    return .init(
      "\(path) is not valid before \(APITime(unixSeconds: notBefore).minute)", "is this machine's clock right?")
  }

  func faultOfUsage(_ path: String, asClient: Bool) -> CertificateFault? {
    guard usages?.contains(asClient ? NID_client_auth : NID_server_auth) == false else { return nil }
    let role = asClient ? "client" : "server"
    return .init("\(path) is not a certificate for a \(role)", "use one whose extended key usage has \(role)Auth")
  }

  init?(certificate: OpaquePointer) {
    guard let start = OpenSSLText.unixSeconds(X509_get0_notBefore(certificate)),
      let end = OpenSSLText.unixSeconds(X509_get0_notAfter(certificate))
    else { return nil }
    (notBefore, notAfter) = (start, end)
    let subject = X509_get_subject_name(certificate)
    issuer = OpenSSLText.title(of: X509_get_issuer_name(certificate))
    issuerHash = OpenSSLText.hash(of: X509_get_issuer_name(certificate))
    issuerName = OpenSSLText.der(of: X509_get_issuer_name(certificate))
    self.subject = OpenSSLText.title(of: subject)
    subjectHash = OpenSSLText.hash(of: subject)
    serial = OpenSSLText.written { i2a_ASN1_INTEGER($0, X509_get0_serialNumber(certificate)) }
    keyKind = Self.keyKind(of: certificate)
    names = Self.alternativeNames(of: certificate)
    let namesHosts = !names.isEmpty
    if names.isEmpty, let common = OpenSSLText.part(NID_commonName, of: subject) { names = [common.lowercased()] }
    if let found = X509_get_ext_d2i(certificate, NID_basic_constraints, nil, nil) {
      let constraints = found.assumingMemoryBound(to: BASIC_CONSTRAINTS.self)
      isAuthority = constraints.pointee.ca != 0
      BASIC_CONSTRAINTS_free(constraints)
    }
    if let list = OpaquePointer(X509_get_ext_d2i(certificate, NID_ext_key_usage, nil, nil)) {
      usages = (0..<OPENSSL_sk_num(list)).map { OBJ_obj2nid(OpaquePointer(OPENSSL_sk_value(list, $0))) }
      EXTENDED_KEY_USAGE_free(list)
    }
    onlyIssues = isAuthority && !namesHosts && X509_get_ext_by_NID(certificate, NID_key_usage, -1) >= 0
  }

  init?(revocationList block: PEMBlock) {
    guard let list = block.decoded(by: { d2i_X509_CRL(nil, $0, $1) }) else { return nil }
    defer { X509_CRL_free(list) }
    issuer = OpenSSLText.title(of: X509_CRL_get_issuer(list))
    issuerHash = OpenSSLText.hash(of: X509_CRL_get_issuer(list))
    notBefore = OpenSSLText.unixSeconds(X509_CRL_get0_lastUpdate(list)) ?? 0
    // RFC 5280 writes "no end" as the last second of the year 9999.
    notAfter = OpenSSLText.unixSeconds(X509_CRL_get0_nextUpdate(list)) ?? 253_402_300_799
  }

  private static func keyKind(of certificate: OpaquePointer) -> String {
    var algorithm: OpaquePointer?
    X509_PUBKEY_get0_param(&algorithm, nil, nil, nil, X509_get_X509_PUBKEY(certificate))
    switch OBJ_obj2nid(algorithm) {
    case NID_rsaEncryption: return "rsa"
    case NID_X9_62_id_ecPublicKey: return "ecdsa"
    case let other: return OBJ_nid2sn(other).map { String(cString: $0).lowercased() } ?? "unknown"
    }
  }

  private static func alternativeNames(of certificate: OpaquePointer) -> [String] {
    guard let list = OpaquePointer(X509_get_ext_d2i(certificate, NID_subject_alt_name, nil, nil)) else { return [] }
    defer { GENERAL_NAMES_free(list) }
    return (0..<OPENSSL_sk_num(list)).compactMap { index in
      let name = OPENSSL_sk_value(list, index).assumingMemoryBound(to: GENERAL_NAME.self).pointee
      switch name.type {
      case GEN_DNS: return OpenSSLText.string(name.d.dNSName)?.lowercased()
      case GEN_IPADD: return OpenSSLText.address(name.d.iPAddress)
      default: return nil
      }
    }
  }
}
