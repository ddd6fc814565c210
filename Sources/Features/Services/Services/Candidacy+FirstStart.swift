// A service without a record, or with a retired one. Anything may have happened to its data, so the data alone decides who leads.
//
// A voter votes for retiring a record when the service leaves its configuration. Nobody counts those votes until the service is back.

internal import Primitives

extension Candidacy {
  // MARK: Retiring

  /// The record that counts. Nil at a first start.
  func record(_ voters: VoterLists) -> ServiceRecord? { retiredStamp(voters) == nil ? newest : nil }

  /// The stamp of the newest record, if a majority has retired it.
  func retiredStamp(_ voters: VoterLists) -> Stamp? {
    !removers.isEmpty && voters.isQuorum(removers + votersWithoutRecord) ? newestVote?.stamp : nil
  }

  /// The voters that have seen the service removed, if the missing votes could make them a majority.
  func undecidedRemoval(_ voters: VoterLists) -> [NodeName]? {
    let missing = (voters.old + voters.new).filter { !votes.keys.contains($0) }
    return !removers.isEmpty && voters.isQuorum(removers + votersWithoutRecord + missing) ? removers : nil
  }

  private var removers: [NodeName] {
    guard let newest else { return [] }
    return removals.filter { votes.keys.contains($0.key) && !newest.hasRetired($0.value) }.keys.sorted()
  }

  /// They have joined since, and cannot vouch for the record.
  private var votersWithoutRecord: [NodeName] { votes.filter { $0.value == nil }.map(\.key) }

  // MARK: Starting

  /// Larger counters are no terms of Afloat, and would leave no room for later ones.
  private static let largestCounter = UInt64(UInt32.max)

  /// The newest term that any replica's data names.
  var newestMark: Term? {
    copies.values.flatMap { $0.history?.stretches ?? [] }.compactMap(\.term)
      .filter { $0.counter <= Self.largestCounter }.max()
  }

  /// One node leads by itself only if every database has reported, and no data can be lost.
  func firstStart(_ me: NodeName, _ setup: ServiceSetup, _ chosen: NodeName?) -> Verdict {
    let unheard = setup.databases.filter { copies[$0] == nil }
    guard chosen != nil || unheard.isEmpty else { return .wait(.copies(unheard, missing: unheard.count)) }
    let full = distinctData(me, setup)
    guard chosen != nil || full.count <= 1 else { return .wait(.choice(full)) }
    let leader = chosen ?? full.first ?? me
    guard !setup.neverLeading.contains(leader) else {
      return .wait(.unfit("\(leader) holds the data, but `promote: no` prevents it from leading"))
    }
    guard leader == me else { return .handOn(to: leader) }
    guard let own = copies[me] else { return .wait(.copies([me], missing: 1)) }
    guard own.isFit, let history = own.history else { return .wait(.unfit(own.reason)) }
    return .promote(firstRecord(history, setup))
  }

  /// A retired record passes on its password, which the data still has.
  func firstRecord(_ history: History, _ setup: ServiceSetup) -> ServiceRecord {
    var first =
      newest?.successor(term, history, isAlone: true)
      ?? ServiceRecord(
        leader: term.node, term: term, history: history, copies: [term.node], acknowledgements: 0, secret: setup.secret)
    (first.firstTerm, first.leadsSince, first.lossAccepted) = (term, term, nil)
    return first
  }

  /// The nodes with user data that no other node has. Of nodes with the same data, the best leader stands for all.
  private func distinctData(_ me: NodeName, _ setup: ServiceSetup) -> [NodeName] {
    func rank(_ node: NodeName) -> (Int, Int, NodeName) {
      (copies[node]?.isFit == true ? 0 : 1, node == me ? 0 : 1, node)
    }
    let holders = setup.databases.filter { copies[$0]?.holdsUserData ?? false }
    return holders.filter { node in
      !holders.contains { other in
        other != node && has(other, allOf: node) && (!has(node, allOf: other) || rank(other) < rank(node))
      }
    }
  }

  /// A running primary may have been set back on purpose, so no standby ever stands for it.
  private func has(_ node: NodeName, allOf standby: NodeName) -> Bool {
    guard let copy = copies[standby], copy.role == .follower, let part = copy.history, let last = part.stretches.last,
      let other = copies[node], let whole = other.history, whole.identity == part.identity,
      let place = whole.stretches.lastIndex(of: last)
    else { return false }
    if other.role == .leader { return copy.isStreaming || part.applied <= whole.end(of: place) }
    // Stopped clones that Afloat has never marked look alike, whatever they hold.
    return part.stretches.contains { $0.term != nil } && part.applied <= whole.end(of: place) && part.end <= whole.end
  }
}
