// The phases of one VIP at this node, and how the election's decisions move them.
//
//   idle → acquiring → holding → quietening → removing → idle
//              └─────────┴───────────┴── yield, carrier lost, stall ──→ idle
//
// The claim in the heartbeats stands from `acquiring` to the end of `removing`: the successor of a planned handover starts
// only after the address has gone here.

import Election
import Fitness
import Membership
import Primitives
import Wire

extension NodeCore {
  /// Does everything that is due for one VIP.
  mutating func step(_ vip: VIPIndex, now: Instant, effects: inout EffectBuffer) {
    let slot = vip.value
    // A decision can make another one due at once (a contest that is won, then a handover). Bounded by the phases.
    for _ in 0..<6 {
      if let failedUntil = vips[slot].failedUntil, now >= failedUntil { vips[slot].failedUntil = nil }
      if let unheardUntil = vips[slot].unheardUntil, now >= unheardUntil { vips[slot].unheardUntil = nil }
      if let until = vips[slot].heldUnheardUntil, now >= until { vips[slot].heldUnheardUntil = nil }
      vips[slot].rejoinAt = .distantFuture
      announceOwn(vip, now: now)
      if stepLease(vip, now: now, effects: &effects) { continue }
      // What the sleep brought is read first.
      if vips[slot].isClaimed, doubt?.isReading == true { break }
      if stepPhase(vip, now: now, effects: &effects) { continue }
      if case .removing = vips[slot].phase {
        vips[slot].claim.rest()
        break
      }
      let vacancy = vips[slot].claim.vacantSince == nil ? nil : vips[slot].claim.vacancyCause
      var standing = OwnStanding(
        holding: vips[slot].isClaimed, ineligible: ineligibility(vip, now: now), failback: vips[slot].failback,
        gainedAt: vips[slot].gainedAt, gainedByMove: vips[slot].gainedByMove,
        lease: isLeased(slot) ? vips[slot].lease : nil, refusedBy: refusing(vip),
        addresses: faults.contains(.addressesIgnored) ? 0 : vips[slot].addresses)
      (standing.advisory, standing.displaced) = (vips[slot].fitness.advisory, displacedHolders(vip, now: now))
      var decision = vips[slot].claim.decide(
        vip, own: standing, members: members, candidacies: candidacies, now: now)
      decision = decideForGroup(decision, vip, now: now)
      if !faults.isEmpty { decision = planted(decision, vip, standing) }
      if !vips[slot].isClaimed, !decision.isAcquisition { endLease(slot, now: now) }
      noteHolder(vip, vacancy: vacancy, now: now, effects: &effects)
      if returnIfFalseAlarm(vip, now: now, effects: &effects) { continue }
      guard carryOut(decision, vip, now: now, effects: &effects) else { break }
    }
    expireFalseAlarm(vip, now: now, effects: &effects)
    followChain(vip, now: now, effects: &effects)
    scheduleFalseAlarm(slot, now: now)
    announceIfDue(vip, now: now, effects: &effects)
    noteLeaseDeadline(slot, now: now)
    noteStep(slot)
  }

  /// Deadlines of the phase. True if the phase changed.
  private mutating func stepPhase(_ vip: VIPIndex, now: Instant, effects: inout EffectBuffer) -> Bool {
    switch vips[vip.value].phase {
    case .idle, .holding: return false
    case .acquiring:
      guard now >= vips[vip.value].acquireDeadline else { return false }
      addressFailed(vip, now: now, effects: &effects)
      return true
    case .quietening(let handover, let deadline):
      // A beaten or drained holder may hand over to a member that is only the last resort too.
      let own: Candidacy = candidacies[vip, selfIndex]
      let mayTake: Bool? = handover.to.map { to in
        let told: Candidacy = candidacies[vip, to]
        return told.eligible || own.isBeaten && told.knownGrades.isAvailable
          || handover.cause == .drained(selfIndex) && told.knownGrades.mayRelieve(own.knownGrades)
      }
      if let to = handover.to, !members.isAlive(to) || mayTake == false {
        vips[vip.value].phase = .holding
        effects.append(.handoverCancelled(vip))
        return true
      }
      guard now >= deadline else { return false }
      startRemoval(vip, handover, now: now, effects: &effects)
      return true
    case .removing(let handover, let deadline):
      guard now >= deadline else { return false }
      finishRelease(vip, handover, now: now, effects: &effects)
      return true
    }
  }

