// Names with `follows`. The link still carries each site's health for them, but the service's leader replaces its election.

internal import APIModel
internal import AgentKit
internal import Control
internal import Primitives
internal import Sites

struct FollowingNames {
  private struct Place {
    var leader: FollowedLeader
    var site: String
    /// No member hears it. A leader behind a cut between two sites is still heard through the witness.
    var isDead: Bool
  }

  private let dns: DNSConfiguration
  /// By service; absent while this node cannot know the leader.
  private var places: [String: Place] = [:]

  init(_ dns: DNSConfiguration, _ cluster: Cluster?) {
    self.dns = dns
    guard dns.isOneCluster, let cluster else { return }
    let voters = cluster.plan.cluster.members.filter { $0.role != .observer }
    let dead = Set((cluster.controls.view.elector?.members ?? []).filter { $0.state == .dead }.map(\.name))
    let fresh = cluster.freshReports
    let views = voters.filter { !dead.contains($0.name) }.flatMap { fresh[$0.name]?.services ?? [] }
    for (service, views) in Dictionary(grouping: views, by: \.name) {
      let reports = views.map { view -> FollowedLeader.Report in
        let term = view.term.flatMap { UInt64($0.prefix(while: \.isNumber)) }
        return .init(leader: view.leader, term: term ?? 0, isLeading: view.phase == .leading)
      }
      guard let leader = FollowedLeader(reports, voterCount: voters.count),
        let site = voters.first(where: { $0.name == leader.node })?.site
      else { continue }
      places[service] = Place(leader: leader, site: site, isDead: dead.contains(leader.node))
    }
  }

  /// The names whose service this site's member leads.
  var ledHere: Set<NameID> {
    let services = places.filter { $1.site == dns.site && $1.leader.isLeading }.keys
    return Set(dns.names.filter { $0.follows.map(services.contains) == true }.map { NameID($0.fullName) })
  }

  /// `elected` are in the order of `dns.names`.
  func standings(replacing elected: [NameStanding]) -> [NameStanding] {
    zip(dns.names, elected).map { name, elected in
      guard let service = name.follows else { return elected }
      var standing = NameStanding(unansweredLike: elected)
      guard let place = places[service] else { return standing }
      let site = SiteID(place.site)
      let there = elected.candidates.first { $0.site == site }
      // A site that has not loaded a new name yet, or has not finished its first checks, is not down.
      var isDown = place.isDead
      if case .lacks = there?.report.health { isDown = true }
      standing.answer = isDown ? .noneFit(site) : place.leader.isLeading ? .active(site) : .likely(site)
      if place.site == dns.site {
        standing.servesHere = !isDown
      } else if !place.isDead, there?.presence != .silent || place.leader.isLeading {
        // The leader's own report proves a route to its site, even if a firewall blocks the link.
        standing.forwardTo = site
      }
      return standing
    }
  }

  /// Only the leader's site serves, and an answer that the next leader would change is cached briefly.
  func orders(adjusting given: [NameOrder], _ standings: [NameStanding]) -> [NameOrder] {
    zip(dns.names, zip(given, standings)).map { name, outcome in
      var order = outcome.0
      guard let service = name.follows else { return order }
      if places[service]?.site != dns.site { order.isWithheld = true }
      if case .noneFit = outcome.1.answer { order.isBrief = true }
      return order
    }
  }

  func explain(_ shown: inout APIDNS) {
    for (index, name) in dns.names.enumerated() {
      guard let service = name.follows else { continue }
      shown.names[index].follows = service
      shown.names[index].reason = reason(of: shown.names[index], following: service)
    }
  }

  private func reason(of name: APIDNS.Name, following service: String) -> String {
    guard let place = places[service] else {
      return "service \(service) has had no leader yet, or this site reaches no majority of the members"
    }
    let node = place.leader.node
    if place.isDead { return "\(node), the last leader of service \(service), is unreachable" }
    let role =
      place.leader.isLeading
      ? "\(node) leads service \(service)" : "\(node) is the last known leader of service \(service)"
    guard name.state != .served, let there = name.candidates.first(where: { $0.site == place.site }) else {
      return role
    }
    return
      "\(role), and its site \(place.site) is unhealthy: \(there.cause) (fix that, or run afloat move \(service) NODE)"
  }
}
