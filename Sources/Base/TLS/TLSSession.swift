// One TLS connection without its socket: ciphertext in, plaintext out, and the reverse. `open` always decrypts every whole record
// that it is given, so no readable byte ever hides here from the poller. A session is a pointer, and its owner frees it.

internal import COpenSSL
internal import Glibc

package struct TLSSession {
  /// `open` may give this much more than it was given: the part of a record that came before.
  package static let carryByteCount = 17 * 1024
  /// Key updates and tickets in one second; more end the connection.
  private static let largestControlRate = 100

  package enum Status: Sendable {
    case open
    /// By close_notify.
    case ended
    case failed
  }

  struct State {
    let ssl: OpaquePointer
    var wire: TLSWire
    var status = Status.open
    var isEstablished = false
    var controlCount: Int32 = 0
    var controlSecond = 0
    var abuse: StaticString?
    var errorCode: UInt = 0
    // Towards a client.
    var name = ""
    var clientPolicy = 0
    var ticketKeys: [[UInt8]] = []
    /// The certificates for the client's name, the best first, until one is chosen. Each is parsed at its first use.
    var choices: [() -> PEMContents?] = []
    var certificateField: UnsafeMutableBufferPointer<UInt8>?
    var clientSubject: UnsafeMutableBufferPointer<UInt8>?
    var clientCommonName: UnsafeMutableBufferPointer<UInt8>?
    /// Towards a server: the keeper of its tickets.
    var server: SecureServer?
    var speaksFirst = false
  }

  let state: UnsafeMutablePointer<State>
  var ssl: OpaquePointer { state.pointee.ssl }

  init(_ data: UnsafeMutableRawPointer?) { state = data!.assumingMemoryBound(to: State.self) }
  init(of ssl: OpaquePointer?) { self.init(BIO_get_data(SSL_get_rbio(ssl))) }

  init?(_ context: TLSContext, _ wire: TLSWire) {
    guard let ssl = SSL_new(context.raw) else { return nil }
    guard let bio = wire.makeBIO() else {
      SSL_free(ssl)
      return nil
    }
    state = .allocate(capacity: 1)
    state.initialize(to: State(ssl: ssl, wire: wire))
    BIO_set_data(bio, state)
    BIO_set_init(bio, 1)
    SSL_set_bio(ssl, bio, bio)
    SSL_set_msg_callback(ssl) { isWritten, _, kind, bytes, count, ssl, _ in
      if kind == SSL3_RT_HANDSHAKE && isWritten == 0 {
        TLSSession(of: ssl).countControl()
      } else if kind == SSL3_RT_ALERT && count == 2
        && bytes!.load(fromByteOffset: 1, as: UInt8.self) == TLS1_AD_NO_RENEGOTIATION
      {
        TLSSession(of: ssl).state.pointee.abuse = "the peer attempted TLS renegotiation, which Afloat does not allow"
      }
    }
  }

  package func deallocate() {
    if !isEstablished { state.pointee.server?.forgetTicket(of: name) }
    SSL_free(ssl)
    state.pointee.certificateField?.deallocate()
    state.pointee.clientSubject?.deallocate()
    state.pointee.clientCommonName?.deallocate()
    state.deinitialize(count: 1)
    state.deallocate()
  }

  /// A thread that takes over a session sets its own.
  package var wire: TLSWire {
    get { state.pointee.wire }
    nonmutating set { state.pointee.wire = newValue }
  }

  package var status: Status { state.pointee.status }
  package var isEstablished: Bool { state.pointee.isEstablished }
  package var isResumed: Bool { SSL_session_reused(ssl) == 1 }
  package var verifiesPeer: Bool { SSL_get_verify_mode(ssl) != SSL_VERIFY_NONE }
  package var holdsPartOfRecord: Bool { SSL_has_pending(ssl) == 1 }
  /// The name in the ClientHello.
  package var name: String { state.pointee.name }
  /// One of `TLSVault.clientPolicies` at the time of the handshake.
  package var clientPolicy: Int { state.pointee.clientPolicy }

  /// ALPN has chosen h2, the only name of two letters that we offer.
  package var speaksHTTP2: Bool {
    var (name, count): (UnsafePointer<UInt8>?, UInt32) = (nil, 0)
    SSL_get0_alpn_selected(ssl, &name, &count)
    return count == 2
  }

  /// Towards a server: the owner writes as soon as the handshake is complete.
  package var speaksFirst: Bool {
    get { state.pointee.speaksFirst }
    nonmutating set { state.pointee.speaksFirst = newValue }
  }

  /// Whether the last flight of the handshake may wait for our first content. A client that has sent content no longer waits
  /// for that flight, and HTTP/2 begins with our settings.
  package func sendsContentNext(hasReceivedContent: Bool) -> Bool {
    isEstablished && (SSL_is_server(ssl) == 1 ? hasReceivedContent || speaksHTTP2 : speaksFirst)
  }

  /// Whether our certificate on this connection is valid for the host.
  package func covers(_ host: String) -> Bool {
    guard let certificate = SSL_get_certificate(ssl), !host.hasPrefix(".") else { return false }
    return Self.spellings(of: host).contains {
      X509_check_host(certificate, $0, 0, UInt32(X509_CHECK_FLAG_NO_PARTIAL_WILDCARDS), nil) == 1
    }
  }

  /// Unlike browsers, OpenSSL lets no wildcard cover a host with `_`, so it is also asked for the wildcard itself.
  static func spellings(of host: String) -> [String] {
    let domain = String(host.drop { $0 != "." })
    let needsWildcard = host.utf8.contains(UInt8(ascii: "_")) && domain.utf8.dropFirst().contains(UInt8(ascii: "."))
    return needsWildcard ? [host, "*" + domain] : [host]
  }

  // MARK: Bytes

  /// Takes ciphertext, also that of the handshake, and returns the count of plaintext bytes. `destination` has room for
  /// `carryByteCount` more than came. Afterwards the wire may hold output, and `status` may have changed.
  package func open(_ ciphertext: UnsafeBufferPointer<UInt8>, into destination: UnsafeMutablePointer<UInt8>) -> Int {
    let wire = wire.state
    wire.pointee.input = ciphertext
    defer { wire.pointee.input = UnsafeBufferPointer(start: nil, count: 0) }
    if !isEstablished && !shakeHands() { return 0 }
    let room = ciphertext.count + Self.carryByteCount
    var total = 0
    // Without read-ahead OpenSSL takes one record at a time, and the room suffices for each.
    while !wire.pointee.input.isEmpty && status == .open {
      var count = 0
      Self.clearErrors()
      guard SSL_read_ex(ssl, destination + total, room - total, &count) == 1 else {
        noteStop(0)
        break
      }
      total += count
    }
    return total
  }

  /// Goes on with the handshake as far as the input allows. True once it is complete.
  func shakeHands() -> Bool {
    Self.clearErrors()
    let result = SSL_do_handshake(ssl)
    guard result == 1 else {
      noteStop(result)
      return false
    }
    state.pointee.isEstablished = true
    state.pointee.ticketKeys = []
    state.pointee.choices = []
    return true
  }

  /// Encrypts to the wire. False if the session is broken.
  package func seal(_ bytes: UnsafePointer<UInt8>, _ count: Int) -> Bool {
    var written = 0
    if status != .failed && isEstablished && SSL_write_ex(ssl, bytes, count, &written) == 1 { return true }
    state.pointee.status = .failed
    _ = wire.takeOutput()
    return false
  }

  /// Writes close_notify to the wire, once. The other direction stays open.
  package func end() {
    if isEstablished && status != .failed && SSL_get_shutdown(ssl) & SSL_SENT_SHUTDOWN == 0 { SSL_shutdown(ssl) }
  }

  /// The queue belongs to the thread, and one connection's error would end another.
  private static func clearErrors() { if ERR_peek_error() != 0 { ERR_clear_error() } }

  private func noteStop(_ result: Int32) {
    switch SSL_get_error(ssl, result) {
    case SSL_ERROR_WANT_READ where state.pointee.abuse == nil && wire.state.pointee.input.isEmpty: break
    case SSL_ERROR_ZERO_RETURN where isEstablished: state.pointee.status = .ended
    default:
      state.pointee.status = .failed
      state.pointee.errorCode = ERR_peek_error()
    }
  }

  private func countControl() {
    let second = time(nil)
    if second != state.pointee.controlSecond { (state.pointee.controlSecond, state.pointee.controlCount) = (second, 0) }
    state.pointee.controlCount += 1
    if state.pointee.controlCount > Self.largestControlRate {
      state.pointee.abuse = "the peer sent too many handshake messages per second"
    }
  }

  // MARK: The peer

  package enum Refusal: Sendable { case missing, outOfDate, revoked, noRevocationList, untrusted }

  /// Nil unless the handshake failed over the peer's certificate.
  package var refusal: Refusal? {
    if ERR_GET_REASON(state.pointee.errorCode) == SSL_R_PEER_DID_NOT_RETURN_A_CERTIFICATE { return .missing }
    if !verifiesPeer { return nil }
    return switch Int32(SSL_get_verify_result(ssl)) {
    case X509_V_OK: nil
    case X509_V_ERR_CERT_HAS_EXPIRED, X509_V_ERR_CERT_NOT_YET_VALID: .outOfDate
    case X509_V_ERR_CERT_REVOKED: .revoked
    case X509_V_ERR_UNABLE_TO_GET_CRL, X509_V_ERR_CRL_SIGNATURE_FAILURE, X509_V_ERR_CRL_HAS_EXPIRED,
      X509_V_ERR_CRL_NOT_YET_VALID:
      .noRevocationList
    default: .untrusted
    }
  }

  /// The cause of a failure with a server, for people.
  package var failure: String {
    if let abuse = state.pointee.abuse { return "\(abuse)" }
    if refusal != nil {
      let result = SSL_get_verify_result(ssl)
      let remedy =
        switch Int32(result) {
        case X509_V_ERR_HOSTNAME_MISMATCH, X509_V_ERR_IP_ADDRESS_MISMATCH:
          " (it is not valid for \(name): set tls.name to a name that the certificate covers)"
        case X509_V_ERR_DEPTH_ZERO_SELF_SIGNED_CERT...X509_V_ERR_UNABLE_TO_VERIFY_LEAF_SIGNATURE:
          " (tls.ca must contain the issuing CA, and the server must send its intermediate certificates)"
        default: ""
        }
      return
        "the server's certificate failed verification: \(String(cString: X509_verify_cert_error_string(result)))\(remedy)"
    }
    if ERR_GET_REASON(state.pointee.errorCode) == SSL_R_WRONG_VERSION_NUMBER {
      return "the server does not speak TLS on this port"
    }
    return ERR_reason_error_string(state.pointee.errorCode).map { String(cString: $0) } ?? "the handshake was cut off"
  }

  /// The whole line of `Client-Cert` (RFC 9440); empty if the client has shown no certificate.
  package var certificateField: UnsafeBufferPointer<UInt8> {
    if let field = state.pointee.certificateField { return UnsafeBufferPointer(field) }
    guard let certificate = SSL_get0_peer_certificate(ssl) else { return UnsafeBufferPointer(start: nil, count: 0) }
    var der: UnsafeMutablePointer<UInt8>?
    let count = max(0, i2d_X509(certificate, &der))
    defer { CRYPTO_free(der, nil, 0) }
    var encoded = [UInt8](repeating: 0, count: Int(count) / 3 * 4 + 5)
    let length = EVP_EncodeBlock(&encoded, der, count)
    let line = Array("Client-Cert: :".utf8) + encoded.prefix(Int(length)) + Array(":\r\n".utf8)
    let field = UnsafeMutableBufferPointer<UInt8>.allocate(capacity: line.count)
    _ = field.initialize(from: line)
    state.pointee.certificateField = field
    return UnsafeBufferPointer(field)
  }
}
