// The error that ports and routes throw to refuse a request.

package import APIModel
internal import Control

/// An answer that is not 2xx: the status of the HTTP response and its body.
package struct Refusal: Error, Equatable, Sendable, CustomStringConvertible {
  package var status: Int
  package var body: APIError

  package init(_ status: Int, _ error: String, override: String? = nil, lines: [String]? = nil) {
    self.status = status
    body = APIError(error: error, override: override, lines: lines)
  }

  package var description: String { body.error }
}
