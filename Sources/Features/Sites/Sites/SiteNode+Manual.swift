// `failover: manual`: the site of the newest tenure is active whatever its health, and only an operator begins a further tenure.

package import Primitives

extension SiteNode {
  /// A group without a tenure continues that of its predecessors, because their data is at that site. Call it after `restore`.
  package mutating func inherit(_ predecessors: [NameID: [Tenure]], now: Instant) {
    var inherited: [NameID: Tenure] = [:]
    for name in terms.names where name.isManual && claims[name.leader ?? name.id]?.tenure.isBlank == true {
      guard let all = predecessors[name.id], var tenure = all.first else { continue }
      if all.contains(where: { $0.site != tenure.site }) { tenure.isDisputed = true }
      inherited[name.id] = tenure
    }
    restore(inherited, now: now)
  }

  /// Call it before the first step, if the stored tenures are damaged.
  package mutating func noteLostRecord() {
    for name in terms.names where name.isManual && name.prefer.count > 1 { claims[name.id]?.tenure.isLost = true }
  }

  /// All names of a group carry its tenure. So the group stays in place when the file gives it a new leader.
  mutating func informLeader(of name: SiteTerms.Name) {
    guard let id = name.leader, let claim = claims[name.id], var leader = claims[id] else { return }
    if leader.tenure.number == 0, claim.tenure.number != 0 {
      (leader.tenure, leader.isConfirmed) = (claim.tenure, claim.isConfirmed)
    } else if let site = leader.tenure.site, let other = claim.tenure.site, site != other {
      // A restart has joined names from two sites. Their numbers are unrelated.
      leader.tenure.isDisputed = true
    }
    claims[id] = leader
  }

  /// For a site whose file does not have the group's leader yet.
  func reportOfGroup(_ leader: SiteTerms.Name, in report: SiteReport) -> NameReport? {
    leader.isManual ? followers[leader.id]?.lazy.compactMap { report.names[$0.id] }.first : nil
  }

  /// The site lacks this name and holds one that is unknown here, which may have the same pools.
  private func mayHaveRenamed(_ name: SiteTerms.Name, at site: SiteID, _ now: Instant) -> Bool {
    guard site != terms.own, let report = contacts[site]?.report, report.names[name.id] == nil,
      reportOfGroup(name, in: report) == nil
    else { return false }
    return report.names.contains {
      claims[$0] == nil && ($1.isActive || $1.tenure.isOwn)
        && (mayShare($1.pools, at: site, with: name, now) || $1.pools == PoolMark() && name.pools.ids.isEmpty)
    }
  }

  mutating func judgeManualTenure(_ name: SiteTerms.Name, _ all: [Candidate], _ now: Instant) {
    guard var claim = claims[name.id] else { return }
    let before = claim.tenure
    for other in heardTenures(all, claim) { claim.tenure.merge(other, name, own: terms.own) }
    if before.isLost == true {
      // Only its own tenures can be unknown to all other sites, and they would not change an outcome in its favour.
      let isHarmless = claim.tenure.isOwn && all.allSatisfy(\.presence.isHeard)
      let isChosen =
        before.number != 0 && all.contains { $0.report.isConfirmed && before.isOlder(than: $0.report.tenure) }
      claim.tenure.isLost = isHarmless || isChosen ? nil : true
    }
    for other in all where other.report.tenure.number == claim.tenure.number { claim.tenure.noteKnown(at: other.site) }
    // The name may be moved meanwhile, and the witness would not tell.
    if isOutvoted(now) { claim.isConfirmed = false }
    if all.allSatisfy({ $0.presence.isHeard && !$0.hasLostRecord && !mayHaveRenamed(name, at: $0.site, now) }) {
      claim.isConfirmed = true
      if claim.tenure.number == 0, (all.first(where: \.report.wants) ?? all.first)?.site == terms.own {
        claim.tenure.begin(at: terms.own)
      }
    }
    if terms.plantedFault == .servesAfterRestart { claim.isConfirmed = true }
    (claim.isDue, claim.waitingSince, claim.standsInUntil) = (false, nil, nil)
    claim.provisionalUntil = Instant(nanoseconds: .min)
    claims[name.id] = claim
  }

  mutating func judgeManualWish(_ name: SiteTerms.Name, _ all: [Candidate]) {
    guard let claim = claims[name.id] else { return }
    let isWanted = claim.tenure.site == terms.own && claim.isConfirmed && (claim.wants || isFree(all))
    claims[name.id]?.want(isWanted)
  }

  /// No other site serves the name, as far as this one can find out. With a majority the lease ensures that.
  func isFree(_ all: [Candidate]) -> Bool {
    !all.contains { $0.presence == .unknown || !terms.needsMajority && $0.site != terms.own && $0.report.isActive }
  }

  func manualAnswer(_ claim: Claim, active: Candidate?, _ all: [Candidate], _ now: Instant) -> NameStanding.Answer {
    if let active {
      return [.fit, .unknown].contains(active.report.health) ? .active(active.site) : .noneFit(active.site)
    }
    if isOutvoted(now) { return .unknown(.outvoted) }
    let owner = all.first { $0.site == claim.tenure.site }
    if let owner, owner.presence == .silent { return .noneFit(owner.site) }
    let doubt: NameStanding.Doubt = owner?.report.wants == true ? .lease : .unconfirmed
    return now - (claim.vacantSince ?? now) < max(terms.deadAfter * 2, SiteTerms.longestWait)
      ? .waiting(doubt) : .unknown(doubt)
  }
}
