// Plays the rounds of the path checks, and turns their results into facts.

internal import AgentKit
internal import Control
internal import Fitness
internal import Kernel
internal import Paths
internal import Primitives

struct PathGrader: Sendable {
  /// Switches with ARP inspection shut a port at 15 packets a second. Further links wait for a later round.
  private static let maximumSolicitationCount: Int = 10
  /// While all checks pass, the interfaces are listed once in this many rounds.
  private static let listingRounds: Int = 5

  private var sender: ProbeSender = ProbeSender()
  private var watches: [UInt32: LinkWatch] = [:]
  private var deafness: [UInt32: DeafnessWatch] = [:]
  private var loads: [UInt32: LoadWatch] = [:]
  /// By VIP.
  private var histories: [String: [Checks: CheckHistory]] = [:]
  private var interfaces: [PathSurvey.Link] = []
  private var needsListing: Bool = true
  private var number: Int = 0

  /// Blocks for less than half a second. The result is by VIP.
  mutating func round(_ plan: ClusterPlan, _ view: NodeView, otherAddresses: [NodeName: [IPAddress]])
    throws(SystemError) -> [String: CheckFacts]
  {
    guard plan.paths != .off, plan.cluster.isVoter, !plan.cluster.vips.isEmpty else {
      self = PathGrader()
      return [:]
    }
    number += 1
    if needsListing || number.isMultiple(of: Self.listingRounds) { interfaces = try PathSurvey.interfaces(plan) }
    let peers: [[IPAddress]] = Self.livingPeers(plan, view).map { $0.addresses + (otherAddresses[$0.name] ?? []) }
    let survey: PathSurvey = try PathSurvey(plan, interfaces: interfaces, peers: peers)
    // A node that is cut off has no rival, and must not come back with faults that have ended.
    let judged: [UInt32: LinkWatch] = try probe(survey.links).filter { !peers.isEmpty || !$0.value.isSilent }
    followLoads(survey.links)
    needsListing = watches.values.contains { $0.isClean == false }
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
        facts.isLinkSilent = ways.contains { deafness[$0.link]?.isDeaf == true }
      } else {
        facts.advisory = .paths
      }
      all[vip.name] = facts
    }
    return all
  }

  private mutating func followLoads(_ links: [UInt32: PathSurvey.Link]) {
    loads = loads.filter { links[$0.key] != nil }
    for (index, link) in links {
      let text: [UInt8]? = try? Files.read("/sys/class/net/\(link.device.name)/statistics/rx_packets")
      loads[index, default: LoadWatch()].record(text.flatMap { UInt64(String(decoding: $0.dropLast(), as: UTF8.self)) })
    }
  }

  /// Each member begins behind itself, so that the probes spread over the cluster.
  private static func livingPeers(_ plan: ClusterPlan, _ view: NodeView) -> [MemberConfiguration] {
    let living: [NodeName] = (view.elector?.members ?? []).filter { $0.state != .dead }.map(\.name)
    let members: [MemberConfiguration] = plan.cluster.members.filter { living.contains($0.name) }.sorted {
      $0.name < $1.name
    }
    return members.filter { $0.name > plan.node } + members.filter { $0.name < plan.node }
  }

  /// Returns the links that took part in this round.
  private mutating func probe(_ links: [UInt32: PathSurvey.Link]) throws(SystemError) -> [UInt32: LinkWatch] {
    watches = watches.filter { links[$0.key] != nil }
    let order: [PathSurvey.Link] = links.values.sorted { $0.device.index < $1.device.index }
    var round: ProbeSender.Round = [:]
    var allowance: Int = Self.maximumSolicitationCount
    for place in order.indices {
      let link: PathSurvey.Link = order[(place + number) % order.count]
      let probes: [IPAddress: Probes] = watches[link.device.index, default: LinkWatch()].begin(
        gateways: link.gateways, members: link.members)
      // A member probably asks this node as often, and the responses count too.
      let cost: Int = probes.reduce(0) { $0 + $1.value.solicitations * (link.members.contains($1.key) ? 2 : 1) }
      if cost <= max(0, allowance) || round.isEmpty {
        (round[link.device.index], allowance) = (probes, allowance - cost)
      }
    }
    for (index, answered) in try sender.play(round, on: links) {
      watches[index]?.end(answered)
    }
    deafness = deafness.filter { watches[$0.key]?.mayBeDeaf == true }
    for (index, watch) in watches where watch.mayBeDeaf {
      if deafness[index] == nil {
        deafness[index] = try DeafnessWatch(interface: index)
      } else {
        deafness[index]?.poll()
      }
    }
    return watches.filter { round[$0.key] != nil }
  }

  private mutating func record(_ results: [Checks: Bool], of vip: String, _ view: NodeView) -> CheckFacts {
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
