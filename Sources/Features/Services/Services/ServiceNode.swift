// One service at one node, as one value: its vote about the record, its copy of the data, and its time as the leader. Events go in,
// effects come out. It knows leases only as "this node has it": safety rests on the record, also if two nodes think so.

package import Primitives

package struct ServiceNode: Sendable {
  package let me: NodeName
  package internal(set) var setup: ServiceSetup
  package internal(set) var voter: RecordVoter
  package internal(set) var phase = ServicePhase.following
  package internal(set) var hasLease = false
  /// The newest record that is known to be chosen.
  package internal(set) var chosen: StampedRecord?
  /// The reason why this node cannot lead yet, as long as it stands.
  package internal(set) var shortage: Shortage?
  package internal(set) var overrides: OperatorOverrides
  package internal(set) var isDraining = false
  var drainedMembers: Set<NodeName> = []
  var isStopping = false
  var isUnroutable = false
  var sites = SiteComparison()
  package internal(set) var copy = LocalCopy()
  package internal(set) var watermark: Watermark?
  /// When to send `tick`.
  package internal(set) var wakeAt = Instant.distantFuture

  let faults: ServiceFaults
  /// The newest term that this node has heard of.
  var newest: Term?
  /// Until then this node does not stand for the lease: it has just handed it on.
  var restsUntil = Instant(nanoseconds: .min)
  /// Until then it waits for a verdict, and then for the promotion.
  var standsUntil = Instant.distantFuture
  var sendAt = Instant.distantFuture
  var awaited: AwaitedReports = AwaitedReports()
  var stands = false
  /// Until then it stands because another node wants it to.
  var invitedUntil = Instant(nanoseconds: .min)
  /// Since when this node has had the lease.
  var leasedAt = Instant(nanoseconds: .min)
  /// The last sign of a leader, or this node's first event.
  var leaderSeenAt: Instant?
  var standbys = Standbys()
  /// An operator moved the service here from the leader of this term. Nil once another node has led since.
  var placedAfter: Term?
  /// The last handover went there. Nil once another node has led since.
  var triedSuccessor: NodeName?
  /// No failback begins here before then.
  var failbackAt = Instant(nanoseconds: .min)
  var failbackPause = TimeSpan.zero
  /// Whose process served last, and under which term: it may go on at once.
  var served: (start: String, term: Term)?
  /// The leader sends its next watermark then.
  var watermarkAt = Instant(nanoseconds: .min)
  /// The process that has led in a term, and one that began below that term's watermark.
  var promoted: (start: String, term: Term)?
  var rolledBack: (start: String?, term: Term)?
  /// Since then this node has waited for its replicas' positions, in one candidacy or several.
  var comparesSince: Instant?
  /// From the leader of that term, for the next promotion.
  var transfer: (after: Term, payload: String)?
  var grace: LeaseGrace = .unknown
  var removal: Removal?
  /// Members under release 0.3.0 whose last reports lacked the service.
  var membersWithout: Set<NodeName> = []
  var effects: [ServiceEffect] = []

  package init(
    _ me: NodeName, _ setup: ServiceSetup, voter: RecordVoter = RecordVoter(), watermark: Watermark? = nil,
    isPaused: Bool = false, faults: ServiceFaults = []
  ) {
    self.me = me
    self.setup = setup
    self.voter = voter
    self.watermark = watermark
    overrides = OperatorOverrides(me, isPaused: isPaused, faults)
    self.faults = faults
    newest = voter.promised
  }

  var hasDatabase: Bool { setup.databases.contains(me) }
  /// False on the node that is exempt from the pause.
  package var isPaused: Bool { overrides.isPaused }
  var mayLead: Bool { hasDatabase && !setup.neverLeading.contains(me) }

  package mutating func handle(_ event: ServiceEvent, now: Instant) -> [ServiceEffect] {
    switch event {
    case .leaseGained:
      hasLease = true
      leasedAt = now
      if case .following = phase { stand(now) }
    case .leaseLost:
      (hasLease, sites.restartsUntil) = (false, nil)
      endHook()
      stepDown()
    case .message(let message, let node): handle(message, from: node, now)
    case .hookEnded(let hook, let outcome, let report): ended(hook, outcome, report, now)
    case .databaseEnded:
      copy.report = nil
      lostDatabase(hasExited: true, now)
    case .move(let node): move(to: node, isOrdered: true, now)
    case .paused(let isPaused):
      if !isPaused, Removal.isDueAtResume(self) {
        voter.noteRemoval()
        effects.append(.persist(voter))
      }
      overrides.setPaused(isPaused)
    case .checkDue: copy.checkAt = now
    case .draining(let isDraining): self.isDraining = isDraining
    case .drainedMembers(let nodes): drainedMembers = nodes
    case .removing(let isRemoving): setRemoving(isRemoving, now)
    case .membersWithout(let lacks): membersWithout = membersWithout.union(lacks.keys).filter { lacks[$0] ?? true }
    case .removed:
      voter.noteRemoval()
      return [.persist(voter)]
    case .stopping:
      isStopping = true
      holdBackWorseSites()
    case .shutDown: shutDown(now)
    case .unservedNames(let counts):
      for node in setup.databases where !siteAllowsFailback(to: node) { sites.unhealthyAt[node] = now }
      sites.unserved = counts
      holdBackWorseSites()
    case .unroutable(let isUnroutable): self.isUnroutable = isUnroutable
    case .replaceSecret(let secret): replaceSecret(by: secret, now)
    case .choose(let node, let acceptsLoss):
      overrides.choose(node, acceptsLoss: acceptsLoss, setup, now)
      if node == me { restsUntil = min(restsUntil, now) }
      // The present record may still count replicas with the discarded writes.
      if overrides.isResuming, case .leading = phase { stand(now) }
    case .continueAlone:
      guard case .leading(var leadership) = phase else { break }
      leadership.mayContinueAlone = true
      (phase, copy.checkAt) = (.leading(leadership), now)
    case .command(let command):
      guard hasDatabase, !overrides.knowsPause else { break }
      (copy.command, copy.commandEnds, copy.retryAt) = (command, now + setup.choiceLifetime, now)
    case .tick: break
    }
    proceed(now)
    defer { effects = [] }
    return effects
  }

  /// Does whatever the state asks for now, and says when to look again.
  private mutating func proceed(_ now: Instant) {
    if case .leading = phase { leaderSeenAt = now } else if leaderSeenAt == nil || isPaused { leaderSeenAt = now }
    if overrides.advance(phase, running: copy.running, now) { effects.append(.endPause) }
    copy.note(isPaused: isPaused, now)
    // A paused leader would shut its gate for the handover, and then stop nothing.
    if isPaused, case .leading(var leadership) = phase, leadership.handover?.hasBegun == false {
      leadership.handover = nil
      phase = .leading(leadership)
    }
    if now >= copy.commandEnds, copy.running == nil { copy.command = nil }
    // A replica's objection may arrive after the operator's choice.
    if overrides.acceptsLoss, !overrides.isResuming, case .leading = phase, standbys.needChoice(now) { stand(now) }
    if now >= sendAt { sendAgain(now) }
    if case .standing(let candidacy) = phase { judge(candidacy, now) }
    leaveIfNeeded(now)
    leaveMakeshiftSite(now)
    failBack(now)
    setGate(now)
    advanceRemoval(now)
    advanceGrace(now)
    if copy.running == nil, let hook = HookChoice.next(for: self, now) {
      copy.running = hook
      copy.isRunningStale = false
      if case .promote = hook { (copy.mayRun, copy.wasPrimary) = (true, true) }
      copy.isStopPatient = hook == .demote && HookChoice.mayWaitForStop(self)
      if hook == .demote { carryRollbackOver() }
      // The last report is void: a lease that comes meanwhile does not find a leader here.
      if hook == .demote || hook == .restart { copy.report = nil }
      // A leader keeps its lease meanwhile, and stands again afterwards.
      if hook == .restart { stepDown() }
      effects.append(.run(hook))
    }
    let wanted = LeaseWish.stands(self, now)
    if wanted != stands {
      stands = wanted
      effects.append(.standForLease(wanted))
    }
    let lookAt = copy.retryAt > now ? copy.retryAt : copy.checkAt
    wakeAt = min(sendAt, hasDatabase && copy.running == nil ? lookAt : .distantFuture)
    for end in [restsUntil, invitedUntil, sites.yieldsUntil, graceEnds, removal?.askAt ?? now] where now < end {
      wakeAt = min(wakeAt, end)
    }
    hurryStopIfNeeded(now)
  }

  /// Seals a new term everywhere, beginning here.
  mutating func stand(_ now: Instant) {
    guard hasLease, hasDatabase else { return }
    stepDown()
    let term = Term(counter: (newest?.counter ?? 0) + 1, node: me)
    newest = term
    var candidacy = Candidacy(term)
    let isNewer = voter.seal(term)
    precondition(isNewer, "a term of its own that this node has promised not to follow")
    effects.append(.persist(voter))
    candidacy.add(vote: voter.accepted, of: me, watermark: watermark, removedAfter: voter.removedAfter)
    if let report = copy.report, report.role == .leader { candidacy.add(report, of: me) } else { copy.owe(term) }
    (phase, awaited) = (.standing(candidacy), AwaitedReports(since: now))
    tell(.seal(term))
    sendAt = now + setup.retry * Self.retriesPerLook
    standsUntil = (setup.stopsWithLease ? max(now, leasedAt + setup.endsWithin) : now) + setup.patience
  }

  /// Messages are lost less often than looks at a database are due.
  static let retriesPerLook: Int64 = 5

  private mutating func judge(_ candidacy: Candidacy, _ now: Instant) {
    if awaitsRestart(candidacy, now) { return }
    // The data remembers terms that these voters never knew.
    if candidacy.record(setup.voters) == nil, let mark = candidacy.newestMark, mark >= candidacy.term {
      newest = max(newest ?? mark, mark)
      return stand(now)
    }
    switch verdict(candidacy, now) {
    case .wait(let shortage):
      self.shortage = shortage
      // A replica that was found to be ahead must be waited for in the next candidacy too.
      if shortage == .restored { comparesSince = nil }
      if case .positions = shortage {
        comparesSince = comparesSince ?? now
        standsUntil = max(standsUntil, now + setup.retry)
      }
      let isOwnRunning: Bool = candidacy.copies[me] == nil && copy.running != nil
      if shortage.awaitsReports, awaited.isHookRunning(setup, isOwnRunning: isOwnRunning, now) {
        standsUntil = max(standsUntil, now + setup.patience / 2)
      }
      if now >= standsUntil { handOn(to: nil, now) }
    case .handOn(let node):
      comparesSince = nil
      // An invitation from a failed leader would be an automatic failover.
      let needsOperator = setup.isPinned && !isDraining && candidacy.newest?.leader == me && overrides.chosenNode == nil
      handOn(to: needsOperator ? nil : node, now)
    case .resume(let record):
      lead(
        Leadership(
          StampedRecord(Stamp(candidacy.term), record.registered(under: setup)), isPromoted: true,
          openAt: hasServed(record) ? 0 : nil), now)
    case .promote(let record):
      guard Removal.mayLead(self, after: candidacy.newest) else { return handOn(to: nil, now) }
      guard overrides.allowPromotion(to: record, candidacy, setup.voters) else {
        // The node of `resume --from` needs the lease.
        if now >= standsUntil { handOn(to: nil, now) }
        return
      }
      if let last = candidacy.record(setup.voters), !LeaseWish.mayFollow(self, last), leasedAt >= invitedUntil {
        return handOn(to: last.leader, now)
      }
      // A drained node may have won the lease only because it was up first.
      let skipped: Set<NodeName> = drainedMembers.union([triedSuccessor ?? me])
      if isDraining, leasedAt >= invitedUntil, !overrides.namesThisNode,
        let other = candidacy.alternative(setup, but: skipped)
      {
        triedSuccessor = other
        return handOn(to: other, now)
      }
      if candidacy.newest?.leader != me { sites.isMakeshift = placedAfter == nil && !overrides.namesThisNode }
      if transfer?.after != candidacy.newest?.term { transfer = nil }
      if record.lossAccepted == record.term { standbys.forgetObjections() }
      lead(Leadership(StampedRecord(Stamp(candidacy.term), record.registered(under: setup)), isPromoted: false), now)
    }
  }

  /// The running database process has served clients under this record.
  private func hasServed(_ record: ServiceRecord) -> Bool {
    served.map { $0.term == record.term && $0.start == copy.report?.start } ?? false
  }

  private func verdict(_ candidacy: Candidacy, _ now: Instant) -> Verdict {
    if setup.stopsWithLease {
      return candidacy.verdictByLease(
        me, setup, isTimeOver: now >= leasedAt + setup.endsWithin, chosen: overrides.chosenNode, faults: faults)
    }
    let usual = candidacy.verdict(
      me, setup, chosen: overrides.chosenNode, knowsProcess: candidacy.newest.map(knowsProcess) ?? false,
      waited: comparesSince.map { now - $0 } ?? .zero, faults: faults)
    return overrides.verdict(usual, candidacy, setup, hasObjections: standbys.needChoice(now))
  }

  private mutating func lead(_ leadership: Leadership, _ now: Instant) {
    var leadership = leadership
    copy.checkAt = now
    if setup.stopsWithLease {
      // Nobody acknowledges anything, and there is nothing to look at before the start.
      leadership.appliedRule = leadership.record.commitRule
      if !leadership.isPromoted { copy.checkAt = now + setup.every }
    }
    (shortage, comparesSince, sites.restartsUntil) = (nil, nil, nil)
    overrides.forgetChoice()
    copy.mayDiscard = false
    phase = .leading(leadership)
    standsUntil = now + setup.patience
    propose(now)
  }

  /// Writes what the leadership proposes, here first.
  mutating func propose(_ now: Instant) {
    guard case .leading(var leadership) = phase, let proposal = leadership.proposal else { return }
    sendAt = now + setup.retry * Self.retriesPerLook
    guard voter.accept(proposal) else { return stand(now) }
    effects.append(.persist(voter))
    tell(.write(proposal))
    if leadership.add(vote: proposal.stamp, of: me, setup.voters) { chose(leadership.registered) }
    phase = .leading(leadership)
  }

  mutating func chose(_ record: StampedRecord) {
    adopt(chosen: record)
    tell(.chosen(record, running: copy.historyAsLeader))
  }

  mutating func adopt(chosen record: StampedRecord) {
    if record.record.term != chosen?.record.term { copy.forgetComparison() }
    if record.stamp.term != chosen?.stamp.term { sites.yieldsUntil = Instant(nanoseconds: .min) }
    chosen = record
    comparesSince = nil
    dropWatermark(voidedBy: record.record)
  }

  /// In strict mode a leader without a synchronous replica admits no client.
  package var waitsForReplica: Bool {
    guard case .leading(let leadership) = phase else { return false }
    return setup.isStrict && leadership.record.acknowledgements == 0
  }

  private mutating func setGate(_ now: Instant) {
    guard hasLease, case .leading(var leadership) = phase else { return }
    if leadership.isOpen, waitsForReplica {
      leadership.isOpen = false
      phase = .leading(leadership)
      effects.append(.shutGate)
    }
    guard !leadership.isOpen, !waitsForReplica, leadership.mayOpen(copy.report, faults) else { return }
    // As long as no client has written here, the operator can still keep the newer data without any loss.
    guard hasServed(leadership.record) || watermark?.term == leadership.record.term || !standbys.knowOfLostWrites(now)
    else { return }
    leadership.isOpen = true
    phase = .leading(leadership)
    if let report = copy.report { served = (report.start, leadership.record.term) }
    effects.append(.openGate)
  }

  /// The database goes on, cut off. If the same node wins again within the grace period, nothing restarts.
  mutating func stepDown() {
    if case .leading(let leadership) = phase, leadership.isOpen { effects.append(.shutGate) }
    phase = .following
    sendAt = .distantFuture
    shortage = nil
  }

  /// - Parameter rest: so long this node leaves the lease to others.
  mutating func handOn(to node: NodeName?, rest: TimeSpan? = nil, _ now: Instant) {
    endHook()
    stepDown()
    (hasLease, sites.restartsUntil) = (false, nil)
    restsUntil = now + (rest ?? setup.patience)
    if let node { effects.append(.send(.invite, to: node)) }
    effects.append(.handLease(to: node))
  }

  /// A service that ends with its lease does not wait for a hook that takes long.
  private mutating func endHook() {
    guard setup.stopsWithLease, let running = copy.running, running != .demote,
      copy.report?.role != .follower || running != .check
    else { return }
    effects.append(.interruptHook)
  }

  /// The service ended: a copy that has everything leads sooner than this one starts again.
  mutating func lostDatabase(hasExited: Bool = false, _ now: Instant) {
    guard case .leading(var leadership) = phase, leadership.isPromoted else { return }
    // Nobody takes over. The node stands again when an operator has started the database, which may then have other data.
    if isPaused { return handOn(to: nil, rest: setup.retry, now) }
    // It was told to end. Its copies have everything by now, so the next leader need not wait until it runs again as a follower.
    if let handover = leadership.handover, handover.hasBegun {
      if !setup.stopsWithLease, !copy.needsTransfer { handOn(to: handover.successor, now) }
      return
    }
    let rule = leadership.record.commitRule
    let replicas = Successors.replicasAfterEnd(on: self, of: leadership)
    if setup.stopsWithLease, !standbys.isEmpty(now) {
      // Processes that are left of the service end first.
      leadership.handover = Handover(isAfterFailure: true)
      begin(&leadership, now)
      phase = .leading(leadership)
    } else if rule.acknowledgements > 0, leadership.isOpen, !replicas.isEmpty {
      let best = copy.flushed.filter { replicas.contains($0.key) }.max { ($0.value, $1.key) < ($1.value, $0.key) }?
        .key
      guard hasExited, copy.needsTransfer, best != nil else { return handOn(to: best, now) }
      // A package update stops the server in order, so `demote` can still collect the transfer.
      leadership.handover = Handover(successor: best)
      begin(&leadership, now)
      phase = .leading(leadership)
    } else {
      if setup.spansSites, !setup.stopsWithLease, replicas.isEmpty {
        sites.restartsUntil = now + Self.restartGracePeriod
      }
      stepDown()
      stand(now)
    }
  }
}
