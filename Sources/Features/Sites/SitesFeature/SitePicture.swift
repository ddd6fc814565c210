// Sites and names in words, with the reason of every answer.

internal import APIModel
internal import AgentKit
internal import Control
internal import DNSClient
internal import Primitives
internal import Sites

struct SitePicture {
  let plan: SitePlan
  let node: SiteNode
  let fitness: NameFitness
  let faults: LinkFaults
  let dynamic: DynamicLink
  let ports: PortLink
  let now: Instant

  func shown(_ standings: [NameStanding], _ orders: [NameOrder]) -> APIDNS {
    let dns = plan.dns
    var shown = APIDNS(zone: dns.zone, site: dns.site, whenSplit: dns.whenSplit.rawValue)
    shown.speaker = plan.speaker(in: fitness.view)?.text
    shown.sites = dns.sites.map { site($0.name, $0.addresses) }
    if let witness = dns.witness { shown.sites.append(site(DNSConfiguration.witnessName, [witness])) }
    let ways = Dictionary(grouping: dns.detours, by: \.pool)
    shown.names = zip(dns.names, zip(standings, orders)).map { name($0, $1.0, $1.1, ways) }
    dynamic.describe(in: &shown, plan, now: now)
    shown.figures = fitness.view.balancer?.dns
    return shown
  }

  private func site(_ name: String, _ addresses: [IPAddress]) -> APIDNS.Site {
    var shown = APIDNS.Site(name: name, addresses: addresses.map(\.description))
    shown.isWitness = name == DNSConfiguration.witnessName
    guard name != plan.dns.site else {
      shown.state = .here
      return shown
    }
    let link = node.link(to: SiteID(name), now: now)
    shown.state =
      switch link.presence {
      case .unknown: .unknown
      case .heard: .heard
      case .suspect: .suspect
      case .silent: .silent
      }
    shown.rttMilliseconds = link.roundTrip.map(APISources.milliseconds)
    shown.lastHeardMilliseconds = link.silence.map(APISources.milliseconds)
    if plan.dns.isWitness, case let count = node.troubledNameCount(at: SiteID(name), now: now), count > 0 {
      shown.problem = "site \(name) has problems with \(count) of its DNS names (see `afloat status` there)"
    }
    if let digest = link.digest {
      // The low half covers the names, of which a witness has none.
      if (digest ^ plan.terms.digest) >> 32 != 0 {
        shown.fault =
          "its configuration differs from this site's: compare `sites`, the DNS zone, `when_split`, `witness` and `dead_after`"
      } else if digest != plan.terms.digest, !shown.isWitness, !plan.dns.isWitness {
        shown.fault =
          "its configuration differs from this site's: compare the DNS names and their `prefer`, `ttl`, "
          + "`failover`, `failback` and `last_resort`"
      }
    } else if link.presence == .silent {
      shown.fault =
        faults.hint(of: SiteID(name), now)
        ?? (name == plan.dns.dynamicSite
          ? "it does not contact this site on UDP port \(plan.dns.linkPort)"
          : "\(addresses[0]) does not respond on UDP port \(plan.dns.linkPort)")
    }
    return shown
  }

  private func name(
    _ name: DNSConfiguration.Name, _ standing: NameStanding, _ order: NameOrder,
    _ ways: [String: [DNSConfiguration.Detour]]
  ) -> APIDNS.Name {
    var shown = APIDNS.Name(name: name.name, fullName: name.fullName)
    shown.candidates = standing.candidates.map { candidate($0, name, standing) }
    shown.answer = plan.dns.target(of: order.answer, for: name)?.words ?? []
    shown.ttlSeconds =
      shown.answer.isEmpty ? 0 : order.isBrief ? 1 : Int(plan.dns.recordTTL(of: name).milliseconds / 1_000)
    if case .site(let site) = order.answer { shown.site = site }
    if name.pools.contains(where: { ways[$0]?.contains { $0.site == order.forwardTo } == true }) {
      shown.forwardedTo = order.forwardTo
    }
    let troubles = shown.candidates.filter { $0.health != .fit }.map(Self.words).joined(separator: "; ")
    switch standing.answer {
    case .active(let site):
      let better = shown.candidates.prefix { $0.site != plan.name(of: site) }.map(Self.words)
      shown.state = .served
      let isHeard = standing.candidates.contains { $0.site == site && $0.presence.isHeard }
      shown.reason =
        !isHeard
        ? "\(plan.name(of: site)) is unreachable from here, but stays active because the witness or third site votes for it"
        : better.isEmpty ? "\(plan.name(of: site)) is preferred and healthy" : better.joined(separator: "; ")
    case .likely(let site):
      let doubted = standing.candidates.first { $0.report.isActive }.map { plan.name(of: $0.site) }
      shown.state = .served
      shown.reason = doubted.map { "\($0) has missed heartbeats" } ?? "\(plan.name(of: site)) is becoming active"
    case .noneFit:
      (shown.state, shown.reason) = (name.lastResort == nil ? .allDown : .lastResort, "no site is healthy: \(troubles)")
    case .waiting(let doubt): (shown.state, shown.reason) = (.waiting, words(doubt, troubles))
    case .unknown(let doubt): (shown.state, shown.reason) = (.unknown, words(doubt, troubles))
    }
    if name.failover == .manual { addManual(to: &shown, standing) }
    shown.movingTo = standing.movingTo.map(plan.name)
    if let site = shown.movingTo { shown.reason = "an operator is moving it to \(site)" }
    return shown
  }