  /// True if the decision changed something, so that the next one is worth asking for.
  private mutating func carryOut(
    _ decision: Decision, _ vip: VIPIndex, now: Instant, effects: inout EffectBuffer
  ) -> Bool {
    switch decision {
    case .nothing: return false
    case .announceAgain:
      if !faults.contains(.noAnnouncementAfterHeal), vips[vip.value].announcements.next != .distantFuture {
        vips[vip.value].announcements.startBurst(now: now)
      }
      return true
    case .defend:
      if vips[vip.value].announcements.next != .distantFuture, liveUntil(vip) != nil { effects.append(.announce(vip)) }
      return false
    case .acquire(let cause):
      // A lease knows better than this node's hearing whether another still has it.
      guard !isReading, isLeased(vip.value) || now >= takeNotBefore else {
        evaluateAllWanted = true
        return false
      }
      guard !isLeased(vip.value) || seekLease(vip.value, now: now) else { return false }
      acquire(vip, cause: cause, now: now, effects: &effects)
      return true
    case .yield(let cause):
      if faults.contains(.lowerRankStays) { return false }
      drop(vip, cause: cause, now: now, effects: &effects)
      return true
    case .handOver(let to, let cause, let quieten):
      guard vips[vip.value].phase == .holding else { return false }
      // Most stalls pass, so they must not cost the open connections.
      let mayRecover = isBalancerStalled && ineligibility(vip, now: now) == .requirementsUnmet(strict: false)
      beginHandover(vip, Handover(to: to, cause: cause), quieten: quieten || mayRecover, now: now, effects: &effects)
      return true
    case .giveWay(let to):
      guard vips[vip.value].phase == .holding else { return false }
      let winner = candidacies[vip, to]
      vips[vip.value].fitness.noteLoss(to: winner.knownGrades, now: now)
      for part in vips[vip.value].group where part != vip {
        vips[part.value].fitness.noteLoss(to: candidacies[part, to].knownGrades, now: now)
      }
      beginHandover(
        vip, Handover(to: to, cause: .becameIneligible(selfIndex)), quieten: true, now: now,
        effects: &effects)
      return true
    case .giveUp(let cause):
      guard vips[vip.value].phase == .holding || vips[vip.value].phase == .acquiring else { return false }
      startRemoval(vip, Handover(to: nil, cause: cause), now: now, effects: &effects)
      return true
    }
  }

  /// To whom no failback goes.
  func refusing(_ vip: VIPIndex) -> MemberIndex? {
    let record = vips[vip.value]
    guard let member = record.refusedBy else { return nil }
    return candidacies[vip, member].toldAt <= record.gainedAt ? member : nil
  }

  // MARK: Transitions

  private mutating func acquire(_ vip: VIPIndex, cause: TransitionCause, now: Instant, effects: inout EffectBuffer) {
    let slot = vip.value
    precondition(vips[slot].phase == .idle, "a VIP is acquired from idle only")
    var silence = TimeSpan.zero
    if case .holderDead(let member) = cause {
      silence = now - members[member].evidenceAt
      vips[slot].secondBurstAt = now + ElectionLimits.deafRivalGrace
    }
    if case .moved = cause {
      vips[slot].gainedByMove = true
      vips[slot].fitness.forgetFaults()
    } else if vips[slot].alarm.keepsUntil == nil {
      vips[slot].gainedByMove = false
    }
    vips[slot].phase = .acquiring
    vips[slot].gainedAt = now
    vips[slot].acquiresPending += 1
    vips[slot].holderSeen = selfIndex
    vips[slot].since = now
    vips[slot].cause = cause
    vips[slot].refusedBy = nil
    if let named = vips[slot].awaitedSuccessor, cause == .holderReleased(selfIndex) {
      // It may not know the VIP any more, and each time costs a detection time without a holder.
      vips[slot].refusedBy = named
    }
    vips[slot].awaitedSuccessor = nil
    if faults.contains(.announcesEarly) { vips[slot].announcements.startBurst(now: now) }
    let window: TimeSpan? = noteTakeover(vip, cause: cause, now: now)
    headChain(vip, cause: cause, now: now, effects: &effects)
    effects.append(.acquire(vip, cause: cause))
    effects.append(.event(NodeEvent(.vipGained(vip), cause: cause, elapsed: silence, revertsWithin: window)))
    sendWanted = true
  }

