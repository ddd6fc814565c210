// The part of the configuration that the link between sites goes by. docs/internals/site-protocol.md specifies the protocol.

package import Primitives

package struct SiteID: Codable, Hashable, Sendable {
  let raw: UInt32
  package init(_ name: String) { raw = StableHash.fold(StableHash.hash(name)) }
  init(raw: UInt32) { self.raw = raw }
}

package struct NameID: Hashable, Sendable {
  let raw: UInt64
  package init(_ fullName: String) { raw = StableHash.hash(fullName) }
  init(raw: UInt64) { self.raw = raw }
}

package struct SiteTerms: Equatable, Sendable {
  /// A voter makes no further promise.
  package static let maximumNameCount = 256
  /// A report with more in one datagram is dropped.
  package static let maximumNamesPerDatagram = 32
  /// A voter refuses longer leases, so a restart needs no record of its promises.
  package static let longestLease = TimeSpan.seconds(4)
  /// Resolvers give a question up after about this time.
  static let longestWait = TimeSpan.seconds(2)
  /// Sites that start within this time of each other do not wait for a failback.
  static let startWindow = TimeSpan.seconds(30)

  /// A site whose agent has stopped in order gets its names back within this time.
  static let restartWindow = TimeSpan.seconds(60)

  package struct Name: Equatable, Sendable {
    package var id: NameID
    /// All sites, the best first.
    package var prefer: [SiteID]
    /// Nil: never.
    package var failback: TimeSpan?
    /// An earlier name with the same pools. This one goes wherever that goes, or the pools would serve at two sites.
    package var leader: NameID?
    /// Only an operator changes its active site.
    package var isManual = false
    package var pools = PoolHashes([])

    package init(id: NameID, prefer: [SiteID], failback: TimeSpan?) {
      self.id = id
      self.prefer = prefer
      self.failback = failback
    }

    func rank(of site: SiteID) -> Int { prefer.firstIndex(of: site) ?? prefer.count }
  }

  package var own: SiteID
  /// The other sites, and the witness.
  package var others: [SiteID]
  /// With it there are exactly two others.
  package var needsMajority: Bool
  /// Also the length of a lease.
  package var deadAfter: TimeSpan
  package var names: [Name]
  /// Covers the settings that all sites should share.
  package var digest: UInt64 = 0
  /// So many names with their promises fill a datagram. The simulator has fewer, to get many parts cheaply.
  package var namesPerPart = 19
  package var plantedFault: SiteFault?

  package init(own: SiteID, others: [SiteID], needsMajority: Bool, deadAfter: TimeSpan, names: [Name]) {
    precondition(!needsMajority || others.count == 2, "a majority is two of three")
    self.own = own
    self.others = others
    self.needsMajority = needsMajority
    self.deadAfter = deadAfter
    self.names = names
  }

  package var interval: TimeSpan { min(deadAfter / 10, .milliseconds(250)) }
  /// Between two asks, however many questions wait for one. Longer reports cost more, so they come less often.
  package var shortestPause: TimeSpan {
    min(interval, .milliseconds(20) * Int64(1 + (names.count - 1) / Self.maximumNamesPerDatagram))
  }
  /// In a planned move, a balancer gets this long to follow each step.
  package var moveStep: TimeSpan { min(deadAfter / 2, .seconds(2)) }
  /// The new site holds clients for no longer. It allows for a voter that has just started.
  package var longestMove: TimeSpan { moveStep * 2 + deadAfter * 2 + .seconds(5) }
  var suspectAfter: TimeSpan { deadAfter * 35 / 100 }
}

/// Known errors, which the simulator must find.
package enum SiteFault: String, CaseIterable, Sendable {
  case servesAfterRestart = "serves-after-restart"
  case arrivesEarly = "arrives-early"
  case trustsOldParts = "trusts-old-parts"
}
