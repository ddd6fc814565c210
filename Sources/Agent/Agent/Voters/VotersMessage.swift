// Messages between agents about the set of voters.

package import Primitives
package import Quorum

package enum VotersMessage: Codable, Equatable, Sendable {
  /// How it stands with the sender; on changes, and now and then. Nothing is promised by it.
  case standing(VotersStanding)
  case prepare(Ballot)
  case answer(Ballot, DocumentAnswer)
  /// Something as high was promised: the next ballot must be above.
  case refused(promised: Ballot)
  case accept(AcceptedDocument)
  /// The folder is older than the sender remembers it (a restored copy): what it promised since is lost, and it must not vote.
  case outlived(folder: UInt64)
}

package struct VotersStanding: Codable, Equatable, Sendable {
  package var answer: DocumentAnswer
  package var promised: Ballot
  /// The longest lease that the sender's configuration asks for; nil where no VIP needs a majority.
  package var lease: TimeSpan?
  /// See `VotersStatus.grantors`.
  package var grantors: [Voter]?
  /// See `VotersState.finishedEra`.
  package var finishedEra: UInt32?
}