  private func addManual(to shown: inout APIDNS.Name, _ standing: NameStanding) {
    var manual = APIDNS.Manual(serial: Int(standing.tenure.number))
    (manual.site, manual.conflict) = (standing.tenure.site.map(plan.name), standing.tenure.isDisputed == true)
    let healthy = shown.candidates.filter { $0.health == .fit }.map(\.site)
    let best = healthy.first { $0 == manual.site } ?? healthy.first
    switch standing.answer {
    case .active(let site): shown.reason = "failover is manual, and \(plan.name(of: site)) is the chosen site"
    case .noneFit(let site):
      let trouble = shown.candidates.filter { $0.site == plan.name(of: site) }.map(Self.words).joined()
      (shown.reason, manual.suggestedSite) = ("failover is manual and \(trouble)", best)
    case .unknown(.unconfirmed): manual.suggestedSite = best
    default: break
    }
    if let lost = standing.candidates.first(where: \.hasLostRecord) {
      (manual.conflict, manual.recordLostAt, manual.suggestedSite) = (true, plan.name(of: lost.site), nil)
    }
    shown.manual = manual
  }

  private func words(_ doubt: NameStanding.Doubt, _ troubles: String) -> String {
    switch doubt {
    case .noSpeaker:
      plan.speaker(in: fitness.view).map {
        "\($0) connects this site to the other sites, but does not respond on UDP port \(plan.dns.linkPort)"
      }
        ?? "no node holds VIP \(plan.dns.vip ?? ""), so this site has no link to the other sites"
    case .outvoted: "this site cannot reach any other site or witness, so it has no majority"
    case .health: troubles.isEmpty ? "the health of \(plan.dns.site) is not known" : troubles
    case .suspect(let site): "\(plan.name(of: site)) has missed heartbeats"
    case .unconfirmed:
      "failover is manual, and the sites have not confirmed the active site to each other"
        + (troubles.isEmpty ? "" : ": \(troubles)")
    case .lease: "no site has received a majority of the votes yet"
    }
  }

  private func candidate(_ site: Candidate, _ name: DNSConfiguration.Name, _ standing: NameStanding) -> APIDNS.Candidate
  {
    var shown = APIDNS.Candidate(site: plan.name(of: site.site), health: .unfit)
    shown.active = standing.answer == .active(site.site)
    let own = site.site == plan.terms.own && site.report.health != .fit ? fitness.judge(name) : nil
    switch site.report.health {
    case _ where site.presence == .silent && own == nil:
      (shown.health, shown.cause) = (.silent, "it does not respond on the inter-site link")
    case .fit: shown.health = .fit
    case .unknown:
      (shown.health, shown.cause) = (
        .unknown, site.presence.isHeard ? "its checks have not finished" : "it has not reported yet"
      )
    case .stopping: shown.cause = "its agent is stopping"
    case .outvoted: shown.cause = "it cannot reach any other site or witness"
    case .excluded: shown.cause = "its configuration does not list this DNS name"
    case .lacks(let place):
      shown.cause = "its requirement '\(name.requires.dropFirst(Int(place)).first?.words ?? "\(place + 1)")' fails"
      if let implied = ImpliedRequirement(rawValue: place) {
        shown.cause = (implied == .address ? dynamic.portFailure : nil) ?? implied.cause
      }
      if let own, own.health == site.report.health {
        shown.cause = own.cause
      } else if own != nil, !node.isSpeaker, let speaker = plan.speaker(in: fitness.view) {
        shown.cause += " at \(speaker)"
      }
    }
    if let fault = site.report.portFault {
      let closed =
        site.site == plan.terms.own ? ports.closedEndpoints(of: NameID(name.fullName)).map(\.description) : []
      let target = closed.isEmpty ? "a port for clients" : closed.sorted().shortList
      shown.portFault =
        "no other site can connect to \(target) at site \(shown.site)\(fault == .lost ? " any more" : "") "
        + "(open its firewall to clients, or behind a CDN to the other sites)"
      if fault == .lost { shown.portWasOpen = true }
    }
    if let waited = site.report.waited {
      shown.failbackMilliseconds = name.failbackTime.map {
        site.report.isDue ? 0 : APISources.milliseconds(max($0 - waited, .zero))
      }
    }
    return shown
  }

  static func words(_ candidate: APIDNS.Candidate) -> String {
    switch candidate.health {
    case .silent: "\(candidate.site) is unreachable"
    case .unfit: "\(candidate.site) is unhealthy (\(candidate.cause))"
    case .unknown: "the health of \(candidate.site) is not known (\(candidate.cause))"
    case .fit:
      candidate.failbackMilliseconds.map {
        "\(candidate.site) is healthy, and the name fails back to it in \(Elapsed.words($0))"
      }
        ?? "\(candidate.site) is healthy, but the name does not fail back to it"
    }
  }
}
