// This node's own line in the table of candidacies: its eligibility, its grades, and the priority that follows from them.

internal import Election
internal import Fitness
internal import Membership
internal import Primitives

extension NodeCore {
  /// Keeps this node's own line in the table true; ranks compare what is announced.
  mutating func announceOwn(_ vip: VIPIndex, now: Instant) {
    let slot: Int = vip.value
    let reason: Ineligibility? = ineligibility(vip, now: now)
    let position: VIPPosition = vips[slot].isClaimed ? .holder : (reason == nil ? .candidate : .idle)
    let wasDeaf: Bool = isDeaf(vip)
    let before: Candidacy = candidacies[vip, selfIndex]
    let grades: Grades? = vips[slot].fitness.isGraded ? ownGrades(vip, reason, now: now) : nil
    let priority: UInt16 = grades.flatMap { loweredPriority(vip, $0, now: now) } ?? vips[slot].priority
    let hasNewGrades: Bool = candidacies.grade(vip, of: selfIndex, grades)
    if candidacies.announce(
      vip, by: selfIndex, priority: priority, position: position, eligible: reason == nil, now: now)
      || hasNewGrades
    {
      vips[slot].urgentRepeats = ElectionLimits.releaseRepeats
      hasNews = true
      noteChange(inGroupOf: vip)
    }
    if before.mayBeDeaf, vips[slot].isClaimed, !before.knownGrades.faults.isEmpty, grades?.faults.isEmpty == true {
      // A member that has displaced this one yields now, or after its grace. Its release does not arrive here.
      announceAgain(slot, now: now + detectionTime)
      vips[slot].secondBurstAt = now + ElectionLimits.deafRivalGrace
    }
    if before.awaitsRules, !candidacies[vip, selfIndex].awaitsRules, hasClaimedAlone(vip),
      now + detectionTime >= vips[slot].secondBurstAt || vips[slot].secondBurstAt == .distantFuture
    {
      // The former holder has defended the VIP until this verdict, and the second burst has come too early.
      announceAgain(slot, now: now + detectionTime)
    }
    if wasDeaf, !isDeaf(vip) {
      // The gate opens with a heartbeat.
      sendWanted = true
      announceAgain(slot, now: now)
    }
  }

  /// A deaf holder keeps its claim, but must not draw the clients away from a member that has displaced it.
  func isDeaf(_ vip: VIPIndex) -> Bool {
    vips[vip.value].fitness.isGraded && candidacies[vip, selfIndex].grades?.isDeaf == true
  }

  func hasClaimedAlone(_ vip: VIPIndex) -> Bool {
    candidacies[vip, selfIndex].grades?.contact ?? .connected <= .claimedAlone
  }

  /// See `OwnStanding.displaced`. A deaf member and a mute one look alike, so only the grades can tell which one would serve.
  /// A holder only has to lack the fault, whereas a standby must pass that check.
  func displacedHolders(_ vip: VIPIndex, now: Instant) -> UInt64 {
    var displaced: UInt64 = 0
    let isHolder: Bool = vips[vip.value].isClaimed
    for other in 0..<memberCount where other != selfIndex.value && candidacies[vip, MemberIndex(other)].mayBeDeaf {
      let member: MemberIndex = MemberIndex(other)
      guard !vips[vip.value].needsLease, vips[vip.value].fitness.isGraded, members.isAlive(member),
        members.isHeardDirectly(member, now: now), !members.hearsUs(member, now: now)
      else { continue }
      var (ours, theirs, advisory): (Grades, Grades, Checks) = (Grades(), Grades(), Checks())
      func add(_ part: VIPIndex) {
        let (own, told): (Grades, Grades) = (
          candidacies[part, selfIndex].knownGrades, candidacies[part, member].knownGrades
        )
        // Only a holder is graded by its binds, so that fault says nothing about the rival.
        ours.bad.formUnion(isHolder ? own.bad.subtracting(.listeners) : own.bad)
        ours.good.formUnion(isHolder ? told.bad : own.good.intersection(told.bad))
        theirs.bad.formUnion(told.bad)
        if !isHolder { advisory.formUnion(vips[part.value].fitness.advisory) }
      }
      add(vip)
      for part in vips[vip.value].group { add(part) }
      // A standby that shuts clients out itself would be no better.
      if !isHolder, !ours.bad.isDisjoint(with: .access) { advisory.insert(.input) }
      ours.isAvailable = isHolder || candidacies[vip, selfIndex].eligible
      if ours.beats(theirs, ignoring: advisory) { displaced |= 1 << UInt64(other) }
    }
    return displaced
  }

