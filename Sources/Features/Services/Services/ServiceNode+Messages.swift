// Messages between the nodes of a service: the seal of a new term, the record, and the leader.

internal import Primitives

extension ServiceNode {
  mutating func tell(_ message: ServiceMessage) {
    for node in setup.nodes where node != me { effects.append(.send(message, to: node)) }
  }

  /// Messages may be lost: everything that lacks an answer is said again.
  mutating func sendAgain(_ now: Instant) {
    sendAt = now + setup.retry * Self.retriesPerLook
    if let ownTerm, let newest, newest > ownTerm { return stand(now) }
    switch phase {
    case .following: sendAt = .distantFuture
    case .standing(let candidacy):
      tell(.seal(candidacy.term))
      if let stamp = candidacy.retiredStamp(setup.voters) {
        retire(upTo: stamp)
        tell(.retired(stamp))
      }
    case .leading(let leadership):
      // A voter that has added the service again wants to be asked first.
      if setup.stopsWithLease, !leadership.isChosen, !leadership.isPromoted, now >= standsUntil { return stand(now) }
      if let proposal = leadership.proposal {
        tell(.write(proposal))
      } else {
        tell(.chosen(leadership.registered, running: copy.historyAsLeader))
        spreadWatermark(leadership, now)
        sendAt = now + setup.every
      }
    }
  }

  /// The term that this node tries to lead in, or leads in.
  private var ownTerm: Term? {
    switch phase {
    case .following: nil
    case .standing(let candidacy): candidacy.term
    case .leading(let leadership): leadership.registered.stamp.term
    }
  }

  /// Another node tries as well. Only one of them has the lease, so the one that still has it soon seals again.
  private mutating func heard(_ term: Term, _ now: Instant) {
    newest = max(newest ?? term, term)
    if let ownTerm, term > ownTerm { sendAt = min(sendAt, now + setup.retry) }
  }

  mutating func handle(_ message: ServiceMessage, from node: NodeName, _ now: Instant) {
    if isRemoving, node == voter.record?.leader { removal?.leaderHeardAt = now }
    switch message {
    case .seal(let term):
      guard term.node == node else { return }
      membersWithout.remove(node)
      sealed(term, now)
    case .write(let record):
      if Removal.mayVote(self, for: node, written: record) { wrote(record, from: node, now) }
    case .removing(let isNew): answerRemoval(of: node, isNew: isNew, now)
    case .removed(let stamp): removal?.votes[node] = .some(stamp)
    case .chosen(let record, let running): learned(record, running: running, now)
    case .retired(let stamp): retire(upTo: stamp)
    case .sealed(let term, let record, let watermark, let removedAfter, let isPaused):
      guard case .standing(var candidacy) = phase, candidacy.term == term else { return }
      // This node has used the term before, and its restored disk has forgotten that.
      if let record, record.stamp.term >= term {
        heard(record.stamp.term, now)
        return stand(now)
      }
      candidacy.add(
        vote: record, of: node, watermark: watermark, removedAfter: removedAfter, isPaused: isPaused == true)
      awaited.noteVote(of: node, now)
      if let watermark { raiseWatermark(to: watermark) }
      phase = .standing(candidacy)
    case .copy(let term, let report):
      guard case .standing(var candidacy) = phase, candidacy.term == term else { return }
      candidacy.add(report, of: node)
      awaited.noteReport(of: node, now)
      phase = .standing(candidacy)
    case .written(let stamp):
      guard case .leading(var leadership) = phase else { return }
      let isQuorum = leadership.add(vote: stamp, of: node, setup.voters)
      phase = .leading(leadership)
      guard isQuorum else { return }
      chose(leadership.registered)
      copy.checkAt = now
    case .refused(let promised): heard(promised, now)
    case .ask where isRemoving, .keep where isRemoving: break
    case .ask: effects.append(.send(.known(voter.accepted), to: node))
    case .keep(let record):
      let before = voter
      voter.adopt(record)
      if voter != before { effects.append(.persist(voter)) }
      effects.append(.send(.kept(record.stamp), to: node))
    case .known, .kept: break
    case .invite:
      invitedUntil = now + setup.patience
      restsUntil = now
    case .standby(let term, let isReady, let knowsLostWrites, let hasOwnWrites, let hasReplayDelay):
      guard term == ownTerm else { return }
      if case .leading(var leadership) = phase {
        // A member that does not tell may be delayed.
        leadership.note(node, hasReplayDelay: hasReplayDelay ?? true)
        phase = .leading(leadership)
      }
      standbys.note(
        node, knowsLostWrites: knowsLostWrites ?? false, hasOwnWrites: hasOwnWrites ?? false, every: setup.every, now)
      standbys.note(node, isReady: isReady, every: setup.every, now)
    case .stopping(let term): if term == voter.promised { sites.yieldsUntil = now + Self.restartGracePeriod }
    case .restarted(let term):
      if term == voter.promised, copy.divergedFrom == nil { (copy.source, copy.retryAt) = (nil, now) }
    case .placed(let term): placedAfter = term
    case .acknowledged(let watermark): raiseWatermark(to: watermark)
    case .transfer(let term, let payload): transfer = (term, payload)
    }
  }

