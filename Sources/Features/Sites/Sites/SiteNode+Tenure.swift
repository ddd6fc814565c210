// A restart does not move a name for good: the site that had it last gets a vacant name, and gets it back from a site that
// has only stood in for it.

package import Primitives

extension SiteNode {
  /// The shell stores these whenever they change.
  package var tenures: [NameID: Tenure] { claims.mapValues(\.tenure) }

  /// Call it before the first step. The site of the last tenure may be starting too, so it gets the time of a restart.
  package mutating func restore(_ stored: [NameID: Tenure], now: Instant) {
    for (name, tenure) in stored where !tenure.isBlank {
      claims[name]?.tenure = tenure.told(by: terms.own)
      if tenure.isOwn {
        claims[name]?.provisionalUntil = now
        claims[name]?.restoredUntil = now + SiteTerms.restartWindow
      } else {
        claims[name]?.standsInUntil = now + SiteTerms.restartWindow
      }
    }
    for name in terms.names where name.isManual { informLeader(of: name) }
  }

  /// The tenures in the other sites' reports. An active site ignores hearsay about a site that it hears itself, since only that
  /// site's own report tells a planned move from a takeover.
  func heardTenures(_ all: [Candidate], _ claim: Claim) -> [Tenure] {
    all.filter { $0.site != terms.own && $0.presence.isHeard }.compactMap { teller in
      let tenure = teller.report.tenure.told(by: teller.site)
      let isHearsay = tenure.site != teller.site && tenure.site != terms.own
      return claim.wants && isHearsay && all.contains { $0.site == tenure.site && $0.presence == .heard } ? nil : tenure
    }
  }

  mutating func judgeTenure(_ name: SiteTerms.Name, _ now: Instant) {
    guard name.leader == nil, var claim = claims[name.id] else { return }
    let all = candidates(name, now)
    let others = all.filter { $0.site != terms.own && $0.presence.isHeard }.map(\.report)
    // An automatic name waits for no operator.
    claim.tenure.isLost = nil
    let wasOwn = claim.tenure.isOwn
    for other in heardTenures(all, claim) { claim.tenure.learn(of: other) }
    if wasOwn, !claim.tenure.isOwn { claim.standsInUntil = claim.restoredUntil.take() }
    // A site that has heard all others knows that its tenure is the newest.
    if all.allSatisfy(\.presence.isHeard) { claim.restoredUntil = nil }
    if let owner = others.first(where: { $0.tenure.isOwn && !$0.tenure.isOlder(than: claim.tenure) }) {
      if owner.health == .stopping {
        claim.standsInUntil = now + SiteTerms.restartWindow
      } else if owner.isActive, !claim.wants {
        claim.standsInUntil = nil
      }
    }
    if claim.standsInUntil.map({ now >= $0 }) ?? false { claim.standsInUntil = nil }
    let isContested = others.contains { $0.tenure.isOwn && $0.tenure.number == claim.tenure.number }
    if incumbent(name, all, now)?.site.site == terms.own, claim.standsInUntil == nil, !claim.tenure.isOwn || isContested
    {
      claim.tenure.begin(at: terms.own)
    }
    claims[name.id] = claim
  }

  /// The site of the newest tenure among those that are heard. A site that knows no tenure goes by `prefer` alone, and two sites
  /// that each vote for themselves would get no majority.
  static func owner(among all: [Candidate]) -> Candidate? {
    if all.contains(where: { $0.isFit && $0.report.wants && $0.report.tenure.number == 0 }) { return nil }
    return all.first { site in
      site.report.tenure.isOwn && !all.contains { site.report.tenure.isOlder(than: $0.report.tenure) }
    }
  }
}
