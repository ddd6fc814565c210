// The names in a client's certificate, for routes and placeholders. Each is made at its first use, and lives as long as the session.

internal import COpenSSL

extension TLSSession {
  /// The subject by RFC 2253, in printable ASCII; empty without a verified certificate.
  package var clientSubject: UnsafeBufferPointer<UInt8> {
    if let known = state.pointee.clientSubject { return UnsafeBufferPointer(known) }
    guard let subject = verifiedSubject, let bio = BIO_new(BIO_s_mem()) else { return .init(start: nil, count: 0) }
    defer { BIO_free(bio) }
    let count = X509_NAME_print_ex(bio, subject, 0, afloat_name_rfc2253) < 0 ? 0 : BIO_ctrl_pending(bio)
    let text = UnsafeMutableBufferPointer<UInt8>.allocate(capacity: count)
    BIO_read(bio, text.baseAddress, Int32(count))
    state.pointee.clientSubject = text
    return UnsafeBufferPointer(text)
  }

  /// The subject's last, most specific common name in UTF-8; empty without a verified certificate. It may hold control characters.
  package var clientCommonName: UnsafeBufferPointer<UInt8> {
    if let known = state.pointee.clientCommonName { return UnsafeBufferPointer(known) }
    guard let subject = verifiedSubject else { return .init(start: nil, count: 0) }
    var last: Int32 = -1
    while case let next = X509_NAME_get_index_by_NID(subject, NID_commonName, last), next >= 0 { last = next }
    var bytes: UnsafeMutablePointer<UInt8>?
    defer { CRYPTO_free(bytes, nil, 0) }
    let count = last < 0 ? 0 : ASN1_STRING_to_UTF8(&bytes, X509_NAME_ENTRY_get_data(X509_NAME_get_entry(subject, last)))
    let text = UnsafeMutableBufferPointer<UInt8>.allocate(capacity: Int(max(0, count)))
    _ = text.initialize(from: UnsafeBufferPointer(start: bytes, count: text.count))
    state.pointee.clientCommonName = text
    return UnsafeBufferPointer(text)
  }

  private var verifiedSubject: OpaquePointer? {
    guard isEstablished, SSL_is_server(ssl) == 1, let certificate = SSL_get0_peer_certificate(ssl),
      SSL_get_verify_result(ssl) == X509_V_OK
    else { return nil }
    return X509_get_subject_name(certificate)
  }
}
