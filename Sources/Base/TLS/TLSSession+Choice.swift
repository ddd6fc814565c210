// The choice among several certificates for one name. OpenSSL holds one certificate for each kind of key and prefers by kind alone,
// so the session gets only the best one that its client can use.

internal import COpenSSL

extension TLSSession {
  /// The session has the first of `choices` already, and keeps it if the client can use none.
  func chooseLater(among choices: [() -> PEMContents?]) {
    state.pointee.choices = choices
    SSL_set_cert_cb(ssl, { _, data in TLSSession(data).choose() ? 1 : 0 }, state)
  }

  /// False fails the handshake.
  private func choose() -> Bool {
    // Parsing leaves errors in the thread's queue, and the running handshake would take them for its own.
    defer { ERR_clear_error() }
    for (rank, choice) in exchange(&state.pointee.choices, with: []).enumerated() {
      guard let contents = choice(), contents.suitsClient(of: ssl) else { continue }
      if rank == 0 { return true }
      SSL_certs_clear(ssl)
      if contents.show(in: ssl) { return true }
    }
    return SSL_get_certificate(ssl) != nil
  }
}
