// What the VIPs require at this node and what is known of it: answers come in one by one, standings go out to the elector
// when they change. A value without any looking of its own.

package import APIModel
package import AgentKit
package import Control
internal import Primitives

package struct RequirementBook: Sendable {
  private var vips: [VIPConfiguration] = []
  private var serviceVIPs: Set<String> = []
  /// Nothing for what has not been looked at.
  private var answers: [Requirement.Kind: RequirementAnswer] = [:]
  /// Requirements on pools whose clients another side of a split can take. Unmet, they move a VIP but never withdraw it.
  private var covered: Set<Requirement.Kind> = []
  private var told: [String: VIPStanding] = [:]
  /// VIPs for which this node was eligible before the configuration changed: what they require anew counts from its first
  /// answer on, so that a reload moves nothing.
  private var trusted: Set<String> = []
  var facts: FactTable = FactTable()
  private var outages: PoolOutages = PoolOutages()
  /// VIPs that pass between keepalived and Afloat on another node.
  package var withheld: Set<String> = []

  package init() {}

  /// A new configuration: what it does not require any more is forgotten, but for the balancer, who is not asked.
  package mutating func configure(
    _ vips: [VIPConfiguration], pools: [PoolConfiguration] = [], serviceVIPs: Set<String> = []
  ) {
    trusted = Set(self.vips.filter { standing(of: $0).eligible }.map(\.name))
    self.vips = vips
    self.serviceVIPs = serviceVIPs
    outages.configure(pools)
    let kinds = Set(vips.flatMap { $0.requires.map(\.kind) })
    answers = answers.filter { kinds.contains($0.key) || $0.key == .balancer }
    let names = Set(vips.map(\.name))
    told = told.filter { names.contains($0.key) }
    facts.told = facts.told.filter { names.contains($0.key) }
  }

  /// What has to be looked at outside of Afloat's own processes, each once.
  package var outside: Set<Requirement.Kind> { Set(vips.flatMap { $0.requires.map(\.kind) }.filter(\.isOutside)) }

  /// True if the answer is news. One for what is not required (any more) is not.
  package mutating func note(_ kind: Requirement.Kind, _ answer: RequirementAnswer) -> Bool {
    let isRequired = vips.contains { $0.requires.contains { $0.kind == kind } }
    guard answers[kind] != answer, isRequired || kind == .balancer else { return false }
    answers[kind] = answer
    return isRequired
  }

  /// The pools as the balancer reports them; nil while it does not serve, because of `why`. `destinations`: the pools that
  /// clients of one are sent to, by switches; each of them has to have the servers. True if that is news.
  package mutating func note(
    pools: [PoolStatus]?, why: String = "", destinations: (String) -> Set<String> = { [$0] },
    sides: (String) -> [String] = { _ in [] }
  ) -> Bool {
    var isNews: Bool = exchange(&outages.hasChecks, with: pools != nil) != (pools != nil)
    let wereCovered = covered
    covered = []
    for case .pool(let name, let atLeast) in Set(vips.flatMap { $0.requires.map(\.kind) }) {
      var answer: RequirementAnswer = RequirementAnswer(met: false, cause: why)
      if let pools {
        guard let found = pools.answer(to: name, atLeast: atLeast, destinations: destinations(name), sides: sides)
        else { continue }
        answer = found.answer
        if found.isCovered { covered.insert(.pool(name, atLeast: atLeast)) }
      }
      if note(.pool(name, atLeast: atLeast), answer) { isNews = true }
    }
    return isNews || covered != wereCovered
  }

  /// True if the elector has to be told anew.
  mutating func note(_ status: ElectorStatus, of node: NodeName, now: Instant) -> Bool {
    let failing: [String: [Checks: String]] = vips.reduce(into: [:]) { all, vip in
      for case (let index, .pool(let name, let count)) in vip.requires.map(\.kind).enumerated()
      where answers[.pool(name, atLeast: count)]?.met == false {
        all[vip.name, default: [:]][.requirement(index)] = name
      }
    }
    let hasOwnOutages: Bool = outages.follow(failing, status, node: node, now: now)
    return facts.noteGrades(in: status, of: node) || hasOwnOutages
  }

  /// A new elector knows nothing.
  package mutating func forgetTold() { (told, facts.told) = ([:], [:]) }

  /// The standings that the elector has to be told.
  package mutating func changes() -> [VIPStanding] {
    var changed: [VIPStanding] = []
    for vip in vips where vip.isConditional || withheld.contains(vip.name) {
      let standing = standing(of: vip)
      guard told[vip.name] != standing else { continue }
      told[vip.name] = standing
      changed.append(standing)
    }
    return changed
  }

  /// The results of checks that the elector has to be told.
  mutating func changedChecks() -> [VIPChecks] {
    vips.compactMap { vip in
      let unmet: [Checks] = implied(of: vip).map {
        $0.requirement == CheckFacts.Source.route.requirement ? .bgp : .readiness
      }
      var results: CheckResults = CheckResults(bad: Checks(unmet), good: .requirements)
      for (index, requirement) in vip.requires.enumerated() where answers[requirement.kind]?.met != true {
        results.bad.formUnion(answers[requirement.kind] == nil ? .readiness : .requirement(index))
        // Later entries share one bit.
        if case .pool(let name, _) = requirement.kind, index < 7, outages.mayBeShared(name, at: vip.name) {
          results.advisory.formUnion(.requirement(index))
        }
      }
      return facts.change(of: vip.name, requirements: results)
    }
  }

  private func standing(of vip: VIPConfiguration) -> VIPStanding {
    if withheld.contains(vip.name) {
      return VIPStanding(vip: vip.name, eligible: false, strict: true, cause: "`afloat adopt` pins the VIP elsewhere")
    }
    let missing = vip.requires.filter { !(answers[$0.kind]?.met ?? trusted.contains(vip.name)) }
    let causes =
      missing.map { "\($0.words): \(cause(of: $0))" } + implied(of: vip).map { "\($0.requirement): \($0.cause)" }
    var standing = VIPStanding(
      vip: vip.name, eligible: causes.isEmpty,
      strict: missing.contains { $0.strict && !covered.contains($0.kind) }
        || implied(of: vip).contains(where: \.strict),
      cause: causes.joined(separator: "; "))
    if implied(of: vip).contains(where: { $0.requirement == CheckFacts.Source.route.requirement }) {
      standing.isUnrouted = true
    }
    return standing
  }

  /// These appear only while they are unmet.
  private func implied(of vip: VIPConfiguration) -> [APIRequirement] {
    serviceVIPs.contains(vip.name) ? [] : facts.obstacles(of: vip.name)
  }

  /// Follows the routes as they are switched.
  mutating func note(pools: [PoolStatus], of balancer: BalancerConfiguration?, switches: [RouteSwitch]) -> Bool {
    note(pools: pools) { name in
      balancer.map { switches.destinations(of: name, $0.listeners, $0.pools) } ?? [name]
    } sides: { name in
      balancer.map { switches.applied(to: $0.listeners, $0.pools).sides(of: name) } ?? []
    }
  }

  /// By VIP: the cause if a strict requirement fails. A VIP has no entry while it waits for a result.
  var strictFailures: [String: String?] {
    vips.reduce(into: [:]) { all, vip in
      let strict: [Requirement] = vip.requires.filter { $0.strict && !covered.contains($0.kind) }
      if let failed: Requirement = strict.first(where: { answers[$0.kind]?.met == false }) {
        all[vip.name] = "\(failed.words): \(cause(of: failed))"
      } else if strict.allSatisfy({ answers[$0.kind] != nil }) {
        all[vip.name] = .some(nil)
      }
    }
  }

  var obstructedVIPs: Set<String> { Set(vips.map(\.name).filter { !facts.obstacles(of: $0).isEmpty }) }

  /// Why it does not serve, or that it does.
  package var balancerCause: String { answers[.balancer]?.cause ?? "not known yet" }

  private func cause(of requirement: Requirement) -> String {
    answers[requirement.kind]?.cause ?? "not known yet"
  }

  /// For `vips`: by name of the VIP.
  package var shown: [String: [APIRequirement]] {
    var shown: [String: [APIRequirement]] = [:]
    for vip in vips {
      shown[vip.name] = vip.requires.map {
        APIRequirement(
          requirement: $0.words, met: answers[$0.kind]?.met ?? false, strict: $0.strict, cause: cause(of: $0))
      }
      shown[vip.name]? += implied(of: vip) + facts.shown(for: vip.name)
    }
    return shown
  }
}
