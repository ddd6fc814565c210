// The outcome of the rules for one name: the answer to resolvers, and the way of clients that arrive here.

package import Primitives

package struct NameStanding: Sendable {
  package enum Answer: Equatable, Sendable {
    case active(SiteID)
    /// No site is surely active, and this one is next. Only without `needsMajority`.
    case likely(SiteID)
    /// No site is fit, or the site of a manual name is not. This one gets the clients unless there is a last resort.
    case noneFit(SiteID)
    case waiting(Doubt)
    case unknown(Doubt)
  }

  package enum Doubt: Equatable, Sendable {
    /// This follower does not hear its speaker.
    case noSpeaker
    case outvoted
    /// Some site's health is not known.
    case health
    /// The active site has missed signs of life.
    case suspect(SiteID)
    /// A fit site waits for its lease.
    case lease
    /// A manual name has no site yet, or its site has not heard all others since its start.
    case unconfirmed
  }

  package var answer: Answer
  package var candidates: [Candidate]
  package var servesHere = false
  package var forwardTo: SiteID?
  /// Clients wait here for the end of a move.
  package var holdsClients = false
  package var movingTo: SiteID?
  package var tenure = Tenure()
  /// The answer names another site, which lived at this moment.
  package var provenAt: Instant?
  /// The usual time from an ask to newer proof.
  package var proofTime = TimeSpan.zero
  /// The standing may be acted on until then.
  package var until: Instant
}

/// The link to one other site, for people.
package struct SiteLink: Sendable {
  package var presence: SitePresence
  package var roundTrip: TimeSpan?
  /// Nil if the site was never heard.
  package var silence: TimeSpan?
  /// Of its terms; nil unless it is heard.
  package var digest: UInt64?
}

extension SiteNode {
  package func link(to site: SiteID, now: Instant) -> SiteLink {
    let (contact, presence) = (contacts[site], presence(of: site, now: now))
    return SiteLink(
      presence: presence, roundTrip: presence.isHeard ? contact?.roundTrip : nil,
      silence: contact.flatMap { $0.report == nil ? nil : now - $0.heardAt },
      digest: presence.isHeard ? contact?.report?.digest : nil)
  }

  /// For the witness, which knows names only from reports: those that are unhealthy at `site`, in conflict, or active nowhere.
  package func troubledNameCount(at site: SiteID, now: Instant) -> Int {
    guard presence(of: site, now: now).isHeard, let names = contacts[site]?.report?.names else { return 0 }
    return names.count { id, name in
      name.health != .fit && name.health != .unknown || name.portFault != nil || name.tenure.isDisputed == true
        || name.tenure.isLost == true || !terms.others.contains { contacts[$0]?.report?.names[id]?.isActive == true }
    }
  }

  /// In the order of `terms.names`.
  package func standings(now: Instant) -> [NameStanding] {
    var known: [NameID: NameStanding] = [:]
    return terms.names.map { name in
      let standing =
        name.leader.flatMap { known[$0] }.map { withOwnCertificate($0, name) } ?? standing(of: name, now: now)
      known[name.id] = standing
      return standing
    }
  }

  /// The names of a group have the same requirements, except that each needs its own certificate.
  private func withOwnCertificate(_ leader: NameStanding, _ name: SiteTerms.Name) -> NameStanding {
    var standing = leader
    let lacking = ImpliedRequirement.certificate.health
    for (place, site) in leader.candidates.enumerated() where site.isFit || site.report.health == lacking {
      let isHere = isSpeaker && site.site == terms.own
      guard let health = isHere ? claims[name.id]?.health : contacts[site.site]?.report?.names[name.id]?.health,
        health == (site.isFit ? lacking : .fit)
      else { continue }
      standing.candidates[place].report.health = health
      guard name.isManual, [.active(site.site), .noneFit(site.site)].contains(leader.answer) else { continue }
      standing.answer = health == .fit ? .active(site.site) : .noneFit(site.site)
    }
    return standing
  }

