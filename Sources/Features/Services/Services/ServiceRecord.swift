// The record of a service: who led it last, with which history, and which copies count. It decides who may lead next, so that
// no acknowledged write is lost.

package import Primitives

package struct ServiceRecord: Hashable, Codable, Sendable {
  package var leader: NodeName
  /// The term with which the leader was promoted. It stays when the same leader wins the lease again.
  package var term: Term
  /// The history of the leader's data at its promotion.
  package var history: History
  /// The databases that count, with the leader, sorted.
  package private(set) var copies: [NodeName]
  /// How many of the others have each write before it is acknowledged. With 0 only the leader itself may lead again.
  package private(set) var acknowledgements: Int
  /// With which the copies sign in at the leader. See `RolePassword`.
  package internal(set) var secret: String
  /// The first of the terms that this leader has led in a row, on one disk. Nil in records of older releases.
  package var leadsSince: Term?
  /// The last term that began with `--accept-loss`.
  package var lossAccepted: Term?
  /// The term of the service's last first start. Earlier terms belong to a retired record. Nil in records of older releases.
  package var firstTerm: Term?
  /// `VoterLists.era` when the leader registered. Nil in records of older releases.
  package var era: UInt32?
  /// `ServiceSetup.boot` of the leader when it registered. Nil in records of older releases.
  package var boot: String?

  package init(
    leader: NodeName, term: Term, history: History, copies: [NodeName], acknowledgements: Int, secret: String = ""
  ) {
    self.secret = secret
    precondition(copies.contains(leader), "a leader's copy always counts")
    precondition((0..<copies.count).contains(acknowledgements), "more acknowledgements than copies")
    self.leader = leader
    self.term = term
    self.history = history
    self.copies = copies.sorted()
    self.acknowledgements = acknowledgements
  }

  package var commitRule: CommitRule {
    CommitRule(copies: copies.filter { $0 != leader }, acknowledgements: acknowledgements)
  }

  package func with(copies: [NodeName], acknowledgements: Int) -> ServiceRecord {
    var next = ServiceRecord(
      leader: leader, term: term, history: history, copies: copies, acknowledgements: acknowledgements, secret: secret)
    (next.leadsSince, next.lossAccepted, next.firstTerm) = (leadsSince, lossAccepted, firstTerm)
    (next.era, next.boot) = (era, boot)
    return next
  }

  /// The record as a leader with this setup registers it.
  func registered(under setup: ServiceSetup) -> ServiceRecord {
    var next: ServiceRecord = self
    (next.era, next.boot) = (setup.voters.era, setup.boot)
    return next
  }

  /// The lost majority may have had later records, with another leader or other synchronous replicas.
  package func predatesRecovery(of voters: VoterLists) -> Bool { era ?? 0 < voters.era }

  /// The leader's disk may be a restored one, and its synchronous replicas could tell.
  package func needsConfirmation(afterBoot boot: String?) -> Bool { acknowledgements > 0 && self.boot != boot }

  /// The record of the next promotion. With `isAlone` the new leader begins without synchronous replicas.
  func successor(_ term: Term, _ history: History, isAlone: Bool = false) -> ServiceRecord {
    var next = ServiceRecord(
      leader: term.node, term: term, history: history, copies: isAlone ? [term.node] : copies,
      acknowledgements: isAlone ? 0 : acknowledgements, secret: secret)
    // A record of an older release may have followed an accepted loss.
    (next.leadsSince, next.lossAccepted) = (term, leadsSince == nil ? self.term : lossAccepted)
    next.firstTerm = firstTerm
    return next
  }

  /// Whether the term is from before the service's last first start.
  func hasRetired(_ term: Term) -> Bool { firstTerm.map { term < $0 } ?? false }
}

package struct StampedRecord: Hashable, Codable, Sendable {
  package var stamp: Stamp
  package var record: ServiceRecord

  package init(_ stamp: Stamp, _ record: ServiceRecord) {
    self.stamp = stamp
    self.record = record
  }
}

