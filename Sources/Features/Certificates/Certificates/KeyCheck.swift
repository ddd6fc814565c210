// The expensive check of a certificate: its key belongs to it, its issuer signed it, and OpenSSL would serve it.

internal import COpenSSL

final class KeyCheck {
  /// Level 2 demands 112 bits of security: RSA keys of 2048 bits, and no SHA-1.
  private static let securityLevel: Int32 = 2
  /// Intermediates beyond this count are decoded each time.
  private static let maximumRemembered = 256

  private final class Decoded {
    let certificate: OpaquePointer

    init?(_ block: PEMBlock) {
      guard let certificate = block.decoded(by: { d2i_X509(nil, $0, $1) }) else { return nil }
      self.certificate = certificate
    }

    deinit { X509_free(certificate) }
  }

  private let context = SSL_CTX_new(TLS_server_method())
  private var intermediates: [[UInt8]: Decoded] = [:]

  init() {
    precondition(context != nil, "OpenSSL has memory for a context")
    SSL_CTX_set_security_level(context, Self.securityLevel)
  }

  deinit { SSL_CTX_free(context) }

  func fault(of credential: Credential, path: String) -> CertificateFault? {
    guard let keyPath = credential.keyPath else { return nil }
    defer { ERR_clear_error() }
    guard let file = try? PEMFile(Array(credential.pem.utf8), path: path),
      let leaf = file.certificates.first.flatMap(Decoded.init), let publicKey = X509_get0_pubkey(leaf.certificate)
    else { return .init("the certificate in \(path) is damaged", "copy it again") }
    let chain = file.certificates.dropFirst().compactMap(intermediate)
    defer { withExtendedLifetime((leaf, chain)) {} }
    // Decoding is faster when OpenSSL is told the kind of key.
    let expected = file.keys.first?.decoded { d2i_PrivateKey(EVP_PKEY_get_base_id(publicKey), nil, $0, $1) }
    guard let key = expected ?? file.keys.first?.decoded(by: { d2i_AutoPrivateKey(nil, $0, $1) }) else {
      return .init("the key in \(keyPath) is damaged", "copy it again")
    }
    defer { EVP_PKEY_free(key) }
    guard X509_check_private_key(leaf.certificate, key) == 1 else {
      return .init(
        "the key in \(keyPath) does not match the certificate\(keyPath == path ? "" : " in \(path)")",
        "use the key that the certificate was requested with")
    }
    guard credential.facts.keyKind != "ecdsa" || Self.hasUsualCurve(key) else {
      return .init("the key of \(path) is on a curve that TLS peers do not accept", "use P-256, P-384 or P-521")
    }
    guard credential.facts.isRSA || Self.halvesAgree(key) else {
      return .init("the key in \(keyPath) is damaged", "copy it again")
    }
    guard
      chain.isEmpty || chain.contains(where: { X509_verify(leaf.certificate, X509_get0_pubkey($0.certificate)) == 1 })
    else {
      return .init(
        "the intermediate in \(path) did not sign the certificate", "use the chain that came with the certificate")
    }
    return refusal(of: leaf, key: key, chain: chain).map {
      .init(
        "\(path) cannot be used for TLS: \($0)",
        "use ECDSA, or RSA with 2048 bits or more, signed with SHA-256 or better")
    }
  }

  private static func hasUsualCurve(_ key: OpaquePointer) -> Bool {
    var name = [CChar](repeating: 0, count: 80)
    guard EVP_PKEY_get_group_name(key, &name, name.count, nil) == 1 else { return false }
    return [NID_X9_62_prime256v1, NID_secp384r1, NID_secp521r1].contains(OBJ_sn2nid(name))
  }

  /// A key file repeats the public half, so damage to the private half passes the comparison. For RSA this would take 100 ms.
  private static func halvesAgree(_ key: OpaquePointer) -> Bool {
    guard let check = EVP_PKEY_CTX_new(key, nil) else { return true }
    defer { EVP_PKEY_CTX_free(check) }
    return EVP_PKEY_pairwise_check(check) != 0
  }

  private func intermediate(_ block: PEMBlock) -> Decoded? {
    if let known = intermediates[block.der] { return known }
    let decoded = Decoded(block)
    if intermediates.count < Self.maximumRemembered { intermediates[block.der] = decoded }
    return decoded
  }

  private func refusal(of leaf: Decoded, key: OpaquePointer, chain: [Decoded]) -> String? {
    let stack = OPENSSL_sk_new_null()
    defer { OPENSSL_sk_free(stack) }
    for one in chain { OPENSSL_sk_push(stack, UnsafeRawPointer(one.certificate)) }
    ERR_clear_error()
    if SSL_CTX_use_cert_and_key(context, leaf.certificate, key, stack, 1) == 1 { return nil }
    return ERR_reason_error_string(ERR_peek_last_error()).map { String(cString: $0) } ?? "OpenSSL refuses it"
  }
}
