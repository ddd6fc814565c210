// The messages of the link. News travels only in replies, whose echo proves their age.

package import Primitives

package enum SiteHealth: Equatable, Sendable {
  case unknown, fit
  /// The place of the first missing requirement in the name's list.
  case lacks(requirement: UInt8)
  case stopping
  case outvoted
  /// The site's file does not have the name.
  case excluded
}

/// One site's own account of one name.
package struct NameReport: Equatable, Sendable {
  package var health = SiteHealth.unknown
  /// With a majority this asks for the lease. Otherwise it is the same as `isActive`.
  var wants = false
  package var isActive = false
  /// Its wait for the failback is over, so the active site lets go.
  package var isDue = false
  /// The site has just started and has seen no other active, so a better one need not wait.
  var isProvisional = false
  /// It became active during the latest split.
  var isNewcomer = false
  /// For so long it has been fit and has heard a worse site that is active.
  package var waited: TimeSpan?
  var leaseLeft = TimeSpan.zero
  var tenure = Tenure()
  /// It would give the name back to the site of the last tenure.
  package internal(set) var standsIn = false
  var isConfirmed = false
  /// An operator has moved the name to this site, which waits for the last one to let go.
  var isArriving = false
  var pools = PoolMark()
  package internal(set) var portFault: PortFault?
}

/// A voter's promise about one name.
struct Vote: Equatable, Sendable {
  var site: SiteID
  /// Since its last renewal.
  var age: TimeSpan
  var left: TimeSpan
  /// The ask that this reply answers has renewed it.
  var isGrant = false
  var pools = PoolMark()
}

struct SiteReport: Equatable, Sendable {
  var digest: UInt64 = 0
  /// Resolvers reached the site during the latest split.
  var isReached = false
  var names: [NameID: NameReport] = [:]
  var votes: [NameID: Vote] = [:]
}

package struct SiteMessage: Equatable, Sendable {
  /// A moment in one life of one agent.
  struct Stamp: Equatable, Sendable {
    var boot: UInt64
    var time: Instant
  }

  /// It asks about the names of one range.
  struct Ask: Equatable, Sendable {
    var lease: TimeSpan
    var range: NameRange
    var wishes: [Wish]
  }

  struct Wish: Equatable, Sendable {
    var name: NameID
    var pools = PoolMark()
  }

  /// An operator's command on its way to the speaker of `site`.
  struct Move: Equatable, Sendable {
    var site: SiteID
    /// The number of the tenure that each name leaves. So a repeated or late command has no effect.
    var names: [NameID: UInt16]
  }

  struct Reply: Equatable, Sendable {
    /// The sender itself, except where a speaker tells its own members of another site.
    var about: SiteID
    var silence = TimeSpan.zero
    var roundTrip: TimeSpan?
    /// Nil: that site has not been heard.
    var report: SiteReport?
    /// The report has only the names of this range.
    var range = NameRange.allNames
  }

  /// Without `indirect`, release builds of Swift 6.3 give this enum one size here and another in importing rooms.
  indirect enum Body: Equatable, Sendable {
    case ask(Ask)
    case reply(Reply)
    case move(Move)
    case pools(PoolList)
  }

  package internal(set) var from: SiteID
  package internal(set) var to: SiteID
  var stamp: Stamp
  /// A reply echoes its ask, and an ask the latest reply.
  var echo: Stamp?
  var body: Body
}