  /// The system refused the address, or the shell does not answer. The removal is asked for all the same: it comes after
  /// whatever the shell is still at.
  mutating func addressFailed(_ vip: VIPIndex, now: Instant, effects: inout EffectBuffer) {
    effects.append(.event(NodeEvent(.vipAddressFailed(vip), cause: .addressFailed)))
    let failures = vips[vip.value].addressFailures
    vips[vip.value].failedUntil = now + ElectionLimits.addressRetry(failures: failures)
    vips[vip.value].addressFailures = failures + 1
    announceOwn(vip, now: now)
    let successor = VIPClaim.successor(vip, members, candidacies, now)
    startRemoval(vip, Handover(to: successor, cause: .addressFailed), now: now, effects: &effects)
  }

  /// The connections stay even without a known successor, because the lost routes may carry the heartbeats and the tunnel too.
  private func outlastsRoute(_ vip: VIPIndex) -> Bool {
    vips[vip.value].isUnrouted && vips[vip.value].isGated && !vips[vip.value].needsLease && !leaving
  }

  /// Lets go at once. A rival that it yields to is told: it may never have heard of this claim, and must announce anew.
  mutating func drop(_ vip: VIPIndex, cause: TransitionCause, now: Instant, effects: inout EffectBuffer) {
    let slot = vip.value
    if case .quietening = vips[slot].phase { effects.append(.handoverCancelled(vip)) }
    vips[slot].phase = .idle
    vips[slot].announcements.stop()
    let keeps: Bool = survivesDrop(vip, cause: cause, now: now)
    let window: TimeSpan? = keeps ? timeToRegain(vip, now: now) : nil
    if !faults.contains(.keepsAddress) {
      vips[slot].releasesPending += 1
      if keeps || outlastsRoute(vip) { effects.append(.keepConnections(vip, gently: false)) }
      effects.append(.release(vip, cause: cause))
    }
    endLease(slot, now: now)
    effects.append(.event(NodeEvent(.vipLost(vip), cause: cause, revertsWithin: window)))
    vips[slot].cause = cause
    switch cause {
    case .yielded(let rival), .yieldedUnheard(let rival):
      noteRelease(
        vips[slot].nameHash, successor: rival,
        Handover(to: rival, cause: cause, keepsConnections: keeps && rival == vips[slot].alarm.displaced?.member))
    default: break
    }
    sendWanted = true
    announceOwn(vip, now: now)
  }

  mutating func dropAll(cause: TransitionCause, now: Instant, effects: inout EffectBuffer) {
    for slot in 0..<vipCount where vips[slot].isClaimed {
      // Its release is under way already. The successor is told when the address has gone, as ever: the cable may be
      // back sooner.
      if case .removing = vips[slot].phase { continue }
      if cause == .noCarrier, keepsWithoutCarrier(slot) { continue }
      drop(VIPIndex(slot), cause: cause, now: now, effects: &effects)
    }
  }

  mutating func beginOneHandover(
    _ vip: VIPIndex, _ handover: Handover, quieten: Bool, now: Instant, effects: inout EffectBuffer
  ) {
    guard quieten, let to = handover.to else {
      startRemoval(vip, handover, now: now, effects: &effects)
      return
    }
    // Nobody has to wait for what is in flight where it can end here while the successor serves.
    if vips[vip.value].keepsConnections, candidacies[vip, to].passesUnknown, !leaving {
      var handover = handover
      handover.keepsConnections = true
      startRemoval(vip, handover, now: now, effects: &effects)
      return
    }
    vips[vip.value].phase = .quietening(handover, deadline: now + ElectionLimits.quietenDeadline)
    effects.append(.handoverStarting(vip, to: to, deadline: ElectionLimits.quietenDeadline))
  }

  mutating func startRemoval(_ vip: VIPIndex, _ handover: Handover, now: Instant, effects: inout EffectBuffer) {
    let slot = vip.value
    vips[slot].phase = .removing(handover, deadline: now + ElectionLimits.removalDeadline)
    vips[slot].announcements.stop()
    vips[slot].swapStartedAt = now
    vips[slot].releasesPending += 1
    if handover.keepsConnections { joinChain(vip) }
    if handover.keepsConnections || outlastsRoute(vip) {
      if case .drained = handover.cause {
        effects.append(.keepConnections(vip, gently: true))
      } else {
        effects.append(.keepConnections(vip, gently: false))
      }
    }
    effects.append(.release(vip, cause: handover.cause))
    // Behind the shut gate the address answers nobody: the successor may know at once.
    if vips[slot].isGated || faults.contains(.releaseBeforeRemoval) {
      finishRelease(vip, handover, now: now, effects: &effects)
    }
  }

