// The system's trust store, as OpenSSL's own clients find it: a file, a directory of hashed links, or both.

internal import COpenSSL

/// OpenSSL reads the file at once, and searches the directory for each name.
final class SystemRoots {
  private let store: OpaquePointer? = X509_STORE_new()
  private let search: OpaquePointer? = X509_STORE_CTX_new()
  /// The file is parsed in this reader's library context, so the reader must outlive the store.
  private let reader: CredentialReader
  /// By the hash of the issuer's name.
  private var results: [UInt: Bool] = [:]

  init(_ reader: CredentialReader) {
    self.reader = reader
    X509_STORE_set_default_paths_ex(store, reader.library, nil)
    X509_STORE_CTX_init(search, store, nil, nil)
    ERR_clear_error()
  }

  deinit {
    X509_STORE_CTX_free(search)
    X509_STORE_free(store)
  }

  /// Whether the store has a self-signed certificate with the issuer's name.
  func hasIssuer(of facts: CertificateFacts) -> Bool {
    if let known = results[facts.issuerHash] { return known }
    let found = hasRoot(named: facts.issuerName)
    results[facts.issuerHash] = found
    return found
  }

  private func hasRoot(named der: [UInt8]) -> Bool {
    let name: OpaquePointer? = der.withUnsafeBufferPointer {
      var cursor = $0.baseAddress
      return d2i_X509_NAME(nil, &cursor, $0.count)
    }
    defer {
      X509_NAME_free(name)
      ERR_clear_error()
    }
    guard let name, let found = X509_STORE_CTX_get_obj_by_subject(search, X509_LU_X509, name) else { return false }
    defer { X509_OBJECT_free(found) }
    return X509_NAME_cmp(X509_get_issuer_name(X509_OBJECT_get0_X509(found)), name) == 0
  }
}
