// Certificates, revocation lists and a key, parsed by OpenSSL from PEM text that the agent has sent.

internal import COpenSSL

/// Unchecked: the object is only read, and OpenSSL counts its references atomically.
final class Parsed: @unchecked Sendable {
  let raw: OpaquePointer
  private let free: (OpaquePointer?) -> Void

  init?(_ raw: OpaquePointer?, free: @escaping (OpaquePointer?) -> Void) {
    guard let raw else { return nil }
    self.raw = raw
    self.free = free
  }

  deinit { free(raw) }

  static func certificate(_ der: [UInt8]) -> Parsed? { read(der, d2i_X509, free: X509_free) }

  fileprivate static func read(
    _ der: [UInt8],
    _ parse: (UnsafeMutablePointer<OpaquePointer?>?, UnsafeMutablePointer<UnsafePointer<UInt8>?>?, Int) ->
      OpaquePointer?,
    free: @escaping (OpaquePointer?) -> Void
  ) -> Parsed? {
    der.withUnsafeBufferPointer { bytes in
      var start = bytes.baseAddress
      return Parsed(parse(nil, &start, bytes.count), free: free)
    }
  }
}

struct PEMContents: Sendable {
  private(set) var certificates: [Parsed] = []
  private(set) var revocations: [Parsed] = []
  private var key: Parsed?

  /// Nil if a block is broken. `intermediate` parses every certificate but the first, so that chains can share them.
  init?(_ text: String, intermediate: ([UInt8]) -> Parsed? = Parsed.certificate) {
    guard let blocks = Self.blocks(text) else { return nil }
    for (label, der) in blocks {
      if label.hasSuffix("CERTIFICATE") {
        guard let certificate = certificates.isEmpty ? .certificate(der) : intermediate(der) else { return nil }
        certificates.append(certificate)
      } else if label == "X509 CRL" {
        guard let list = Parsed.read(der, d2i_X509_CRL, free: X509_CRL_free) else { return nil }
        revocations.append(list)
      } else if label.hasSuffix("PRIVATE KEY") {
        key = Parsed.read(der, d2i_AutoPrivateKey, free: EVP_PKEY_free)
      }
    }
  }

  /// Has a session present the chain and sign with the key. False if they do not belong together.
  func show(in ssl: OpaquePointer) -> Bool { withChain { SSL_use_cert_and_key(ssl, $0, $1, $2, 1) } }
  func show(inContext context: OpaquePointer) -> Bool { withChain { SSL_CTX_use_cert_and_key(context, $0, $1, $2, 1) } }

  /// Whether the client's signature algorithms, curves and ciphers allow this key. The ClientHello must have been processed.
  func suitsClient(of ssl: OpaquePointer) -> Bool {
    withChain { leaf, key, chain in
      let flags = SSL_check_chain(ssl, leaf, key, chain)
      // In TLS 1.3 this flag is about the key. In TLS 1.2 it is about the issuer's signature, which clients hardly insist on.
      if SSL_version(ssl) >= TLS1_3_VERSION { return flags & CERT_PKEY_EE_SIGNATURE != 0 ? 1 : 0 }
      let isRSA = [EVP_PKEY_RSA, EVP_PKEY_RSA_PSS].contains(EVP_PKEY_get_base_id(key))
      let maySign = flags & CERT_PKEY_SIGN != 0 && flags & CERT_PKEY_EE_PARAM != 0
      return maySign && Self.sharesCipher(ssl, authentication: isRSA ? NID_auth_rsa : NID_auth_ecdsa) ? 1 : 0
    }
  }

  private static func sharesCipher(_ ssl: OpaquePointer, authentication: Int32) -> Bool {
    func numbers(_ list: OpaquePointer?) -> [UInt32] {
      let ciphers = (0..<max(0, OPENSSL_sk_num(list))).map { OpaquePointer(OPENSSL_sk_value(list, $0)) }
      return ciphers.filter { SSL_CIPHER_get_auth_nid($0) == authentication }.map { SSL_CIPHER_get_id($0) }
    }
    return numbers(SSL_get_client_ciphers(ssl)).contains(where: numbers(SSL_get_ciphers(ssl)).contains)
  }

  private func withChain(_ use: (_ leaf: OpaquePointer, _ key: OpaquePointer, _ chain: OpaquePointer) -> Int32) -> Bool
  {
    guard let leaf = certificates.first, let key, let chain = OPENSSL_sk_new_null() else { return false }
    defer { OPENSSL_sk_free(chain) }
    for certificate in certificates.dropFirst() { OPENSSL_sk_push(chain, UnsafeRawPointer(certificate.raw)) }
    return withExtendedLifetime(self) { use(leaf.raw, key.raw, chain) == 1 }
  }

  private static func blocks(_ text: String) -> [(label: String, der: [UInt8])]? {
    text.withCString { characters in
      guard let source = BIO_new_mem_buf(characters, -1) else { return nil }
      defer { BIO_free(source) }
      var blocks: [(String, [UInt8])] = []
      var label: UnsafeMutablePointer<CChar>?
      var header: UnsafeMutablePointer<CChar>?
      var der: UnsafeMutablePointer<UInt8>?
      var count = 0
      while PEM_read_bio(source, &label, &header, &der, &count) == 1 {
        blocks.append((String(cString: label!), Array(UnsafeBufferPointer(start: der, count: count))))
        CRYPTO_free(label, nil, 0)
        CRYPTO_free(header, nil, 0)
        CRYPTO_free(der, nil, 0)
      }
      return ERR_GET_REASON(ERR_peek_last_error()) == PEM_R_NO_START_LINE ? blocks : nil
    }
  }
}