  /// This node answers no more: now the successor may know.
  mutating func finishRelease(_ vip: VIPIndex, _ handover: Handover, now: Instant, effects: inout EffectBuffer) {
    let slot = vip.value
    var successor = handover.to
    if successor.map({ !members.isAlive($0) || !candidacies[vip, $0].eligible }) ?? true {
      // Where nobody is eligible one that misses only what is required takes it.
      successor =
        VIPClaim.successor(vip, members, candidacies, now, with: vips[slot].addresses)
        ?? namedLastResort(of: handover, vip) ?? VIPClaim.successor(vip, members, candidacies, now) ?? successor.flatMap
      { members.isAlive($0) ? $0 : nil }
        ?? VIPClaim.bestHeard(vip, members, candidacies, now)
    }
    vips[slot].phase = .idle
    endLease(slot, now: now)
    vips[slot].claim.reserve(
      for: successor, cause: handover.cause, otherwise: .holderReleased(selfIndex), until: now + detectionTime, now: now
    )
    vips[slot].awaitedSuccessor = successor
    effects.append(.event(NodeEvent(.vipLost(vip), cause: handover.cause)))
    vips[slot].cause = handover.cause
    noteRelease(vips[slot].nameHash, successor: successor, handover)
    announceOwn(vip, now: now)
    sendWanted = true
  }

  /// It was chosen because it has this node's addresses, so it comes before an eligible member with other ones.
  private func namedLastResort(of handover: Handover, _ vip: VIPIndex) -> MemberIndex? {
    guard let to: MemberIndex = handover.to, handover.cause.isPlanned, members.isAlive(to) else { return nil }
    let told: Candidacy = candidacies[vip, to]
    return told.knownGrades.isAvailable && told.hasAddresses(vips[vip.value].addresses) ? to : nil
  }

  mutating func noteRelease(_ nameHash: UInt64, successor: MemberIndex?, _ handover: Handover) {
    noticeSerial &+= 1
    let onWire: ReleaseNotice.Cause =
      switch handover.cause {
      case .moved: .moved
      case .drained: .draining
      case .failback: .failback
      case .shutdown: .shutdown
      case .becameIneligible, .addressFailed: .ineligible
      default: .unsaid
      }
    notices[Int(noticeSerial) % PendingNotice.limit] = PendingNotice(
      notice: ReleaseNotice(
        vip: nameHash, successor: successor.map { members[$0].nameHash } ?? 0, serial: noticeSerial,
        cause: onWire, keepsConnections: handover.keepsConnections),
      repeatsLeft: ElectionLimits.releaseRepeats)
    hasNotices = true
  }

  // MARK: What others see, and what this node sees

  private mutating func noteHolder(
    _ vip: VIPIndex, vacancy: TransitionCause?, now: Instant, effects: inout EffectBuffer
  ) {
    let slot = vip.value
    guard !vips[slot].isClaimed else { return }
    let holder = VIPClaim.holder(vip, members, candidacies)
    guard holder != vips[slot].holderSeen else { return }
    let previous = vips[slot].holderSeen
    vips[slot].holderSeen = holder
    noteChange(inGroupOf: vip)
    vips[slot].since = now
    // A member that does not hear the holder itself is to know.
    vips[slot].urgentRepeats = max(vips[slot].urgentRepeats, 1)
    hasNews = true
    guard let holder else {
      vips[slot].cause = vips[slot].claim.vacancyCause
      return
    }
    let cause: TransitionCause =
      switch vacancy {
      case nil, .vacant, .some(.none), .holderReleased:
        // The successor may have spoken before this node missed the holder.
        if let previous, previous != selfIndex, !members.isAlive(previous) {
          .holderDead(previous)
        } else {
          .observed(holder)
        }
      case .some(let known): known
      }
    vips[slot].cause = cause
    effects.append(.event(NodeEvent(.vipHeldBy(vip, holder), cause: cause)))
    if vips[slot].awaitedSuccessor == holder {
      effects.append(
        .event(NodeEvent(.handoverDone(vip, holder), cause: cause, elapsed: now - vips[slot].swapStartedAt)))
    }
    vips[slot].awaitedSuccessor = nil
  }

  private mutating func announceIfDue(_ vip: VIPIndex, now: Instant, effects: inout EffectBuffer) {
    let slot = vip.value
    if now >= vips[slot].secondBurstAt {
      vips[slot].secondBurstAt = .distantFuture
      // If this node is deaf, the former holder has defended the VIP until now, and its release does not arrive here.
      if hasClaimedAlone(vip) { announceAgain(slot, now: now) }
    }
    guard now >= vips[slot].announcements.next else { return }
    if !isDeaf(vip) { effects.append(.announce(vip)) }
    vips[slot].announcements.announced(now: now, refresh: vips[slot].announce)
  }
}
