// Certificates in the local API. As in APIModels.swift, fields may be added but never renamed or removed.

/// GET /v1/certificates: an array of these, one for each file and each listener or pool that uses it.
package struct APICertificate: Codable, Equatable, Sendable {
  package enum Use: String, Codable, Sendable {
    case listener
    case clientAuthorities = "client_ca"
    case clientRevocations = "client_crl"
    case serverAuthorities = "server_ca"
    case serverCertificate = "server_certificate"
  }

  package enum State: String, Codable, Sendable {
    case valid, ending, expired, unusable
    case early = "not_yet_valid"
    /// Other certificates serve all of its names.
    case superseded
    /// The authority has not issued it yet.
    case missing
  }

  package var use: Use
  package var file: String
  package var state: State
  @OrNull package var listener: String? = nil
  @OrNull package var pool: String? = nil
  package var names: [String] = []
  @OrNull package var issuer: String? = nil
  /// `ecdsa`, `rsa`, `ed25519`.
  @OrNull package var key: String? = nil
  /// In hexadecimal.
  @OrNull package var serial: String? = nil
  @OrNull package var notBefore: APITime? = nil
  @OrNull package var notAfter: APITime? = nil
  /// The time from which the status warns of the expiry. Only the metrics have it.
  package var warnsFrom: APITime? = nil
  /// The reason why the present file is refused. The other fields describe the earlier content, which is still in use.
  @OrNull package var fault: String? = nil
  /// The entry of `acme.names`, the node that renews it, and the state of that renewal; all null for files.
  @OrNull package var acmeName: String? = nil
  @OrNull package var renewer: String? = nil
  @OrNull package var note: String? = nil

  package init(use: Use, file: String, state: State) {
    self.use = use
    self.file = file
    self.state = state
  }

  /// The names by which a certificate can cover `host`: the host itself, and the wildcard for its first label.
  package static func names(covering host: String) -> [String] { [host, "*" + host.drop { $0 != "." }] }

  enum CodingKeys: String, CodingKey {
    case use, file, state, listener, pool, names, issuer, key, serial, fault, renewer, note
    case notBefore = "not_before"
    case notAfter = "not_after"
    case acmeName = "acme_name"
  }
}

/// In GET /v1/status: the certificates that one listener serves.
package struct APICertificateSummary: Codable, Equatable, Sendable {
  package var listener: String
  package var count: Int
  /// The first name and the end of the certificate that ends next.
  @OrNull package var name: String?
  @OrNull package var notAfter: APITime?

  package static func all(of rows: [APICertificate]) -> [APICertificateSummary] {
    var summaries: [String: APICertificateSummary] = [:]
    for row in rows where row.use == .listener && row.state != .superseded {
      guard let listener = row.listener, let end = row.notAfter else { continue }
      var summary = summaries[listener] ?? APICertificateSummary(listener: listener, count: 0, name: nil, notAfter: nil)
      summary.count += 1
      if summary.notAfter.map({ end < $0 }) ?? true { (summary.name, summary.notAfter) = (row.names.first, end) }
      summaries[listener] = summary
    }
    return summaries.values.sorted { $0.listener < $1.listener }
  }

  enum CodingKeys: String, CodingKey {
    case listener, count, name
    case notAfter = "not_after"
  }
}

extension APITime {
  /// Certificates may last until 9999, which nanoseconds cannot hold. Dates are clamped to the years 1970 to 2200.
  package init(unixSeconds: Int64) {
    self.init(unixNanoseconds: min(max(0, unixSeconds), 7_258_118_400) * 1_000_000_000)
  }

  /// `2027-03-25 14:05 UTC`.
  package var minute: String { "\(description.prefix(10)) \(description.dropFirst(11).prefix(5)) UTC" }
}

extension Endpoints {
  package static let certificates = APIEndpoint<NoBody, [APICertificate]>(get: "/v1/certificates")
}

/// The certificate of the authority behind `api.tls: auto`.
package struct APIAuthorityCertificate: Codable, Equatable, Sendable {
  package var pem: String

  package init(pem: String) { self.pem = pem }
}

extension Endpoints {
  package static let authority = APIEndpoint<NoBody, APIAuthorityCertificate>(get: "/v1/certificates/authority")
}

/// POST /v1/certificates/renew. The response does not wait for the order.
package struct APIRenewalRequest: Codable, Equatable, Sendable, OperatorOrder {
  /// An entry of `acme.names`.
  package var name: String
  package var by: String?

  package init(name: String, by: String?) { (self.name, self.by) = (name, by) }
}

extension Endpoints {
  package static let renewCertificate = APIEndpoint<APIRenewalRequest, NoBody>(post: "/v1/certificates/renew")
}

/// The part of the agent that reads certificates, as other features see it.
package protocol CertificateListing: Sendable {
  var certificates: [APICertificate] { get }
  /// Warnings about host names that a replaced file no longer covers, by its path.
  var namesLost: [String: String] { get }
}
