// Faults that tests plant into the rules, to prove that they would find them.

/// Empty everywhere but in tests and in the simulator.
package struct QuorumFaults: OptionSet, Sendable {
  package let rawValue: Int
  package init(rawValue: Int) { self.rawValue = rawValue }

  /// A successor is proposed from a document that may not have been chosen.
  package static let successorOfUnchosen = QuorumFaults(rawValue: 1 << 0)
  /// The old list is given up while leases that it granted still run.
  package static let settlesAtOnce = QuorumFaults(rawValue: 1 << 1)
  /// A late release frees a promise that rests on a newer request.
  package static let releaseFreesNewer = QuorumFaults(rawValue: 1 << 2)
  /// A node that has let go counts answers to what it asked before.
  package static let countsReleased = QuorumFaults(rawValue: 1 << 3)
  /// A voter grants under a document that it knows to be outdated.
  package static let outdatedDocument = QuorumFaults(rawValue: 1 << 4)
  /// A voter that restarted grants at once.
  package static let noQuietTime = QuorumFaults(rawValue: 1 << 5)
  /// The lease counts from the newest request instead of the oldest that the majority needs.
  package static let countsFromNewest = QuorumFaults(rawValue: 1 << 6)
  /// The promise is as long as the lease: clocks differ.
  package static let shortPromise = QuorumFaults(rawValue: 1 << 7)
  /// Half of the voters are enough.
  package static let halfIsEnough = QuorumFaults(rawValue: 1 << 8)

  package static let all: [(name: String, fault: QuorumFaults)] = [
    ("successor-of-unchosen", .successorOfUnchosen),
    ("settles-at-once", .settlesAtOnce),
    ("release-frees-newer", .releaseFreesNewer),
    ("counts-released", .countsReleased),
    ("outdated-document", .outdatedDocument),
    ("no-quiet-time", .noQuietTime),
    ("counts-from-newest", .countsFromNewest),
    ("short-promise", .shortPromise),
    ("half-is-enough", .halfIsEnough),
  ]
}