  package func standing(of name: SiteTerms.Name, now: Instant) -> NameStanding {
    let name = leaders[name.id] ?? name
    let all = candidates(name, now)
    var standing = NameStanding(answer: .unknown(.noSpeaker), candidates: all, until: now + terms.deadAfter)
    standing.tenure = claims[name.id]?.tenure ?? Tenure()
    guard let claim = claims[name.id], presence(of: terms.own, now: now).isHeard else { return standing }
    let active = incumbent(name, all, now)
    standing.answer =
      name.isManual
      ? manualAnswer(claim, active: active?.site, all, now)
      : active.map { answer(active: $0.site, isDoubted: $0.isDoubted, all) }
        ?? answer(vacant: claim, all, now)
    // The site keeps its claim through a short gap in its health, but sends no client to itself meanwhile.
    if isSpeaker, claim.measured != .fit, standing.answer == .active(terms.own) || standing.answer == .likely(terms.own)
    {
      standing.answer = .waiting(.health)
    }
    if isSpeaker, !name.isManual, case .active(let site) = standing.answer, site != terms.own {
      standing.provenAt = provenAt(site, name.id)
      // Across a cut, the proof is that site's next ask to the third voter.
      let slowest = terms.others.compactMap { link(to: $0, now: now).roundTrip }.max() ?? .zero
      standing.proofTime = presence(of: site, now: now) == .heard ? slowest : slowest + terms.interval
    }
    if terms.needsMajority {
      let followers = (followers[name.id] ?? []).map { incumbent($0, candidates($0, now), now) }
      let elsewhere = ([active] + followers).compactMap { $0?.site }.first { $0.site != terms.own }
      standing.servesHere = active != nil && elsewhere == nil
      // Across a cut, clients would wait for a connection that never comes.
      if let elsewhere, elsewhere.presence.isHeard { standing.forwardTo = elsewhere.site }
      if standing.servesHere { standing.until = claim.leaseEnd }
    } else if name.isManual {
      standing.servesHere = all.contains { $0.site == terms.own && $0.report.isActive }
      if !standing.servesHere { standing.forwardTo = active?.site.site }
    } else {
      standing.servesHere = all.contains { $0.site == terms.own && $0.isFit }
      if !standing.servesHere { standing.forwardTo = (active?.site ?? Self.next(of: all))?.site }
    }
    showMove(in: &standing, name, claim, now)
    return standing
  }

  private func answer(active: Candidate, isDoubted: Bool, _ all: [Candidate]) -> NameStanding.Answer {
    guard isDoubted else { return .active(active.site) }
    if terms.needsMajority { return .waiting(.suspect(active.site)) }
    return .likely((all.first { $0.isFit && $0.presence == .heard } ?? active).site)
  }

  private func answer(vacant claim: Claim, _ all: [Candidate], _ now: Instant) -> NameStanding.Answer {
    let vacancy = now - (claim.vacantSince ?? now)
    func undecided(_ doubt: NameStanding.Doubt) -> NameStanding.Answer {
      vacancy < max(terms.deadAfter * 2, SiteTerms.longestWait) ? .waiting(doubt) : .unknown(doubt)
    }
    if isOutvoted(now) { return .unknown(.outvoted) }
    if awaitsHealth(all, claim, now) { return undecided(.health) }
    if let best = Self.next(of: all) { return terms.needsMajority ? undecided(.lease) : .likely(best.site) }
    if all.contains(where: { $0.presence.isHeard && $0.report.health == .unknown }) { return undecided(.health) }
    guard terms.needsMajority else { return .noneFit((all.first { $0.presence.isHeard } ?? all[0]).site) }
    // A site behind a cut may be about to get the lease.
    if all.contains(where: { $0.presence == .silent }), vacancy < terms.deadAfter * 2 { return .waiting(.lease) }
    return .noneFit(all[0].site)
  }
}
