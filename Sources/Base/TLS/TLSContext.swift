// OpenSSL's settings for a listener or for servers: versions and ciphers of Mozilla's intermediate profile, ALPN, and the
// authorities. A listener's context has no certificate; each handshake gets its own.

internal import COpenSSL
internal import Control
internal import Glibc

/// Unchecked: a context is never changed after its `init`, and OpenSSL lets threads share such a one.
final class TLSContext: @unchecked Sendable {
  /// A client's chain of certificates; a longer one fails the handshake. Each KiB costs up to a millisecond of parsing.
  private static let largestChainByteCount = 16 * 1024
  private static let ciphers = ["AES128-GCM-SHA256", "AES256-GCM-SHA384", "CHACHA20-POLY1305"]

  let raw: OpaquePointer

  private init?(isListener: Bool, _ version: TLSVersion) {
    // Workers may still run while the process exits.
    OPENSSL_init_ssl(UInt64(OPENSSL_INIT_NO_ATEXIT), nil)
    guard let raw = SSL_CTX_new(isListener ? TLS_server_method() : TLS_client_method()) else { return nil }
    self.raw = raw
    set(SSL_CTRL_SET_MIN_PROTO_VERSION, version == .v13 ? TLS1_3_VERSION : TLS1_2_VERSION)
    set(SSL_CTRL_MODE, SSL_MODE_RELEASE_BUFFERS | SSL_MODE_NO_AUTO_CHAIN | SSL_MODE_AUTO_RETRY)
    SSL_CTX_set_options(raw, afloat_tls_options)
    SSL_CTX_set_ciphersuites(raw, "TLS_AES_128_GCM_SHA256:TLS_AES_256_GCM_SHA384:TLS_CHACHA20_POLY1305_SHA256")
    // An intermediate, or a server's own certificate, may be named as the authority.
    X509_VERIFY_PARAM_set_flags(SSL_CTX_get0_param(raw), UInt(X509_V_FLAG_PARTIAL_CHAIN))
  }

  deinit { SSL_CTX_free(raw) }

  /// Nil if a file is missing or unusable: then no handshake succeeds.
  convenience init?(_ terms: SecureListener.Terms, files: [String: String]) {
    self.init(isListener: true, terms.minimumVersion)
    SSL_CTX_set_options(raw, afloat_tls_listener_options)
    let names = ["ECDSA", "RSA"].flatMap { key in Self.ciphers.map { "ECDHE-\(key)-\($0)" } }
    guard SSL_CTX_set_cipher_list(raw, names.joined(separator: ":")) == 1, use(terms.ciphers) else { return nil }
    // Without parameters OpenSSL would skip the DHE ciphers of an operator's list.
    if terms.ciphers?.v12 != nil { set(SSL_CTRL_SET_DH_AUTO, 1) }
    // TLS 1.2 accepts a client's certificate only if its curve is among these groups.
    let groups = "X25519:P-256:P-384" + (terms.clients == nil ? "" : ":P-521")
    if !setGroups("X25519MLKEM768:" + groups) { _ = setGroups(groups) }
    set(SSL_CTRL_SET_SESS_CACHE_MODE, SSL_SESS_CACHE_OFF)
    Tickets.install(in: raw)
    if terms.isHTTP { offer(terms.offersHTTP2 ? "\u{2}h2\u{8}http/1.1\u{8}http/1.0" : "\u{8}http/1.1\u{8}http/1.0") }
    guard let clients = terms.clients else { return }
    guard let authorities = trust(files[clients.authorities]) else { return nil }
    // The names help a client to choose. A long list would not fit its message.
    if authorities.certificates.count <= 64 {
      for authority in authorities.certificates { SSL_CTX_add_client_CA(raw, authority.raw) }
    }
    set(SSL_CTRL_SET_MAX_CERT_LIST, Self.largestChainByteCount)
    if let path = clients.revocations, !revoke(files[path], by: authorities) { return nil }
    // Without it OpenSSL answers an offered session with an error instead of a full handshake.
    SSL_CTX_set_session_id_context(raw, [1], 1)
    SSL_CTX_set_verify(raw, SSL_VERIFY_PEER | (clients.isRequired ? SSL_VERIFY_FAIL_IF_NO_PEER_CERT : 0)) {
      isGood, check in
      // The issuer of the client's certificate needs a list. The authorities above it may have one.
      guard isGood == 0, X509_STORE_CTX_get_error(check) == X509_V_ERR_UNABLE_TO_GET_CRL,
        X509_STORE_CTX_get_error_depth(check) > 0
      else { return isGood }
      X509_STORE_CTX_set_error(check, X509_V_OK)
      return 1
    }
  }

