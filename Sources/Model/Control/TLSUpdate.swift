// Certificates and keys on their way from the agent to its balancer. An update holds changes only, and takes effect as a whole.

package struct ServedCertificate: Codable, Equatable, Sendable {
  /// Unique within a listener. Clients that send no name get the certificate whose identifier sorts first.
  package var identifier: String
  /// In lower case. `*.example.org` covers one label.
  package var names: [String]
  /// Another kind of key is preferred where the client takes both.
  package var isRSA: Bool
  /// Unix time in seconds. Of two certificates for one name and kind, the one that ends later is served.
  package var notAfter: Int64
  /// The leaf, its intermediates in order, and the unencrypted key.
  package var pem: String

  package init(identifier: String, names: [String], isRSA: Bool, notAfter: Int64, pem: String) {
    self.identifier = identifier
    self.names = names
    self.isRSA = isRSA
    self.notAfter = notAfter
    self.pem = pem
  }
}

package struct TLSUpdate: Codable, Equatable, Sendable {
  package struct Listener: Codable, Equatable, Sendable {
    /// A key has 16 bytes of name, 32 for HMAC and 32 for AES.
    package static let ticketKeyByteCount = 80

    /// Each replaces a certificate of the same identifier.
    package var added: [ServedCertificate] = []
    /// Identifiers.
    package var removed: [String] = []
    /// The first key seals tickets and all open them; nil: as before.
    package var ticketKeys: [[UInt8]]?
    /// The ACME account key's thumbprint, which answers challenges; nil: as before.
    package var thumbprint: String?
    /// The listener has had a certificate, and so have these of its ACME names; nil: as before.
    package var securedNames: [String]?

    package init() {}
  }

  /// By the listener's name.
  package var listeners: [String: Listener] = [:]
  package var removedListeners: [String] = []
  /// PEM text by the path that the configuration names: authorities, revocation lists, and certificates for servers with their keys.
  package var files: [String: String] = [:]
  package var removedFiles: [String] = []

  package init() {}
}
