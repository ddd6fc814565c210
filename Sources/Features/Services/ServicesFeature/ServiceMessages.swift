// The messages about services on the agents' channel. Their names and shapes are the wire format.

internal import APIModel
internal import Primitives
package import Quorum
internal import Services

enum ServicePeerMessage: Codable {
  /// About the record of a service, and its leader.
  case service(String, ServiceMessage, VoteMark)
}

enum ServicePeerCommand: Codable {
  /// Hand over a service that you lead.
  case moveService(APIMoveRequest)
  /// On the first start of a service the data of this node counts.
  case chooseCopy(service: String, from: NodeName, acceptsLoss: Bool)
  /// Commit without the replicas that you wait for.
  case continueAlone(service: String)
  /// Restart your database, or make your replica anew.
  case commandMember(service: String, MemberCommand)
}

/// Which voter speaks, and by which voters' document: its word counts for no other list.
package struct VoteMark: Codable, Equatable, Sendable {
  /// `Voter.folder`; 0 where this node has no vote.
  package var folder: UInt64
  package var ballot: Ballot

  package init(folder: UInt64 = 0, ballot: Ballot = .none) {
    self.folder = folder
    self.ballot = ballot
  }
}
