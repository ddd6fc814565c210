// Plans the rounds of the path checks, and turns their results into facts.

internal import Control
internal import Findings
internal import Fitness
package import Primitives

/// One round of probes, by interface and neighbour.
package struct PathRound: Sendable {
  package let survey: PathSurvey
  package let probes: [UInt32: [IPAddress: Probes]]
  let hasPeers: Bool
}

/// The results of a `PathRound`, by interface.
package struct PathResults: Sendable {
  package var answered: [UInt32: [IPAddress: Probes]] = [:]
  /// The counters of received packets.
  package var received: [UInt32: UInt64] = [:]
  /// No frame has arrived on these since they became suspect.
  package var deafLinks: Set<UInt32> = []

  package init() {}
}

struct PathGrader: Sendable {
  /// Switches with ARP inspection shut a port at 15 packets a second. Further links wait for a later round.
  private static let maximumSolicitationCount: Int = 10
  /// While all checks pass, the interfaces are listed once in this many rounds.
  private static let listingRounds: Int = 5

  private var watches: [UInt32: LinkWatch] = [:]
  private var loads: [UInt32: LoadWatch] = [:]
  /// By VIP.
  private var histories: [String: [Checks: CheckHistory]] = [:]
  private var number: Int = 0

  /// Listing the interfaces is slow on a host with many containers.
  var needsListing: Bool {
    number.isMultiple(of: Self.listingRounds) || watches.values.contains { $0.isClean == false }
  }
  /// The collector listens for any frame on these.
  var suspectLinks: Set<UInt32> { Set(watches.filter(\.value.mayBeDeaf).keys) }

  mutating func begin(
    _ plan: CheckPlan, _ view: CheckView, interfaces: [PathSurvey.Link], route: (IPAddress) -> PathSurvey.Route
  ) -> PathRound {
    number += 1
    let peers: [[IPAddress]] = Self.livingPeers(plan, view).map { $0.addresses + (view.otherAddresses[$0.name] ?? []) }
    let survey: PathSurvey = PathSurvey(plan, interfaces: interfaces, peers: peers, route: route)
    return PathRound(survey: survey, probes: probes(on: survey.links), hasPeers: !peers.isEmpty)
  }

  /// The result is by VIP.
  mutating func end(_ round: PathRound, _ found: PathResults, _ plan: CheckPlan, _ view: CheckView) -> [String:
    CheckFacts]
  {
    let survey: PathSurvey = round.survey
    for (index, answered) in found.answered { watches[index]?.end(answered) }
    // A node that is cut off has no rival, and must not come back with faults that have ended.
    let judged: [UInt32: LinkWatch] = watches.filter {
      round.probes[$0.key] != nil && (round.hasPeers || !$0.value.isSilent)
    }
    loads = loads.filter { survey.links[$0.key] != nil }
    for index in survey.links.keys { loads[index, default: LoadWatch()].record(found.received[index]) }
    let before: [String: [Checks: CheckHistory]] = exchange(&histories, with: [:])
    var all: [String: CheckFacts] = [:]
    for vip in plan.cluster.vips {
      let ways: [PathSurvey.Way] = survey.ways[vip.name] ?? []
      let watch: LinkWatch? = ways.first.flatMap { watches[$0.link] }
      var results: [Checks: Bool] = [:]
      results[.link] = ways.first.flatMap { judged[$0.link]?.isClean }
      if results[.link] == false, watch?.passesLargePackets == true,
        ways.contains(where: { loads[$0.link]?.mayBeFull == true })
      {
        results[.link] = nil
      }
      for way in ways {
        results[.route(way.family)] = way.hasRoute
        results[.gateway(way.family)] = way.gateway.flatMap {
          judged[way.link]?.responds($0, isInOwnSubnet: survey.links[way.link]?.contains($0) == true)
        }
      }
      histories[vip.name] = before[vip.name]
      var facts: CheckFacts = record(results, of: vip.name, view)
      if watch?.canSettleBlame != true { facts.good.remove(.link) }
      if plan.paths == .act {
        facts.isLinkSilent = ways.contains { found.deafLinks.contains($0.link) && watches[$0.link]?.mayBeDeaf == true }
      } else {
        facts.advisory = .paths
      }
      all[vip.name] = facts
    }
    return all
  }

  /// Each member begins behind itself, so that the probes spread over the cluster.
  private static func livingPeers(_ plan: CheckPlan, _ view: CheckView) -> [MemberConfiguration] {
    let living: [NodeName] = (view.elector?.members ?? []).filter { $0.state != .dead }.map(\.name)
    let members: [MemberConfiguration] = plan.cluster.members.filter { living.contains($0.name) }.sorted {
      $0.name < $1.name
    }
    return members.filter { $0.name > plan.node } + members.filter { $0.name < plan.node }
  }

  private mutating func probes(on links: [UInt32: PathSurvey.Link]) -> [UInt32: [IPAddress: Probes]] {
    watches = watches.filter { links[$0.key] != nil }
    let order: [PathSurvey.Link] = links.values.sorted { $0.index < $1.index }
    var round: [UInt32: [IPAddress: Probes]] = [:]
    var allowance: Int = Self.maximumSolicitationCount
    for place in order.indices {
      let link: PathSurvey.Link = order[(place + number) % order.count]
      let probes: [IPAddress: Probes] = watches[link.index, default: LinkWatch()].begin(
        gateways: link.gateways, members: link.members)
      // A member probably asks this node as often, and the responses count too.
      let cost: Int = probes.reduce(0) { $0 + $1.value.solicitations * (link.members.contains($1.key) ? 2 : 1) }
      if cost <= max(0, allowance) || round.isEmpty {
        (round[link.index], allowance) = (probes, allowance - cost)
      }
    }
    return round
  }

  private mutating func record(_ results: [Checks: Bool], of vip: String, _ view: CheckView) -> CheckFacts {
    let status: VIPStatus? = view.elector?.vips.first { $0.name == vip }
    let goodElsewhere: Checks = (status.flatMap { view.elector?.grades(for: $0) } ?? []).reduce([]) {
      $0.union($1.grades.good)
    }
    var facts: CheckFacts = CheckFacts()
    for (check, _) in Checks.named where Checks.paths.contains(check) {
      histories[vip, default: [:]][check, default: CheckHistory()].record(
        results[check], isGoodElsewhere: goodElsewhere.contains(check))
      switch histories[vip]?[check]?.grade {
      case .good: facts.good.insert(check)
      case .bad: facts.faults[check] = check.pathFault.map { "it \($0.predicate)" }
      case .unknown, nil: break
      }
    }
    return facts
  }
}
