// The error by which the agent refuses a request of an operator or of a peer.

package import APIModel
internal import Kernel

package struct Refusal: Error, Equatable, Sendable, CustomStringConvertible {
  /// The raw values travel between agents, and the API sends them as its statuses.
  package struct Kind: RawRepresentable, Equatable, Sendable {
    package let rawValue: Int

    package init(rawValue: Int) { self.rawValue = rawValue }

    package static let invalid = Self(rawValue: 400)
    package static let unauthorized = Self(rawValue: 401)
    package static let forbidden = Self(rawValue: 403)
    package static let notFound = Self(rawValue: 404)
    package static let wrongMethod = Self(rawValue: 405)
    /// The present state does not allow it.
    package static let conflict = Self(rawValue: 409)
    package static let tooFrequent = Self(rawValue: 429)
    /// It may work later.
    package static let unavailable = Self(rawValue: 503)
    package static let timedOut = Self(rawValue: 504)
    /// The member acts on it, and has it in memory only.
    package static let notStored = Self(rawValue: 507)
  }

  package let kind: Kind
  package let body: APIError
  /// The message without its advice.
  package let cause: String

  package init(_ kind: Kind, _ cause: String, advice: String? = nil, override: String? = nil, lines: [String]? = nil) {
    self.kind = kind
    self.cause = cause
    body = APIError(error: advice.map { "\(cause) (\($0))" } ?? cause, override: override, lines: lines)
  }

  package var status: Int { kind.rawValue }
  package var description: String { body.error }
}

extension SystemError {
  /// With the remedy for a port that could not be opened.
  package var explained: String {
    switch code {
    case Self.addressInUse: "\(self) (`ss -ltunp` shows what uses the port)"
    case Self.accessDenied: "\(self) (ports below 1024 need root or CAP_NET_BIND_SERVICE)"
    default: description
    }
  }
}
