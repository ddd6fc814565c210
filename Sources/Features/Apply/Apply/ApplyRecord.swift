// One member's durable state in the agreement on versions. It reaches the disk before any message that depends on it.

package import Primitives

package struct ApplyRecord: Codable, Equatable, Sendable {
  /// Orders the attempts to commit a version, as in Paxos.
  package struct Ballot: Codable, Comparable, Sendable {
    package var number: Int
    package var node: NodeName

    package static func < (left: Self, right: Self) -> Bool { (left.number, left.node) < (right.number, right.node) }
  }

  package struct Vote: Codable, Equatable, Sendable {
    package var ballot: Ballot
    package var version: Version
  }

  package var format = 1
  /// The newest version that a majority is known to have accepted.
  package var committed: Version?
  package var promised: Ballot?
  /// A version after `committed` that may or may not have a majority.
  package var accepted: Vote?
  /// The id of the version whose files this member wrote last.
  package var installed: String?
  /// This member has to install `committed`. It does not while the others have moved on by hand-edited files.
  package var isDue = false
  /// The reason why `committed` does not work here. The member does not try it again.
  package var failure: String?

  package init() {}

  /// The record of a new member.
  package init(installed version: Version) { (committed, installed) = (version, version.id) }

  package var isCurrent: Bool { committed?.id == installed }
  /// The other members run a version that this one does not.
  package var isBehind: Bool { !isCurrent && isDue }
}
