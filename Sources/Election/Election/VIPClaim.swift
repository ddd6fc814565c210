// Who should hold one VIP, seen from one node. `decide` is asked whenever something changed and at `wakeAt`; it answers
// what to do now and when to ask again. It performs nothing: the node's state machine does.
//
// Availability first, as VRRP: among nodes that hear each other exactly one holds. The next in line acts when the holder
// is known to be gone, each lower rank one interval later, so a rank that fails to act costs one interval.

internal import Fitness
package import Membership
package import Primitives

/// What this node is and wants, for one VIP.
package struct OwnStanding: Sendable {
  package var holding: Bool
  /// Nil if this node may take the VIP.
  package var ineligible: Ineligibility?
  package var failback: FailbackRule
  package var gainedAt: Instant
  /// An operator put it here: failback waits until a better node becomes eligible anew.
  package var gainedByMove: Bool
  /// The length of the lease by which a majority of the voters grants it to this node alone; nil without one.
  package var lease: TimeSpan?
  /// Was named the successor lately and did not take it: no failback goes there.
  package var refusedBy: MemberIndex?
  /// A digest of the addresses that this node's configuration gives the VIP; 0 where that is not known.
  package var addresses: UInt32
  /// See `CheckResults.advisory`.
  package var advisory: Checks = Checks()
  /// One bit for each member that claims the VIP, hears nobody, and has a fault that this node lacks. Its claim does not count.
  package var displaced: UInt64 = 0

  package init(
    holding: Bool, ineligible: Ineligibility?, failback: FailbackRule, gainedAt: Instant, gainedByMove: Bool,
    lease: TimeSpan? = nil, refusedBy: MemberIndex? = nil, addresses: UInt32 = 0
  ) {
    self.addresses = addresses
    self.lease = lease
    self.refusedBy = refusedBy
    self.holding = holding
    self.ineligible = ineligible
    self.failback = failback
    self.gainedAt = gainedAt
    self.gainedByMove = gainedByMove
  }
}

package enum Decision: Hashable, Sendable {
  case nothing
  case acquire(TransitionCause)
  /// Let go at once: a rival holds it.
  case yield(TransitionCause)
  /// Planned handover to a member that is heard both ways. `quieten`: the balancer still serves and should finish.
  case handOver(to: MemberIndex, cause: TransitionCause, quieten: Bool)
  /// Planned handover to a member that beats this one.
  case giveWay(to: MemberIndex)
  /// Let go with nobody to take it.
  case giveUp(TransitionCause)
  /// A rival has given way: announce again.
  case announceAgain
  /// Announce once, because a rival that hears nobody draws the clients to itself.
  case defend

  package var isAcquisition: Bool { if case .acquire = self { true } else { false } }
}

/// A holder that this node does not hear, and the member that says so.
package struct UnheardHolder: Hashable, Sendable {
  package let holder: MemberIndex
  package let witness: MemberIndex
}

