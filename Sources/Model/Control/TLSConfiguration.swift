// TLS of listeners and servers as the configuration states it. Only the agent opens the paths: the balancer
// gets their contents in a `TLSUpdate`.

package import Primitives

package enum TLSVersion: String, Codable, Sendable {
  case v12 = "1.2"
  case v13 = "1.3"
}

package struct ACMEConfiguration: Codable, Hashable, Sendable {
  package var contact: String
  /// In lower case. Each name gets a certificate of its own.
  package var names: [String]
  package var directory = "https://acme-v02.api.letsencrypt.org/directory"
  /// The file with the authorities that sign the directory's own certificate; nil: the system's.
  package var authorities: String?

  package init(contact: String, names: [String]) {
    self.contact = contact
    self.names = names
  }
}

package struct ListenerTLS: Codable, Hashable, Sendable {
  package enum Source: Codable, Hashable, Sendable {
    /// Folders and files.
    case paths([String])
    case acme(ACMEConfiguration)
  }

  /// The terms for certificates of clients.
  package struct Clients: Codable, Hashable, Sendable {
    /// The file of `client_ca`.
    package var authorities: String
    /// The file of `client_crl`.
    package var revocations: String?
    package var isRequired = true

    package init(authorities: String) { self.authorities = authorities }
  }

  package var certificates: Source
  /// These ports of `bind` speak TLS. Redirects lead to the first.
  package var ports: [UInt16] = [443]
  /// The other ports of an HTTP listener redirect to https.
  package var redirects = true
  package var hsts: TimeSpan?
  package var minimumVersion = TLSVersion.v12
  package var clients: Clients?

  package init(certificates: Source) { self.certificates = certificates }

  package var acme: ACMEConfiguration? { if case .acme(let acme) = certificates { acme } else { nil } }
}

package struct ServerTLS: Codable, Hashable, Sendable {
  package var verifies = true
  /// The name for SNI and verification; nil: the server's `host`, its host name, or else its address.
  package var name: String?
  /// The file of `ca`; nil: the system's authorities.
  package var authorities: String?
  /// The file with the certificate that the balancer shows to the server.
  package var certificate: String?

  package init() {}
}
