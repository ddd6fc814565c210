// A listener and a server as TLS sees them. The configuration's snapshot keeps these objects, and all workers share them.

internal import COpenSSL
package import Control
internal import Primitives
internal import Synchronization

package final class SecureListener: Sendable {
  /// Listeners with equal terms share a context.
  struct Terms: Hashable {
    let isHTTP: Bool
    let offersHTTP2: Bool
    let minimumVersion: TLSVersion
    let ciphers: TLSCiphers?
    var clients: ListenerTLS.Clients?
  }

  let name: String
  let terms: Terms
  let orderedNames: Set<String>
  let ordersWildcards: Bool
  package let clientNames: ClientNames?
  /// Changes with `clientNames`; 0 without them.
  let namesPolicy: Int

  package init?(_ listener: ListenerConfiguration) {
    guard let tls = listener.tls else { return nil }
    name = listener.name
    var clients = tls.clients
    clients?.names = nil
    clientNames = tls.clients?.names.map { ClientNames($0) }
    namesPolicy = clientNames?.hashValue ?? 0
    terms = Terms(
      isHTTP: listener.mode == .http, offersHTTP2: listener.http2 != .no, minimumVersion: tls.minimumVersion,
      ciphers: tls.ciphers, clients: clients)
    orderedNames = Set(tls.acme?.names ?? [])
    ordersWildcards = orderedNames.contains { $0.hasPrefix("*.") }
  }

  /// The terms for a client that asks for this name.
  func terms(for name: String) -> Terms {
    var terms = terms
    if clientNames?.contains(name) == false { terms.clients = nil }
    return terms
  }
}

package final class SecureServer: Sendable {
  /// Beyond it any one ticket gives way.
  private static let largestTicketCount = 256

  /// Without the name: servers with equal terms share a context.
  let terms: ServerTLS
  package let name: String
  /// The request's host takes the place of `name`.
  package let followsHost: Bool
  package let sharedWay: ServerTLS.SharedWay?
  private let speaksHTTP2: Bool
  /// The server's latest ticket for each name, with the context that verified them.
  private let latest = Mutex<(context: TLSContext?, tickets: [String: Parsed])>((nil, [:]))

  /// `tls` comes from `PoolConfiguration.named`.
  package init(_ tls: ServerTLS, speaksHTTP2: Bool = false) {
    self.speaksHTTP2 = speaksHTTP2
    var terms = tls
    (terms.name, terms.followsHost, terms.sharedWay) = (nil, false, nil)
    sharedWay = tls.sharedWay
    followsHost = tls.followsHost || tls.sharedWay != nil
    self.terms = terms
    name = tls.name ?? ""
  }

  /// The name for a request with this value of Host. SNI cannot carry an address, so the usual name stands in for one.
  package func name(forHost host: UnsafeBufferPointer<UInt8>) -> String {
    Self.name(inHost: host) ?? name
  }

  static func name(inHost host: some Collection<UInt8>) -> String? {
    let text = String(decoding: host.prefix { $0 != UInt8(ascii: ":") }, as: UTF8.self)
    return HostName.isValid(text) ? text.dropLast(text.hasSuffix(".") ? 1 : 0).lowercased() : nil
  }

  /// Has the session ask for the name, and expect it in the certificate.
  func address(_ session: TLSSession, as name: String) -> Bool {
    session.state.pointee.name = name
    if speaksHTTP2 && SSL_set_alpn_protos(session.ssl, "\u{2}h2", 3) != 0 { return false }
    let checks = SSL_get0_param(session.ssl)
    if IPAddress(name) != nil { return X509_VERIFY_PARAM_set1_ip_asc(checks, name) == 1 }
    X509_VERIFY_PARAM_set_hostflags(checks, UInt32(X509_CHECK_FLAG_NO_PARTIAL_WILDCARDS))
    return !name.isEmpty
      && TLSSession.spellings(of: name).allSatisfy { X509_VERIFY_PARAM_add1_host(checks, $0, 0) == 1 }
      && name.withCString {
        SSL_ctrl(session.ssl, SSL_CTRL_SET_TLSEXT_HOSTNAME, 0, UnsafeMutableRawPointer(mutating: $0)) == 1
      }
  }

  // OpenSSL changes a ticket that is in use, so each side of the lock has a copy of its own.

  func resume(_ session: TLSSession, _ context: TLSContext) {
    session.state.pointee.server = self
    latest.withLock { latest in
      if latest.context !== context { latest = (context, [:]) }
      guard let copy = latest.tickets[session.name].flatMap({ SSL_SESSION_dup($0.raw) }) else { return }
      SSL_set_session(session.ssl, copy)
      SSL_SESSION_free(copy)
    }
  }

  func keep(_ ticket: OpaquePointer?, of ssl: OpaquePointer?) {
    let copy = Parsed(SSL_SESSION_dup(ticket), free: SSL_SESSION_free)
    let name = TLSSession(of: ssl).name
    latest.withLock { latest in
      guard latest.context?.raw == SSL_get_SSL_CTX(ssl) else { return }
      if latest.tickets[name] == nil, latest.tickets.count >= Self.largestTicketCount {
        _ = latest.tickets.popFirst()
      }
      latest.tickets[name] = copy
    }
  }

  /// Some servers fail a handshake with a ticket that they do not like.
  func forgetTicket(of name: String) { latest.withLock { $0.tickets[name] = nil } }
}

extension PoolConfiguration {
  /// The TLS of a server's connections, with its name filled in.
  package func tls(of server: ServerConfiguration) -> ServerTLS? { server.tls.map { named($0, for: server) } }

  /// The same for the server's checks.
  package func tlsOfCheck(_ server: ServerConfiguration) -> ServerTLS? {
    let isOwnPort = (check.port ?? server.endpoint.port) == server.endpoint.port
    guard check.usesTLS ?? (server.tls != nil && isOwnPort) else { return nil }
    var tls = named(checked(server.tls), for: server)
    if tls.followsHost, case .http(_, _, let host?, _) = check.kind {
      tls.name = SecureServer.name(inHost: host.utf8) ?? tls.name
    }
    return tls
  }

  /// A server's TLS with the check's own `verify`.
  func checked(_ tls: ServerTLS?) -> ServerTLS {
    var tls = tls ?? ServerTLS()
    if !check.verifies { (tls.verifies, tls.authorities) = (false, nil) }
    return tls
  }

  private func named(_ tls: ServerTLS, for server: ServerConfiguration) -> ServerTLS {
    let host = server.host.map {
      String($0.hasPrefix("[") ? $0.dropFirst().prefix { $0 != "]" } : $0.prefix { $0 != ":" })
    }
    let name = tls.name ?? host ?? server.hostName ?? discovery?.name ?? "\(server.endpoint.address)"
    var tls = tls
    tls.name = name.hasSuffix(".") ? String(name.dropLast()) : name
    return tls
  }
}
