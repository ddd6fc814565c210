// May the winner of the lease lead, and how? The answers to its seal decide. Nothing here relies on leases: any number of nodes may
// try at one time, and no acknowledged write is lost.

package import Primitives

/// The next step for the winner of the lease.
package enum Verdict: Hashable, Sendable {
  case wait(Shortage)
  /// The database here leads that term already: register it again, unchanged.
  case resume(ServiceRecord)
  /// Promote the database here, and register this.
  case promote(ServiceRecord)
  /// Another copy holds more.
  case handOn(to: NodeName)
}

/// The reason why a candidate cannot lead yet, for `afloat services`.
package enum Shortage: Hashable, Sendable {
  case votes
  /// The database here cannot lead, for this reason.
  case unfit(String)
  /// The database here does not count: a leader went on without it.
  case notCounted(leader: NodeName)
  /// Only that node has every acknowledged write.
  case onlyLeader(NodeName)
  /// That node has more of the acknowledged writes, but cannot lead itself.
  case behind(NodeName)
  /// So many more of these copies have to be heard.
  case copies([NodeName], missing: Int)
  /// No record yet, and several copies hold data: an operator has to say which one counts.
  case choice([NodeName])
  /// These voters have seen the service removed or paused, or never had it. Too few others have responded to rule out its end.
  case removal([NodeName])
  /// At its first start, a service without data may already run on these members.
  case members([NodeName])
  /// The service may still run there. It ends with the lease that the node had.
  case ending(NodeName)
  /// A restarted leader waits for the positions of these replicas.
  case positions([NodeName])
  /// The data here is older than writes that were acknowledged.
  case restored
  /// The leader's machine has restarted, and none of these synchronous replicas has confirmed its data.
  case unconfirmed([NodeName])
  /// The record is from before `afloat recover`.
  case recovered

  /// The candidate may lack acknowledged writes, and waiting does not change that.
  package var isStale: Bool {
    switch self {
    case .notCounted, .onlyLeader, .behind, .restored, .recovered: true
    case .votes, .unfit, .copies, .choice, .removal, .members, .ending, .positions, .unconfirmed: false
    }
  }

  /// A report that is still to come could end it. A candidate takes its own report only once.
  var awaitsReports: Bool {
    switch self {
    case .votes, .unfit: false
    default: true
    }
  }

  package var words: String {
    func list(_ nodes: [NodeName]) -> String { nodes.map(\.text).joined(separator: ", ") }
    return switch self {
    case .votes: "it is waiting for responses from a majority of the voters"
    case .unfit(let reason): reason.isEmpty ? "its database cannot lead" : reason
    case .notCounted(let leader):
      "it is not a synchronous replica, so it may lack writes that \(leader) acknowledged"
    case .onlyLeader(let leader): "only \(leader) has every acknowledged write"
    case .behind(let node): "\(node) has newer writes than this replica, but cannot become leader"
    case .copies(let nodes, let missing):
      "it must reach \(missing) more of the replicas on \(list(nodes)) to rule out data loss"
    case .choice(let nodes):
      "\(list(nodes)) each hold data of their own: to choose which data to keep, run afloat resume NAME --from NODE"
    case .removal(let nodes):
      "the service was removed on \(list(nodes)) and added again, or is new or resumed there, "
        + "so it is waiting for the other voters"
    case .members(let nodes):
      "it may already run on \(list(nodes)): start the agent there, or run afloat resume NAME --from NODE"
    case .ending(let node): "it is waiting for the service to stop on \(node)"
    case .positions(let nodes): "it is waiting for the replication position of \(list(nodes))"
    case .restored: "its data lacks acknowledged writes"
    case .unconfirmed(let nodes):
      "its machine has restarted, so a synchronous replica (\(list(nodes))) must confirm that its data is complete"
    case .recovered: "after afloat recover, no member can prove that its data is complete"
    }
  }
}