  convenience init?(_ terms: ServerTLS, files: [String: String]) {
    self.init(isListener: false, .v12)
    guard use(terms.ciphers) else { return nil }
    set(SSL_CTRL_SET_SESS_CACHE_MODE, SSL_SESS_CACHE_CLIENT | SSL_SESS_CACHE_NO_INTERNAL_STORE)
    SSL_CTX_sess_set_new_cb(raw) { ssl, ticket in
      TLSSession(of: ssl).state.pointee.server?.keep(ticket, of: ssl)
      return 0
    }
    if terms.verifies {
      SSL_CTX_set_verify(raw, SSL_VERIFY_PEER, nil)
      if let path = terms.authorities {
        guard trust(files[path]) != nil else { return nil }
      } else {
        SSL_CTX_set_default_verify_paths(raw)
      }
    }
    if let path = terms.certificate {
      guard let text = files[path], PEMContents(text)?.show(inContext: raw) == true else { return nil }
    }
  }

  private func set(_ command: Int32, _ value: some BinaryInteger) { SSL_CTX_ctrl(raw, command, Int(value), nil) }

  private func use(_ ciphers: TLSCiphers?) -> Bool {
    if let list = ciphers?.v12, SSL_CTX_set_cipher_list(raw, list + TLSCiphers.exclusions) != 1 { return false }
    return ciphers?.v13.map { SSL_CTX_set_ciphersuites(raw, $0) == 1 } ?? true
  }

  /// Browsers end an HTTP/2 connection whose cipher lacks AEAD or forward secrecy (RFC 9113, section 9.2.2).
  private static func allowsHTTP2(_ ssl: OpaquePointer?) -> Bool {
    guard let cipher = SSL_get_pending_cipher(ssl) else { return true }
    return SSL_CIPHER_is_aead(cipher) == 1 && SSL_CIPHER_get_kx_nid(cipher) != NID_kx_rsa
  }

  private func setGroups(_ list: String) -> Bool {
    list.withCString { SSL_CTX_ctrl(raw, SSL_CTRL_SET_GROUPS_LIST, 0, UnsafeMutableRawPointer(mutating: $0)) == 1 }
  }

  private func trust(_ text: String?) -> PEMContents? {
    guard let text, let contents = PEMContents(text), !contents.certificates.isEmpty else { return nil }
    for authority in contents.certificates { X509_STORE_add_cert(SSL_CTX_get_cert_store(raw), authority.raw) }
    return contents
  }

  private func revoke(_ text: String?, by authorities: PEMContents) -> Bool {
    guard let text, let contents = PEMContents(text) else { return false }
    let checks = SSL_CTX_get0_param(raw)
    X509_VERIFY_PARAM_set_flags(checks, UInt(X509_V_FLAG_CRL_CHECK))
    // The list that revokes an intermediate can be verified only in a chain that goes on to its root.
    if authorities.certificates.contains(where: { X509_self_signed($0.raw, 0) == 1 }) {
      X509_VERIFY_PARAM_clear_flags(checks, UInt(X509_V_FLAG_PARTIAL_CHAIN))
      X509_VERIFY_PARAM_set_flags(checks, UInt(X509_V_FLAG_CRL_CHECK_ALL))
    }
    return contents.revocations.allSatisfy { X509_STORE_add_crl(SSL_CTX_get_cert_store(raw), $0.raw) == 1 }
  }

  /// A client that offers other protocols only is refused, as RFC 7301 asks.
  private func offer(_ protocols: StaticString) {
    SSL_CTX_set_alpn_select_cb(
      raw,
      { ssl, chosen, chosenCount, offered, offeredCount, list in
        var ours = list!.assumingMemoryBound(to: UInt8.self)
        // h2 is the only name of two letters.
        if ours[0] == 2 && !TLSContext.allowsHTTP2(ssl) { ours += 3 }
        let count = UInt32(strlen(UnsafeRawPointer(ours).assumingMemoryBound(to: CChar.self)))
        var found: UnsafeMutablePointer<UInt8>?
        let result = SSL_select_next_proto(&found, chosenCount, ours, count, offered, offeredCount)
        guard result == OPENSSL_NPN_NEGOTIATED else { return SSL_TLSEXT_ERR_ALERT_FATAL }
        chosen?.pointee = UnsafePointer(found)
        return SSL_TLSEXT_ERR_OK
      }, UnsafeMutableRawPointer(mutating: protocols.utf8Start))
  }
}