/// One voter's state about one service. Every change is on the disk before it is answered.
package struct RecordVoter: Hashable, Codable, Sendable {
  /// The newest term that this voter has sealed. Its node is the only one with which the copy here replicates.
  package private(set) var promised: Term?
  package private(set) var accepted: StampedRecord?
  /// The service left this voter's configuration after this term, and no leader has written here since.
  package private(set) var removedAfter: Term?
  /// That removal was taken back before the service had ended here.
  private var hasOutlivedRemoval: Bool?

  package init(promised: Term? = nil, accepted: StampedRecord? = nil) {
    self.promised = promised
    self.accepted = accepted
  }

  /// The accepted record, unless the service was removed since.
  package var record: ServiceRecord? {
    guard let record = accepted?.record else { return nil }
    return removedAfter.map(record.hasRetired) ?? true ? record : nil
  }

  /// The record by which this node still fences and demotes its database.
  var managedRecord: ServiceRecord? { hasOutlivedRemoval == true ? accepted?.record : record }

  /// The vote for retiring the record. The promise stays, so terms never restart.
  package mutating func noteRemoval(isTakenBack: Bool = false) {
    hasOutlivedRemoval = isTakenBack && managedRecord != nil ? true : nil
    guard let term = accepted?.stamp.term else { return }
    removedAfter = max(promised ?? term, term)
  }

  /// A majority has retired the record with this stamp, and all earlier ones.
  mutating func retire(upTo stamp: Stamp) {
    guard let accepted, accepted.stamp <= stamp else { return }
    hasOutlivedRemoval = nil
    if record != nil { removedAfter = stamp.term }
  }

  /// From now on nothing of an older term counts here. False: a newer one was sealed already.
  package mutating func seal(_ term: Term) -> Bool {
    if let promised, term < promised { return false }
    promised = term
    return true
  }

  /// False: a newer term was sealed, or the same leader has written later.
  package mutating func accept(_ written: StampedRecord) -> Bool {
    if let promised, written.stamp.term < promised { return false }
    if let accepted, written.stamp < accepted.stamp { return false }
    promised = written.stamp.term
    (accepted, removedAfter, hasOutlivedRemoval) = (written, nil, nil)
    return true
  }

  /// Takes over what another voter has accepted: a new voter does so before its vote counts. That is no vote for the record.
  package mutating func adopt(_ known: StampedRecord) {
    if let accepted, known.stamp <= accepted.stamp { return }
    accepted = known
  }
}

/// Whose votes count. While they change there are two lists, and a quorum is a majority of each.
package struct VoterLists: Hashable, Sendable {
  package var old: [NodeName]
  package var new: [NodeName]
  /// Voters of the lists whose votes cannot be had: they have lost their disk, or have not been heard.
  package var oldMissing: Int
  package var newMissing: Int
  /// Grows with each `afloat recover`, except those of release 0.3.0. A quorum need not overlap one of an earlier era.
  package var era: UInt32 = 0

  package init(old: [NodeName], new: [NodeName], oldMissing: Int = 0, newMissing: Int = 0) {
    self.old = old
    self.new = new
    self.oldMissing = oldMissing
    self.newMissing = newMissing
  }

  package init(_ settled: [NodeName]) { self.init(old: settled, new: settled) }

  package func isQuorum(_ nodes: some Collection<NodeName>) -> Bool {
    isMajorityOfOld(nodes) && isMajorityOfNew(nodes)
  }

  package func isMajorityOfOld(_ nodes: some Collection<NodeName>) -> Bool {
    2 * old.count(where: nodes.contains) > old.count + oldMissing
  }

  package func isMajorityOfNew(_ nodes: some Collection<NodeName>) -> Bool {
    2 * new.count(where: nodes.contains) > new.count + newMissing
  }
}
