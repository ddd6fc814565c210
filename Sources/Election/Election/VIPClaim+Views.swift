// The best member for each purpose, by `Rank`.

internal import Fitness
package import Membership
package import Primitives

extension VIPClaim {
  /// The best of the members that are alive and said that they hold it. See `OwnStanding.displaced`.
  package static func holder(
    _ vip: VIPIndex, _ members: borrowing MemberTable, _ candidacies: borrowing CandidacyTable,
    without displaced: UInt64 = 0
  )
    -> MemberIndex?
  {
    best(vip, members, candidacies) { member in
      candidacies[vip, member].position == .holder && displaced >> member.value & 1 == 0
    }
  }

  /// Some member that is heard here lately said that it hears a holder of whom this node knows nothing newer.
  package static func heldUnheard(
    _ vip: VIPIndex, _ members: borrowing MemberTable, _ candidacies: borrowing CandidacyTable, _ now: Instant
  ) -> UnheardHolder? {
    for slot in 0..<members.count {
      let witness = MemberIndex(slot)
      let said = candidacies[vip, witness]
      guard said.holderHeard != 0, witness != members.selfIndex, members.isAlive(witness),
        members.isHeardDirectly(witness, now: now),
        now - said.toldAt <= members[witness].interval * ElectionLimits.hearsayIntervals
      else { continue }
      for other in 0..<members.count {
        let holder = MemberIndex(other)
        guard holder != members.selfIndex, holder != witness, members[holder].isConfigured,
          StableHash.fold(members[holder].nameHash) == said.holderHeard
        else { continue }
        let own = candidacies[vip, holder]
        // Its own word since then is better, and who has just missed its end still says so for a detection time.
        let isHeard = members.isAlive(holder) && members.isHeardDirectly(holder, now: now)
        if isHeard, own.isUnconfigured { continue }
        let isLater = said.toldAt > own.toldAt + members[holder].interval * 2
        if isHeard, own.toldAt > own.claimEndedAt, !isLater { continue }
        if said.toldAt > own.claimEndedAt + members.detection { return UnheardHolder(holder: holder, witness: witness) }
      }
    }
    return nil
  }

  /// The best that is heard both ways, eligible or not.
  package static func bestHeard(
    _ vip: VIPIndex, _ members: borrowing MemberTable, _ candidacies: borrowing CandidacyTable, _ now: Instant
  ) -> MemberIndex? {
    best(vip, members, candidacies) { members.isHeardBothWays($0, now: now) }
  }

  /// As `holder`, among those whom this node hears itself: what a third party's old word says is no reason to yield.
  static func bestRival(
    _ vip: VIPIndex, _ members: borrowing MemberTable, _ candidacies: borrowing CandidacyTable, _ now: Instant,
    without displaced: UInt64
  ) -> MemberIndex? {
    best(vip, members, candidacies) { member in
      candidacies[vip, member].position == .holder && members.isHeardDirectly(member, now: now)
        && displaced >> member.value & 1 == 0
    }
  }

  /// Who should take it from this node: the best that is eligible and heard both ways. Not who was given up and has not
  /// told of the VIP since: where it holds the VIP too, and has just handed it to this node, both plans would count.
  /// - Parameter addresses: a digest; only members that give the VIP the same ones count. 0: all.
  package static func successor(
    _ vip: VIPIndex, _ members: borrowing MemberTable, _ candidacies: borrowing CandidacyTable, _ now: Instant,
    with addresses: UInt32 = 0
  ) -> MemberIndex? {
    bestRelief(vip, members, candidacies) { member in
      candidacies[vip, member].mayBeNamed && members.isHeardBothWays(member, now: now)
        && candidacies[vip, member].hasAddresses(addresses)
    }
  }

  /// The successor of a drained holder, if no member is eligible.
  static func lastRelief(
    _ vip: VIPIndex, _ members: borrowing MemberTable, _ candidacies: borrowing CandidacyTable, _ now: Instant,
    with addresses: UInt32
  ) -> MemberIndex? {
    bestRelief(vip, members, candidacies) { member in
      let told: Candidacy = candidacies[vip, member]
      return told.knownGrades.mayRelieve(candidacies[vip, members.selfIndex].knownGrades) && !told.isOutdated
        && told.hasAddresses(addresses) && members.isHeardBothWays(member, now: now)
    }
  }

  /// All members that the holder beats rank last alike. One that another of them beats would only pass the VIP on.
  private static func bestRelief(
    _ vip: VIPIndex, _ members: borrowing MemberTable, _ candidacies: borrowing CandidacyTable,
    where isWilling: (MemberIndex) -> Bool
  ) -> MemberIndex? {
    best(vip, members, candidacies) { member in
      guard isWilling(member) else { return false }
      guard let own: Grades = candidacies[vip, member].grades, own.isBeaten else { return true }
      return best(vip, members, candidacies) { isWilling($0) && candidacies[vip, $0].knownGrades.beats(own) } == nil
    }
  }

  package static func best(
    _ vip: VIPIndex, _ members: borrowing MemberTable, _ candidacies: borrowing CandidacyTable,
    where condition: (MemberIndex) -> Bool
  ) -> MemberIndex? {
    var best: MemberIndex?
    for slot in 0..<members.count {
      let member = MemberIndex(slot)
      guard member != members.selfIndex, members.isAlive(member), condition(member) else { continue }
      if let current = best,
        candidacies.rank(vip, current, in: members) > candidacies.rank(vip, member, in: members)
      {
        continue
      }
      best = member
    }
    return best
  }
}