package struct Candidacy: Hashable, Sendable {
  package let term: Term
  /// Each voter's record at the time of its seal.
  package private(set) var votes: [NodeName: StampedRecord?] = [:]
  /// The copies' reports, read after their databases had left the earlier leader.
  package private(set) var copies: [NodeName: CopyReport] = [:]
  /// The voters' watermarks.
  private var watermarks: Set<Watermark> = []
  /// See `RecordVoter.removedAfter`.
  private(set) var removals: [NodeName: Term] = [:]
  private var pausedVoters: Set<NodeName> = []

  package init(_ term: Term) { self.term = term }

  package mutating func add(
    vote record: StampedRecord?, of node: NodeName, watermark: Watermark? = nil, removedAfter: Term? = nil,
    isPaused: Bool = false
  ) {
    if isPaused { pausedVoters.insert(node) } else { pausedVoters.remove(node) }
    votes[node] = .some(record)
    removals[node] = removedAfter
    if let watermark { watermarks.insert(watermark) }
  }

  /// A replica that is told to follow again has no position for a moment. Its earlier one still holds, since it follows no other node.
  package mutating func add(_ report: CopyReport, of node: NodeName) {
    if report.role == .follower, report.isFit, report.history == nil, position(of: node) != nil { return }
    copies[node] = report
  }
  mutating func forgetVotes(besides me: NodeName) { votes = votes.filter { $0.key == me } }

  func hasUnpausedQuorum(_ voters: VoterLists) -> Bool { voters.isQuorum(Set(votes.keys).subtracting(pausedVoters)) }

  /// A record that an older release has stored lacks the newer fields.
  var newestVote: StampedRecord? {
    func rank(_ one: StampedRecord) -> (Stamp, Int) {
      (one.stamp, [one.record.leadsSince, one.record.firstTerm].count { $0 != nil } + (one.record.era == nil ? 0 : 1))
    }
    return votes.values.compactMap(\.self).max { rank($0) < rank($1) }
  }

  /// The newest record among a quorum. It counts unless it is retired.
  package var newest: ServiceRecord? { newestVote?.record }

  /// - Parameters:
  ///   - chosen: the node whose data an operator named for the first start.
  ///   - knowsProcess: the database process here has led under the newest record, so its disk was not replaced.
  ///   - waited: the time for which this node has waited for positions.
  package func verdict(
    _ me: NodeName, _ setup: ServiceSetup, chosen: NodeName? = nil, knowsProcess: Bool = false,
    waited: TimeSpan = .zero,
    faults: ServiceFaults = []
  ) -> Verdict {
    guard setup.voters.isQuorum(votes.keys) else { return .wait(.votes) }
    guard let record = record(setup.voters) else { return firstStart(me, setup, chosen) }
    if let removers = undecidedRemoval(setup.voters) { return .wait(.removal(removers)) }
    if record.predatesRecovery(of: setup.voters), !faults.contains(.trustsRecoveredRecord) { return .wait(.recovered) }
    guard let own = copies[me] else { return .wait(.copies([me], missing: 1)) }
    let isTrusted: Bool =
      !record.needsConfirmation(afterBoot: setup.boot) || knowsProcess && setup.marksEachStart
      || isConfirmed(own, record, faults)
    if own.leads(record.term), isTrusted, knowsProcess || !setup.marksEachStart || !own.isFit,
      reachesWatermarks(own, record, since: knowsProcess ? record.term : nil, faults)
    {
      return .resume(record)
    }
    if faults.contains(.resumesDeposed), own.role == .leader, let history = own.history,
      let term = history.stretches.last?.term
    {
      return .resume(
        ServiceRecord(
          leader: me, term: term, history: history, copies: Set(record.copies + [me]).sorted(),
          acknowledgements: record.acknowledgements, secret: record.secret))
    }
    guard own.isFit, let history = own.history else { return handOnOrWait(me, record, .unfit(own.reason), faults) }
    guard reachesWatermarks(own, record, faults) else { return handOnOrWait(me, record, .restored, faults) }
    if record.leader == me, isWhole(own, record, faults) {
      let awaited = faults.contains(.skipsComparison) ? [] : awaitedPositions(me, setup, waited)
      guard awaited.isEmpty else { return .wait(.positions(awaited)) }
      guard isTrusted else { return .wait(.unconfirmed(record.commitRule.copies)) }
      // The same copies count; those that stay away are left out later.
      var next = record.successor(term, history)
      next.leadsSince = record.leadsSince ?? record.term
      return .promote(next)
    }

    let others = record.copies.filter { $0 != record.leader }
    guard record.copies.contains(me) else {
      return handOnOrWait(me, record, .notCounted(leader: record.leader), faults)
    }
    // Its own position says nothing once it has written over the place of lost entries.
    if record.leader == me, copies.values.contains(where: \.isAhead) {
      return handOnOrWait(me, record, .restored, faults)
    }
    if let shortage = shortage(record, others, faults) {
      return handOnOrWait(me, record, record.leader == me ? .restored : shortage, faults)
    }
    guard let reach = reach(record, history, faults) else {
      return handOnOrWait(me, record, .unfit("its data has diverged from that of \(record.leader)"), faults)
    }
    if let better = best(record, others, faults), let other = copies[better.node] {
      if better.reach > reach { return other.isFit ? .handOn(to: better.node) : .wait(.behind(better.node)) }
      if better.reach == reach, own.isDelayed, other.isFit, !other.isDelayed { return .handOn(to: better.node) }
    }
    return .promote(successor(of: record, me, history, setup))
  }

  /// Another node that could lead as well as the candidate.
  func alternative(_ setup: ServiceSetup, but skipped: Set<NodeName>) -> NodeName? {
    let me: NodeName = term.node
    guard !setup.stopsWithLease, let record = newest, let own: Reach = position(of: me).flatMap(record.reach) else {
      return nil
    }
    return setup.databases.filter { !skipped.contains($0) }.first { node in
      guard node != me, record.copies.contains(node), let copy = copies[node], copy.isFit, !copy.isDelayed else {
        return false
      }
      return position(of: node).flatMap(record.reach).map { $0 >= own } ?? false
    }
  }

  /// Whether `next` only gives the running leader a new term.
  func onlyMarks(_ next: ServiceRecord, _ me: NodeName) -> Bool {
    next.lossAccepted != next.term && newest.map { copies[me]?.leads($0.term) ?? false } ?? false
  }

  /// - Parameter first: watermarks of earlier terms do not count.
  private func reachesWatermarks(
    _ copy: CopyReport, _ record: ServiceRecord, since first: Term? = nil, _ faults: ServiceFaults
  ) -> Bool {
    guard let history = copy.history, history.identity == record.history.identity else { return false }
    if faults.contains(.ignoresWatermark) { return true }
    return !copy.isRolledBack
      && watermarks.allSatisfy { $0.term < first ?? $0.term || !record.honours($0) || history.contains($0) }
  }

  /// Whether the registered leader's copy has everything that it wrote, as far as the answers tell.
  private func isWhole(_ leader: CopyReport, _ record: ServiceRecord, _ faults: ServiceFaults) -> Bool {
    guard let history = leader.history, record.isIntact(history), reachesWatermarks(leader, record, faults) else {
      return false
    }
    return faults.contains(.skipsComparison)
      || !copies.contains { node, copy in
        // A running leader's report is older than the positions of the replicas that stream from it.
        guard node != record.leader, leader.role != .leader || !copy.isStreaming else { return false }
        return copy.isAhead
          || position(of: node)?.hasEntries(since: record.leadsSince ?? record.term, missingFrom: history) ?? false
      }
  }

  /// A synchronous replica has been compared with the registered leader, and no replica has more.
  /// A restored replica counts too, or the restore of that one disk would need an operator.
  private func isConfirmed(_ leader: CopyReport, _ record: ServiceRecord, _ faults: ServiceFaults) -> Bool {
    if faults.contains(.trustsRebootedLeader) { return true }
    return isWhole(leader, record, faults)
      && record.commitRule.copies.contains { node in
        // A paused replica reports no position, but it compares the data before it streams.
        leader.role == .leader && copies[node]?.isStreaming == true || position(of: node).flatMap(record.reach) != nil
      }
  }

  /// Replicas whose agents respond, and whose position is not known yet. A slower agent gets one more round of messages.
  private func awaitedPositions(_ me: NodeName, _ setup: ServiceSetup, _ waited: TimeSpan) -> [NodeName] {
    guard waited < setup.comparisonTimeout else { return [] }
    return setup.databases.filter { node in
      guard node != me else { return false }
      guard let copy = copies[node] else {
        return votes[node] != nil || waited < setup.retry * ServiceNode.retriesPerLook
      }
      if copies[me]?.role == .leader, copy.isStreaming { return false }
      return copy.history == nil && (copy.role == .follower || copy.role == .stopped)
    }
  }

  /// An operator has said that the copies with more are lost for good. Nil where that decides nothing.
  package func verdictByChoice(_ me: NodeName, _ chosen: NodeName?, _ setup: ServiceSetup) -> Verdict? {
    guard let chosen, let own = copies[me] else { return nil }
    guard chosen == me else { return .handOn(to: chosen) }
    guard own.isFit, let history = own.history else { return .wait(.unfit(own.reason)) }
    var next = record(setup.voters)?.successor(term, history, isAlone: true) ?? firstRecord(history, setup)
    next.lossAccepted = term
    return .promote(next)
  }

  /// Every acknowledged write is in at least one of more than n − k copies.
  private func shortage(_ record: ServiceRecord, _ others: [NodeName], _ faults: ServiceFaults) -> Shortage? {
    if record.acknowledgements == 0 { return .onlyLeader(record.leader) }
    let heard = others.filter { position(of: $0).flatMap(record.reach) != nil && !wasRestored($0, record, faults) }
    let needed = others.count - record.acknowledgements + (faults.contains(.hearsTooFew) ? 0 : 1)
    guard heard.count < needed else { return nil }
    return .copies(others.filter { !heard.contains($0) }, missing: needed - heard.count)
  }

  /// Such a replica may have acknowledged writes that it no longer has, so its position proves nothing.
  private func wasRestored(_ node: NodeName, _ record: ServiceRecord, _ faults: ServiceFaults) -> Bool {
    if position(of: node)?.hasUnknownFork == true { return true }
    guard !faults.contains(.ignoresWatermark), let history = position(of: node),
      let newest = watermarks.filter({ $0.term == record.term }).max(by: { $0.position < $1.position })
    else { return false }
    return newest.holders?.contains(node) ?? false && !history.contains(newest)
  }

  /// Of a copy besides the registered leader's. One that leads all the same may go on to have writes acknowledged until it is demoted, so
  /// what it holds says nothing yet.
  private func position(of node: NodeName) -> History? {
    guard let copy = copies[node], copy.role != .leader else { return nil }
    return copy.history
  }

  private func reach(_ record: ServiceRecord, _ history: History, _ faults: ServiceFaults) -> Reach? {
    guard faults.contains(.comparesPositions) else { return record.reach(of: history) }
    return Reach(stretch: history.stretches.count, offset: history.end)
  }

  private func best(
    _ record: ServiceRecord, _ others: [NodeName], _ faults: ServiceFaults
  ) -> (node: NodeName, reach: Reach)? {
    func readiness(_ node: NodeName) -> Int { copies[node].map { $0.isFit ? ($0.isDelayed ? 1 : 2) : 0 } ?? 0 }
    let ranked: [(node: NodeName, reach: Reach)] = others.compactMap { node in
      guard let history = position(of: node) else { return nil }
      return reach(record, history, faults).map { (node, $0) }
    }
    return ranked.max { ($0.reach, readiness($0.node), $1.node) < ($1.reach, readiness($1.node), $0.node) }
  }

  /// This node cannot lead. A copy that could gets the lease, if enough are known to tell.
  private func handOnOrWait(
    _ me: NodeName, _ record: ServiceRecord, _ shortage: Shortage, _ faults: ServiceFaults
  ) -> Verdict {
    if let leader = copies[record.leader], record.leader != me,
      leader.isFit || leader.leads(record.term), isWhole(leader, record, faults)
    {
      return .handOn(to: record.leader)
    }
    let others = record.copies.filter { $0 != record.leader }
    guard self.shortage(record, others, faults) == nil, let better = best(record, others, faults), better.node != me,
      let other = copies[better.node], other.isFit, reachesWatermarks(other, record, faults)
    else { return .wait(shortage) }
    return .handOn(to: better.node)
  }

  /// The same copies; or the new leader alone, where too few are there to acknowledge its writes.
  private func successor(
    of record: ServiceRecord, _ me: NodeName, _ history: History, _ setup: ServiceSetup
  ) -> ServiceRecord {
    let reachable = record.copies.count { $0 != me && copies[$0]?.history?.isPrefix(of: history) ?? false }
    return record.successor(term, history, isAlone: reachable < record.acknowledgements && !setup.keepsReplica)
  }
}
