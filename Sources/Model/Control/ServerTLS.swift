// TLS towards a server. The processes hold several copies of each server, and most servers have no TLS.
// So the fields lie on the heap, and an absent value takes one word.

package struct ServerTLS: Hashable, Sendable {
  /// The way to another site for several DNS names. That site should have the same certificates as the listener here.
  /// So the name is the client's, or else the first of the aliases for which the listener has a certificate.
  package struct SharedWay: Codable, Hashable, Sendable {
    package var listener: String
    package var aliases: [String]

    package init(listener: String, aliases: [String]) { (self.listener, self.aliases) = (listener, aliases) }
  }

  private struct Fields: Codable, Hashable, Sendable {
    var verifies: Bool = true
    var name: String?
    var authorities: String?
    var certificate: String?
    var followsHost: Bool = false
    var sharedWay: SharedWay?
    var ciphers: TLSCiphers?
  }

  private indirect enum Box: Hashable, Sendable { case of(Fields) }

  private var box: Box = .of(Fields())

  private var fields: Fields {
    get {
      switch box {
      case .of(let fields): fields
      }
    }
    set { box = .of(newValue) }
  }

  package init() {}

  package var verifies: Bool {
    get { fields.verifies }
    set { fields.verifies = newValue }
  }

  /// The name for SNI and verification; nil: the server's `host`, its host name, or else its address.
  package var name: String? {
    get { fields.name }
    set { fields.name = newValue }
  }

  /// The file of `ca`; nil: the system's authorities.
  package var authorities: String? {
    get { fields.authorities }
    set { fields.authorities = newValue }
  }

  /// The file with the certificate that the balancer shows to the server.
  package var certificate: String? {
    get { fields.certificate }
    set { fields.certificate = newValue }
  }

  /// The request's host takes the place of `name`, which remains for checks and for requests without a host name.
  package var followsHost: Bool {
    get { fields.followsHost }
    set { fields.followsHost = newValue }
  }

  package var sharedWay: SharedWay? {
    get { fields.sharedWay }
    set { fields.sharedWay = newValue }
  }

  package var ciphers: TLSCiphers? {
    get { fields.ciphers }
    set { fields.ciphers = newValue }
  }
}

/// Messages have only the fields.
extension ServerTLS: Codable {
  package init(from decoder: any Decoder) throws { box = .of(try Fields(from: decoder)) }

  package func encode(to encoder: any Encoder) throws { try fields.encode(to: encoder) }
}
