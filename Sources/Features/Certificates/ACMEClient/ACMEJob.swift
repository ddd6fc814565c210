// One piece of work for the child, and its result. Each is one message on the socket between agent and child.

package import ACME
package import Primitives

package enum ACMEJob: Codable, Sendable {
  /// `own`: the addresses at which this cluster listens, to explain a name that leads elsewhere.
  case probe(name: String, thumbprints: [String], own: [IPAddress])
  case order(Authority, Order)
  /// `certificate`: its identifier by RFC 9773.
  case askWindow(Authority, certificate: String)

  package struct Authority: Codable, Sendable {
    var directory: String
    /// PEM text; nil: the system's authorities.
    var trusted: String?

    package init(directory: String, trusted: String?) {
      self.directory = directory
      self.trusted = trusted
    }
  }

  package struct Order: Codable, Sendable {
    var name: String
    var contact: String
    var seed: [UInt8]
    /// See `SigningRequest.request`.
    var request: String
    /// The identifier of the certificate that is being renewed.
    var replaces: String?

    package init(name: String, contact: String, seed: [UInt8], request: String, replaces: String?) {
      self.name = name
      self.contact = contact
      self.seed = seed
      self.request = request
      self.replaces = replaces
    }
  }

  package enum Result: Codable, Sendable {
    /// The name answers challenges with this one of the thumbprints.
    case answers(thumbprint: String)
    case chain(String)
    case window(ClosedRange<Seconds>?, retryAfter: Seconds?)
    case failed(OrderFailure)
  }
}