  private mutating func retire(upTo stamp: Stamp) {
    let before = voter
    voter.retire(upTo: stamp)
    guard voter != before else { return }
    chosen = nil
    effects.append(.persist(voter))
  }

  /// Another node has the lease and wants to lead.
  private mutating func sealed(_ term: Term, _ now: Instant) {
    heard(term, now)
    let isNew = term != voter.promised
    guard voter.seal(term) else {
      if let promised = voter.promised { effects.append(.send(.refused(promised: promised), to: term.node)) }
      return
    }
    if isNew { effects.append(.persist(voter)) }
    let vote = ServiceMessage.sealed(
      term, record: voter.accepted, watermark: watermark, removedAfter: voter.removedAfter,
      isPaused: overrides.knowsPause ? true : nil)
    if Removal.mayVote(self, for: term.node) { effects.append(.send(vote, to: term.node)) }
    guard hasDatabase, isNew || copy.owed == nil else { return }
    if copy.source != term.node { copy.divergedFrom = nil }
    // A candidate does not wait until a failure of earlier is over.
    if isNew { copy.retryAt = now }
    // The same node may have restarted its database, and a replica connects to a new process only after `follow`.
    if isNew, copy.divergedFrom == nil { copy.source = nil }
    copy.owe(term)
  }

  private mutating func wrote(_ record: StampedRecord, from node: NodeName, _ now: Instant) {
    heard(record.stamp.term, now)
    let before = voter
    guard voter.accept(record) else {
      if let promised = voter.promised { effects.append(.send(.refused(promised: promised), to: node)) }
      return
    }
    if voter != before { effects.append(.persist(voter)) }
    effects.append(.send(.written(record.stamp), to: node))
  }

  private mutating func learned(_ record: StampedRecord, running: History?, _ now: Instant) {
    heard(record.stamp.term, now)
    leaderSeenAt = now
    let before = voter
    if voter.accept(record) {
      // This node may have missed the seal.
      if voter != before { effects.append(.persist(voter)) }
    } else if let promised = voter.promised, promised > record.stamp.term {
      // A candidate came and went. Until the leader seals anew, the copy here is of no use to it.
      effects.append(.send(.refused(promised: promised), to: record.stamp.term.node))
    }
    let isNew = chosen.map { record.stamp > $0.stamp } ?? true
    let isNewTerm = isNew && record.stamp.term != chosen?.stamp.term
    if isNew { adopt(chosen: record) }
    if let running, record.stamp == chosen?.stamp { copy.note(leaderHistory: running) }
    if isNewTerm, overrides.acceptsLoss, record.record.lossAccepted == record.record.term { copy.mayDiscard = true }
    let isLost = evidence.knowsLostWrites
    if hasDatabase || isLost, record.stamp.term.node != me {
      let answer = ServiceMessage.standby(
        record.stamp.term, isReady: Successors.isReady(self), knowsLostWrites: isLost ? true : nil,
        hasOwnWrites: evidence.hasOwnWrites ? true : nil,
        hasReplayDelay: copy.report?.hasReplayDelay == true)
      effects.append(.send(answer, to: record.stamp.term.node))
    }
    guard isNew else { return }
    if isNewTerm { overrides.forgetChoice() }
    guard record.record.leader != me else { return }
    triedSuccessor = nil
    if let term = placedAfter, record.record.term > term { placedAfter = nil }
    // Another has led since: a lease that is still here does not count any more.
    if ownTerm.map({ $0 < record.stamp.term }) ?? hasLease { handOn(to: record.record.leader, now) }
  }
}
