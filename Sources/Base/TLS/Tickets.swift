// Session tickets under keys that every node derives alike, so a client resumes on any node. Only TLS 1.3 gets them: its resumed
// handshakes have a key exchange of their own, so a stolen ticket key opens no recording.

internal import COpenSSL

enum Tickets {
  private static let lifetimeSeconds = 12 * 3600
  // The parts of a key.
  private static let nameByteCount = 16
  private static let tagKeyByteCount = 32

  static func install(in context: OpaquePointer) {
    SSL_CTX_set_num_tickets(context, 1)
    SSL_CTX_set_timeout(context, lifetimeSeconds)
    // OpenSSL calls this when it knows the version, also for a client that names no server.
    afloat_tls_on_name(context) { ssl, _, _ in
      if SSL_version(ssl) < TLS1_3_VERSION { Tickets.forbid(ssl) }
      return SSL_TLSEXT_ERR_OK
    }
    SSL_CTX_set_tlsext_ticket_key_evp_cb(context) { ssl, name, vector, cipher, tag, seals in
      guard SSL_version(ssl) == TLS1_3_VERSION, let name else { return 0 }
      let keys = TLSSession(of: ssl).state.pointee.ticketKeys
      guard let key = keys.first(where: { seals == 1 || CRYPTO_memcmp($0, name, Tickets.nameByteCount) == 0 }) else {
        return 0
      }
      if seals == 1 {
        name.update(from: key, count: Tickets.nameByteCount)
        guard RAND_bytes(vector, 16) == 1 else { return -1 }
      }
      let isReady = key.withUnsafeBufferPointer { key in
        let secret = key.baseAddress! + Tickets.nameByteCount
        return afloat_hmac_sha256_init(tag, secret, Tickets.tagKeyByteCount) == 1
          && EVP_CipherInit_ex(cipher, EVP_aes_256_cbc(), nil, secret + Tickets.tagKeyByteCount, vector, seals) == 1
      }
      // 2 has a new ticket issued: browsers use each one once.
      return !isReady ? -1 : seals == 1 ? 1 : 2
    }
  }

  /// The session neither takes nor issues a ticket.
  static func forbid(_ ssl: OpaquePointer?) {
    SSL_set_options(ssl, afloat_tls_no_ticket)
    SSL_set_num_tickets(ssl, 0)
  }
}