  private func loweredPriority(_ vip: VIPIndex, _ grades: Grades, now: Instant) -> UInt16? {
    if grades.isBeaten { return Candidacy.beatenPriority }
    if vips[vip.value].isClaimed { return nil }
    let before: Candidacy = candidacies[vip, selfIndex]
    let wasLowered: Bool = before.isKnown && before.priority <= Candidacy.recoveringPriority
    // If two standbys raised their priorities during a vacancy, each would find itself first.
    if wasLowered, VIPClaim.holder(vip, members, candidacies) == nil { return before.priority }
    let ranksLast: Bool =
      grades.ranksLast
      || vips[vip.value].group.contains { $0 != vip && candidacies[$0, selfIndex].knownGrades.ranksLast }
    return ranksLast || wasLowered && isAny(of: vip) { $0.fitness.isRecovering(now: now) }
      ? Candidacy.recoveringPriority : nil
  }

  /// Nobody hears this node, and it misses a gateway that another member reaches. It must then fall silent like a deaf one,
  /// because its responses on a group's other network would keep that member from taking over.
  private func isMuteInGroup(_ vip: VIPIndex, now: Instant) -> Bool {
    guard !vips[vip.value].group.isEmpty, members.isUnacknowledged(now: now) else { return false }
    return vips[vip.value].group.contains { part in
      let missed: Checks = candidacies[part, selfIndex].knownGrades.bad.intersection(.gateways)
        .subtracting(vips[part.value].fitness.advisory)
      return (0..<memberCount).contains { other in
        other != selfIndex.value && members.isAlive(MemberIndex(other))
          && !candidacies[part, MemberIndex(other)].knownGrades.good.isDisjoint(with: missed)
      }
    }
  }

  private mutating func ownGrades(_ vip: VIPIndex, _ reason: Ineligibility?, now: Instant) -> Grades {
    let slot: Int = vip.value
    var situation: OwnFitness.Situation = OwnFitness.Situation()
    situation.isEligible = reason == nil
    situation.isLastResort = reason == .requirementsUnmet(strict: false) && !isBalancerStalled
    situation.isLastResortByGroup = isLastResortByGroup(vip)
    situation.isLinkSilent = isAny(of: vip) { $0.fitness.isLinkSilent(now: now) }
    situation.isHolder = vips[slot].isClaimed
    situation.isContested = vips[slot].claim.contestedSince != nil
    // A node that turns deaf loses the holder first, and claims while the last echoes of the others still count.
    let isNewClaim: Bool = situation.isHolder && candidacies[vip, selfIndex].position != .holder
    situation.isHeard = isNewClaim ? members.isFreshlyAcknowledged(now: now) : !members.isUnacknowledged(now: now)
    // A displaced member must yield once it hears this node again, so a node that takes over advertises the better contact.
    if situation.isHolder, displacedHolders(vip, now: now) != 0 { situation.isHeard = true }
    situation.wasHeard = isEchoed
    for other in 0..<memberCount where other != selfIndex.value && members.isAlive(MemberIndex(other)) {
      situation.hearsMember = true
      break
    }
    if situation.isHolder, isMuteInGroup(vip, now: now) {
      (situation.isLinkSilent, situation.hearsMember) = (true, false)
    }
    var grades: Grades = vips[slot].fitness.grades(in: situation, now: now)
    // The end of its lease silences such a holder.
    if vips[slot].needsLease { grades.isDeaf = false }
    let hasFaults: Bool =
      !grades.faults.isEmpty
      || vips[slot].group.contains { $0 != vip && !candidacies[$0, selfIndex].knownGrades.faults.isEmpty }
    guard hasFaults, situation.isEligible || reason == .requirementsUnmet(strict: false) else {
      return grades
    }
    for other in 0..<memberCount where other != selfIndex.value && !grades.isBeaten {
      grades.isBeaten =
        members.isAlive(MemberIndex(other)) && beats(MemberIndex(other), grades, of: vip, isEligible: reason == nil)
    }
    return grades
  }
}
