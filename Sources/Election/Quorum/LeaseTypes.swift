// The vocabulary of leases. A lease says who leads one named thing now: a VIP or a service. Names travel as hashes, nodes as the
// slots of the member table, so that nothing here allocates with a heartbeat.

package import Primitives

package enum LeaseLimits {
  /// Of a lease. Voters refuse longer ones.
  package static let longest = TimeSpan.seconds(1)
  /// How long a lease of `longest` may bind its voters.
  package static let longestPromise = promise(for: longest)
  /// Member slots.
  package static let voters = 64
  /// Things that one voter can have promised at one time; what is asked for beyond that is refused.
  package static let things = 512

  /// A voter promises for longer than the lease lasts: 5/4 covers two clocks of which one is 10 % fast and the other 10 % slow.
  @inlinable package static func promise(for length: TimeSpan) -> TimeSpan { length + length / 4 }
}

/// The voters' document as a node counts by it: one bit per member slot.
package struct Electorate: Hashable, Sendable {
  /// The members that vote from the very folders that the lists name.
  package var old: UInt64
  package var new: UInt64
  /// Sizes of the lists, with the voters that are not heard, not known here, or have other folders.
  package var oldCount: Int
  package var newCount: Int

  package init(old: UInt64, oldCount: Int, new: UInt64, newCount: Int) {
    self.old = old
    self.oldCount = oldCount
    self.new = new
    self.newCount = newCount
  }

  /// Nobody can win.
  package static let none = Electorate(old: 0, oldCount: 0, new: 0, newCount: 0)

  package func isQuorum(_ voters: UInt64) -> Bool {
    oldCount > 0 && newCount > 0 && 2 * (voters & old).nonzeroBitCount > oldCount
      && 2 * (voters & new).nonzeroBitCount > newCount
  }

  /// How many more voters it takes, by the list that lacks more.
  package func missing(of voters: UInt64) -> Int {
    max(
      0, oldCount / 2 + 1 - (voters & old).nonzeroBitCount, newCount / 2 + 1 - (voters & new).nonzeroBitCount)
  }
}

/// A node asks for a lease, or renews it.
package struct LeaseRequest: Sendable {
  /// `StableHash` of its kind and name.
  package var thing: UInt64
  /// Member slot of the asker at the voter.
  package var node: Int
  /// Which start of the asker's elector: a lease belongs to it, and dies with it.
  package var boot: UInt64
  /// When it was sent, on the asker's boot clock. To others it is a number that grows.
  package var sentAt: Instant
  package var length: TimeSpan
  /// Larger is better, and no two nodes have the same.
  package var rank: UInt64
  package var document: DocumentMark

  package init(
    thing: UInt64, node: Int, boot: UInt64, sentAt: Instant, length: TimeSpan, rank: UInt64, document: DocumentMark
  ) {
    self.thing = thing
    self.node = node
    self.boot = boot
    self.sentAt = sentAt
    self.length = length
    self.rank = rank
    self.document = document
  }
}

package enum LeaseAnswer: Hashable, Sendable {
  /// `anew`: to another than before, who waits for the answer.
  case granted(anew: Bool)
  /// Promised to another, or nothing is granted yet; the best request is answered when that ends.
  case waits
  /// It knows a newer document than the asker.
  case outdated
  /// It has no document, or the lease would be too long, or too many things are promised.
  case refused
}
