// A node's part in the leadership of its service.

internal import Primitives

package enum ServicePhase: Hashable, Sendable {
  case following
  /// Has the lease, and asks whether it may lead.
  case standing(Candidacy)
  case leading(Leadership)

  mutating func forgetVotes(besides me: NodeName) {
    switch self {
    case .following: break
    case .standing(var candidacy):
      candidacy.forgetVotes(besides: me)
      self = .standing(candidacy)
    case .leading(var leadership):
      leadership.forgetVotes(besides: me)
      self = .leading(leadership)
    }
  }
}
