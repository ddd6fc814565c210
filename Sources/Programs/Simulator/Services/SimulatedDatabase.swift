// A database as far as replication goes: a log that a leader appends to and that followers copy, acknowledgements, and what a
// restart forgets. Positions are ten to an entry, so that the last one may have arrived in part.

import Primitives
import Services

struct SimulatedDatabase {
  struct Entry {
    /// The term whose leader wrote it. Nil in data from before the first leader.
    var term: Term?
    /// Unique in a run.
    var number: Int
    /// Written by the promotion itself, not by a client.
    var isMark = false
    /// A restored dump, after which the data no longer names the term of this entry.
    var erasesMark = false
    /// A user wrote it while no agent managed the database.
    var isByHand = false
    /// It begins an unmarked stretch, and the hook cannot find that place. See `History.hasUnknownFork`.
    var hidesFork: Bool = false
  }
  enum Role { case leader, follower, stopped }

  var identity: String
  var log: [Entry] = []
  var role = Role.leader
  /// Grows with every start.
  var start = 0
  /// The node whose log it copies.
  var source: Int?
  /// The start of that node's database with which the log here was compared.
  var comparedStart: Int?
  /// A rebuild was refused for entries that were written by hand.
  var hasOwnWrites = false
  /// Of the next entry so much has arrived.
  var partial = 0
  /// Until then it replays what it has, and nobody can tell how much that is.
  var replaysUntil: Int64 = 0
  /// Until then the copy here is being replaced.
  var isCloning = false

  // Of a leader.
  var rule = CommitRule(copies: [], acknowledgements: 0)
  /// The position that each follower has reported.
  var flushed: [Int: Int] = [:]

  static let scale = 10

  var holdsUserData: Bool { log.contains { !$0.isMark } }

  var history: History {
    var stretches: [Stretch] = []
    for (index, entry) in log.enumerated() {
      if index == 0 || entry.term != log[index - 1].term {
        stretches.append(Stretch(term: entry.term, start: UInt64(index * Self.scale)))
      }
      if entry.erasesMark { stretches[stretches.count - 1].term = nil }
    }
    if log.isEmpty { stretches = [Stretch(term: nil, start: 0)] }
    let last: Int = stretches.count - 1
    if last > 0, log[Int(stretches[last].start) / Self.scale].hidesFork {
      stretches[last].start = stretches[last - 1].start
    }
    let whole = UInt64(log.count * Self.scale)
    return History(identity: identity, stretches: stretches, end: whole + UInt64(partial), applied: whole)
  }

  /// How many entries it has in common with `other`. Numbers are unique, and an entry stays behind the ones that it was written
  /// behind: so the same last entry means the same log.
  func common(with other: SimulatedDatabase) -> Int {
    guard identity == other.identity else { return 0 }
    if let last = log.last, log.count <= other.log.count, other.log[log.count - 1].number == last.number {
      return log.count
    }
    var index = 0
    while index < log.count, index < other.log.count, log[index].number == other.log[index].number { index += 1 }
    return index
  }

  /// How many entries enough copies have.
  func acknowledged(name: (Int) -> NodeName) -> Int {
    guard rule.acknowledgements > 0 else { return log.count }
    let counts = flushed.filter { rule.copies.contains(name($0.key)) }.map(\.value).sorted(by: >)
    return counts.count < rule.acknowledgements ? 0 : min(log.count, counts[rule.acknowledgements - 1])
  }

  mutating func stop() {
    role = .stopped
    partial = 0
    flushed = [:]
  }

  mutating func startFollowing(_ node: Int?, now: Int64, replay: Int64) {
    if role != .follower {
      start += 1
      replaysUntil = now + replay
      flushed = [:]
    }
    role = .follower
    (source, comparedStart) = (node, nil)
  }
}