package struct VIPClaim: Sendable {
  /// Since when nobody alive holds it, and why; nil while somebody does.
  package private(set) var vacantSince: Instant?
  package private(set) var vacancyCause = TransitionCause.vacant
  /// The previous holder named this member to take it.
  package private(set) var reservedFor: MemberIndex?
  package private(set) var reservedUntil = Instant(nanoseconds: 0)
  package private(set) var reservationCause = TransitionCause.none
  /// Why others take it when the successor does not.
  private var reservationEnd = TransitionCause.none
  /// Since when nobody holds it and this node misses no more than what it requires.
  package private(set) var unservedSince: Instant?
  /// When this node last saw a reason not to take it all the same.
  private var deferredAt = Instant(nanoseconds: 0)
  /// Since when a rival has been heard while this node holds.
  package private(set) var contestedSince: Instant?
  /// Since when this standby has seen a holder without contact.
  private var holderDeafSince: Instant?
  private var wasDisplacing: Bool = false
  private var defendsAt: Instant = Instant(nanoseconds: .min)
  package private(set) var wakeAt = Instant.distantFuture

  package init() {}

  /// A rival has drawn the clients, and would reset their connections as soon as it receives packets again.
  package mutating func defendSoon(now: Instant) { defendsAt = min(defendsAt, now + ElectionLimits.defenceDelay) }

  /// Nobody holds it from now on, because of `cause`. Keeps an earlier vacancy.
  package mutating func vacate(cause: TransitionCause, now: Instant) {
    guard vacantSince == nil else { return }
    vacantSince = now
    vacancyCause = cause
  }

  /// The holder let go and named `successor`. Until `until` only the successor acts, because of `cause`; then anybody,
  /// because of `otherwise`.
  package mutating func reserve(
    for successor: MemberIndex?, cause: TransitionCause, otherwise: TransitionCause, until: Instant, now: Instant
  ) {
    vacantSince = now
    vacancyCause = otherwise
    reservedFor = successor
    reservedUntil = until
    reservationCause = cause
    reservationEnd = otherwise
  }

  /// A holder let it go by a plan, and the one that it named has time to take it.
  package func isPromised(toOtherThan member: MemberIndex? = nil, now: Instant) -> Bool {
    reservedFor != nil && reservedFor != member && reservationCause.isPlanned && now < reservedUntil
  }

  /// By a plan of `member`'s own.
  package func isPromised(by member: MemberIndex, now: Instant) -> Bool {
    isPromised(now: now) && reservationEnd == .holderReleased(member)
  }

  /// A member has ended. If it was the one that was named, the others begin to count now: their turns must not all have
  /// come already.
  package mutating func memberEnded(_ member: MemberIndex, now: Instant) {
    guard reservedFor == member else { return }
    reservedFor = nil
    vacantSince = now
  }

  /// Nothing is to be decided until something else happens.
  package mutating func rest() { wakeAt = .distantFuture }

  package mutating func decide(
    _ vip: VIPIndex, own: OwnStanding, members: borrowing MemberTable, candidacies: borrowing CandidacyTable,
    now: Instant
  ) -> Decision {
    wakeAt = .distantFuture
    return own.holding
      ? decideAsHolder(vip, own, members, candidacies, now) : decideAsOther(vip, own, members, candidacies, now)
  }

  // MARK: Holding

  private mutating func decideAsHolder(
    _ vip: VIPIndex, _ own: OwnStanding, _ members: borrowing MemberTable, _ candidacies: borrowing CandidacyTable,
    _ now: Instant
  ) -> Decision {
    vacantSince = nil
    unservedSince = nil
    reservedFor = nil
    holderDeafSince = nil
    // A rival whose fault ends gets a new contest, because its firewall may be reloading.
    if exchange(&wasDisplacing, with: own.displaced != 0), own.displaced == 0, contestedSince != nil {
      contestedSince = now
    }
    if let rival = Self.bestRival(vip, members, candidacies, now, without: own.displaced) {
      let since = contestedSince ?? now
      contestedSince = since
      // The claim is old, or the rival's configuration does not ask for leases: then one of the two must give way after all.
      if let lease = own.lease, now < since + max(members.detection, lease * 2) {
        wakeAt = since + max(members.detection, lease * 2)
        return .nothing
      }
      let isOutranked =
        candidacies.rank(vip, rival, in: members) > candidacies.rank(vip, members.selfIndex, in: members)
      if candidacies[vip, rival].isIncumbent(against: candidacies[vip, members.selfIndex]) ?? isOutranked {
        return .yield(.yielded(rival))
      }
      // A deaf rival and a mute holder look alike, but the announcements of a mute holder reach nobody.
      // A holder that some member hears goes on, and keeps its first pace until after the rival's second burst.
      // It also waits for the rival's verdict on its firewall. The rival ends that wait; see `OwnFitness`.
      let isHeard: Bool = !members.isUnacknowledged(now: now)
      let isEarly: Bool = now < since + ElectionLimits.deafRivalGrace * (isHeard ? 2 : 1)
      if isEarly || isHeard || candidacies[vip, rival].awaitsRules,
        candidacies[vip, members.selfIndex].hasBetterContact(than: candidacies[vip, rival]) == true
      {
        guard isEarly else { return defendForGood(vip, own, members, candidacies, now) }
        let decision: Decision = defence(isEarly: true, now: now)
        wakeAt = defendsAt
        return decision
      }
      if !isHeard {
        if now >= since + members.detection { return .yield(.yieldedUnheard(rival)) }
        wakeAt = since + members.detection
      } else {
        wakeAt = now + members.interval
      }
      return .nothing
    }
    if own.displaced != 0 { return defendForGood(vip, own, members, candidacies, now) }
    if contestedSince != nil {
      contestedSince = nil
      wakeAt = now
      return .announceAgain
    }
    return decideWithoutRival(vip, own, members, candidacies, now)
  }

  /// A deaf rival never learns of this holder, so it goes on responding to the clients' ARP requests. A successor may count that
  /// rival as the holder, so this node hands over only if it must.
  private mutating func defendForGood(
    _ vip: VIPIndex, _ own: OwnStanding, _ members: borrowing MemberTable, _ candidacies: borrowing CandidacyTable,
    _ now: Instant
  ) -> Decision {
    let since: Instant = contestedSince ?? now
    contestedSince = since
    var decision: Decision = decideWithoutRival(vip, own, members, candidacies, now)
    let keeps: Bool =
      switch decision {
      case .giveWay, .giveUp: false
      case .handOver: own.ineligible == nil || own.ineligible == .draining
      default: true
      }
    if keeps { decision = defence(isEarly: now < since + ElectionLimits.deafRivalGrace, now: now) }
    if defendsAt > now { wakeAt = min(wakeAt, defendsAt) }
    return decision
  }

  private mutating func defence(isEarly: Bool, now: Instant) -> Decision {
    guard now >= defendsAt else { return .nothing }
    defendsAt = now + (isEarly ? ElectionLimits.defenceInterval : ElectionLimits.lastingDefenceInterval)
    return .defend
  }

  private mutating func decideWithoutRival(
    _ vip: VIPIndex, _ own: OwnStanding, _ members: borrowing MemberTable, _ candidacies: borrowing CandidacyTable,
    _ now: Instant
  ) -> Decision {
    if let reason = own.ineligible {
      // A holder that goes on serving does not leave its clients to a node with other addresses.
      let addresses = reason.leavesClientsServed ? own.addresses : 0
      let grades: Grades = candidacies[vip, members.selfIndex].knownGrades
      let unmet: Checks = grades.bad.intersection(.requirements)
      let mayBeShared: Bool =
        reason == .requirementsUnmet(strict: false) && !unmet.isEmpty && own.advisory.contains(unmet)
      if !mayBeShared,
        let successor = Self.successor(vip, members, candidacies, now, with: addresses)
          ?? (reason == .draining ? Self.lastRelief(vip, members, candidacies, now, with: addresses) : nil)
      {
        return .handOver(
          to: successor, cause: Self.givingCause(reason, members.selfIndex),
          quieten: reason == .draining || reason == .leaving)
      }
      if reason == .leaving { return .giveUp(.shutdown(members.selfIndex)) }
      if reason == .requirementsUnmet(strict: true) || reason == .noFence {
        return .giveUp(.becameIneligible(members.selfIndex))
      }
    } else if !candidacies[vip, members.selfIndex].isBeaten {
      return decideFailback(vip, own, members, candidacies, now)
    }
    // A successor may come to be heard both ways without saying anything new.
    wakeAt = now + members.interval
    guard let grades = candidacies[vip, members.selfIndex].grades, grades.isBeaten else { return .nothing }
    let winner = Self.best(vip, members, candidacies) { member in
      candidacies[vip, member].beats(grades, isEligible: own.ineligible == nil, ignoring: own.advisory)
        && candidacies[vip, member].hasAddresses(own.addresses) && member != own.refusedBy
        && members.isHeardBothWays(member, now: now)
    }
    return winner.map { .giveWay(to: $0) } ?? .nothing
  }

  private mutating func decideFailback(
    _ vip: VIPIndex, _ own: OwnStanding, _ members: borrowing MemberTable, _ candidacies: borrowing CandidacyTable,
    _ now: Instant
  ) -> Decision {
    let wait: TimeSpan
    switch own.failback {
    case .never: return .nothing
    case .atOnce: wait = .zero
    case .after(let span): wait = span
    }
    // A better node may come to be heard both ways without saying anything new.
    wakeAt = now + members.interval * 8
    // Names break ties where somebody must be chosen, and are no reason to move what has a holder.
    guard let better = Self.successor(vip, members, candidacies, now, with: own.addresses), better != own.refusedBy,
      candidacies[vip, better].priority > candidacies[vip, members.selfIndex].priority,
      candidacies[vip, better].knownGrades.bad.isSubset(
        of: candidacies[vip, members.selfIndex].knownGrades.bad.union(own.advisory))
    else { return .nothing }
    let eligibleSince = candidacies[vip, better].eligibleSince
    if own.gainedByMove, eligibleSince <= own.gainedAt { return .nothing }
    let due = eligibleSince + wait
    if now >= due { return .handOver(to: better, cause: .failback(better), quieten: true) }
    wakeAt = min(wakeAt, due)
    return .nothing
  }

  // MARK: Not holding

  private mutating func decideAsOther(
    _ vip: VIPIndex, _ own: OwnStanding, _ members: borrowing MemberTable, _ candidacies: borrowing CandidacyTable,
    _ now: Instant
  ) -> Decision {
    contestedSince = nil
    let hasDeafHolder: Bool = Self.best(vip, members, candidacies) { candidacies[vip, $0].mayBeDeaf } != nil
    holderDeafSince = hasDeafHolder ? holderDeafSince ?? now : nil
    // The holder's firewall may only be reloading.
    let displaced: UInt64 = now >= (holderDeafSince ?? now) + ElectionLimits.deafRivalGrace ? own.displaced : 0
    if let holder = Self.holder(vip, members, candidacies, without: displaced),
      !Self.isOutdated(holder, own, members, now)
    {
      vacantSince = nil
      unservedSince = nil
      // A second holder that is about to yield changes nothing of what the first has planned. Nor does the successor's claim,
      // which may be older than the plan.
      if isPromised(now: now) { wakeAt = reservedUntil } else { reservedFor = nil }
      // The grace ends, and the holder's last echo expires, without any news.
      if hasDeafHolder { wakeAt = min(wakeAt, now + members.detection) }
      return .nothing
    }
    vacate(cause: displaced == 0 ? .vacant : .holderDeaf(MemberIndex(displaced.trailingZeroBitCount)), now: now)
    let isLastResort = own.ineligible == .requirementsUnmet(strict: false)
    guard own.ineligible == nil || isLastResort, let since = vacantSince else {
      unservedSince = nil
      return .nothing
    }
    // By a plan also if it has come to miss something meanwhile: what fails everywhere at once must not leave the VIP to
    // nobody. Not so late that its claim and the others' could cross.
    if reservedFor == members.selfIndex, now < reservedUntil - members.interval,
      !isLastResort || reservationCause.isPlanned
    {
      return .acquire(reservationCause)
    }
    if Self.heldUnheard(vip, members, candidacies, now) != nil {
      deferredAt = now
      wakeAt = now + members.interval * 2
      return .nothing
    }
    if isLastResort { return decideAsLastResort(vip, members, candidacies, now) }
    unservedSince = nil
    // Counted from when this node could act at all, so that nodes that start together still go in order.
    var base = max(since, candidacies[vip, members.selfIndex].eligibleSince)
    // A node with a lossy link misses the heartbeats of a living holder now and then.
    if case .holderDead = vacancyCause,
      candidacies[vip, members.selfIndex].knownGrades.bad.subtracting(own.advisory).contains(.link)
    {
      base = base + members.detection * 3
    }
    if let other = reservedFor {
      // Alive by others' evidence only: its claim cannot be heard here, and it was told to take it. If it has, those who hear it
      // say so by the end of that time; if they do not, it may never have heard that it was named.
      guard
        other == members.selfIndex || !members.isAlive(other) || members.isHeardDirectly(other, now: now)
          || now >= reservedUntil + members.interval * ElectionLimits.hearsayIntervals
      else {
        wakeAt = now + members.detection
        return .nothing
      }
      base = max(base, reservedUntil)
    }
    return take(at: base + members.interval * Int64(precedence(vip, eligible: true, members, candidacies)), now)
  }

  /// Only an old word says that it holds a VIP that needs a lease. The voters know better.
  private static func isOutdated(
    _ holder: MemberIndex, _ own: OwnStanding, _ members: borrowing MemberTable, _ now: Instant
  ) -> Bool {
    guard let lease = own.lease, let heardAt = members[holder].heardAt else { return false }
    return now - heardAt > members.detection + lease * 2
  }

  /// This node misses what the VIP requires, and not strictly: it takes the VIP after a while if nobody alive is better.
  private mutating func decideAsLastResort(
    _ vip: VIPIndex, _ members: borrowing MemberTable, _ candidacies: borrowing CandidacyTable, _ now: Instant
  ) -> Decision {
    let since = unservedSince ?? now
    unservedSince = since
    if Self.isSomebodyBetter(vip, members, candidacies, now) || !Self.knowsTheOthers(members, now) {
      deferredAt = now
      // Somebody may die, end its start or be heard without saying anything new.
      wakeAt = now + members.interval * 2
      return .nothing
    }
    let turn = max(ElectionLimits.lastResortTurn, members.detection * 2)
    let base = max(since + max(ElectionLimits.lastResort, members.detection * 2), deferredAt + turn)
    return take(at: base + turn * Int64(precedence(vip, eligible: false, members, candidacies)), now)
  }

  /// This node's turn comes at `due`.
  private mutating func take(at due: Instant, _ now: Instant) -> Decision {
    if now >= due { return .acquire(vacancyCause) }
    wakeAt = due
    return .nothing
  }

  /// Somebody who is heard may take it, or may soon know.
  private static func isSomebodyBetter(
    _ vip: VIPIndex, _ members: borrowing MemberTable, _ candidacies: borrowing CandidacyTable, _ now: Instant
  ) -> Bool {
    for slot in 0..<members.count {
      let member = MemberIndex(slot)
      guard member != members.selfIndex, members.isAlive(member) else { continue }
      if candidacies[vip, member].eligible || members[member].starting, members.isHeardDirectly(member, now: now) {
        return true
      }
    }
    return false
  }

  /// Somebody is heard both ways, or everybody else said that it ends. A node that hears nobody may be the one that is cut
  /// off, and what it misses may be a sign of it.
  private static func knowsTheOthers(_ members: borrowing MemberTable, _ now: Instant) -> Bool {
    var allEnded = true
    for slot in 0..<members.count {
      let member = MemberIndex(slot)
      guard member != members.selfIndex, members[member].isConfigured else { continue }
      if members.isHeardBothWays(member, now: now) { return true }
      if members[member].life != .dead || members[member].boot != .none { allEnded = false }
    }
    return allEnded
  }

  /// How many members act before this node. At the very start of a cluster those that still listen count as well.
  private func precedence(
    _ vip: VIPIndex, eligible: Bool, _ members: borrowing MemberTable, _ candidacies: borrowing CandidacyTable
  ) -> Int {
    var own = candidacies.rank(vip, members.selfIndex, in: members)
    own.eligible = eligible
    var count = 0
    for slot in 0..<members.count {
      let member = MemberIndex(slot)
      guard member != members.selfIndex, members.isAlive(member) else { continue }
      var rank = candidacies.rank(vip, member, in: members)
      if vacancyCause == .vacant, members[member].starting { rank.eligible = true }
      if rank.eligible || !eligible, rank > own { count += 1 }
    }
    return count
  }

  private static func givingCause(_ reason: Ineligibility, _ own: MemberIndex) -> TransitionCause {
    switch reason {
    case .draining: .drained(own)
    case .leaving: .shutdown(own)
    default: .becameIneligible(own)
    }
  }
}
