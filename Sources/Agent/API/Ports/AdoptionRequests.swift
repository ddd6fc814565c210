// The port to the adoption of keepalived's addresses.

package import APIModel
internal import Control

/// Throws `Refusal`.
package protocol AdoptionRequests: Sendable {
  func shown() async throws -> APIAdoption
  /// Returns once the run has begun.
  func adopt(_ request: APIAdoptionRequest) async throws -> APIAdoption
}

extension Refusal {
  package static var noAdoption: Refusal {
    Refusal(
      409,
      "this agent does not watch keepalived (write adopt: keepalived under cluster: on every member, and restart the agents)"
    )
  }
}

extension APIEnvironment {
  func adopter() throws -> any AdoptionRequests {
    guard let adoption else { throw Refusal.noAdoption }
    return adoption
  }
}
