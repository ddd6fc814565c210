// The checks before `afloat dns move`: the names that would move, the reasons against it, and its risks.

internal import APIModel
internal import AgentKit
internal import Control
internal import Primitives
internal import Sites

struct MovePreflight {
  let plan: SitePlan
  let shown: APIDNS
  /// The names whose active site would give them back to a site that is restarting.
  let standIns: Set<String>

  func check(_ request: APIDNSMoveRequest) throws -> APIDNSMove {
    let (site, sites) = (request.to, plan.dns.sites.map(\.name))
    guard !plan.dns.isWitness else {
      throw Refusal(.conflict, "the witness has no DNS names", advice: "run the command at one of the sites")
    }
    guard sites.contains(site) else {
      throw Refusal(
        .notFound, "there is no site \"\(site.prefix(64))\"", advice: "sites are \(sites.joined(separator: ", "))")
    }
    var result = APIDNSMove(to: site)
    let asked = try requested(request)
    let states = Dictionary(shown.names.map { ($0.name, $0) }) { first, _ in first }
    var moving: [DNSConfiguration.Name] = []
    for name in withSharers(asked) {
      guard let state = states[name.name] else {
        throw Refusal(.unavailable, "a reload is under way", advice: "try again")
      }
      if let service = name.follows {
        let (cause, advice) = ("follow service \(service)", "move them with `afloat move \(service) NODE`")
        guard request.all == true, plan.dns.names.contains(where: { $0.follows == nil }) else {
          throw Refusal(
            .conflict, "\(name.name) is among the names that \(cause), so nothing was moved", advice: advice)
        }
        let warning = "the names that \(cause) are left out (\(advice))"
        if !result.warnings.contains(warning) { result.warnings.append(warning) }
      } else if state.isSettled(at: site, standIns: standIns) {
        result.unchanged.append(name.name)
      } else if let obstacle = obstacle(name, state, site) {
        throw Refusal(.conflict, "cannot move \(name.name) to \(site), so nothing was moved: \(obstacle)")
      } else {
        moving.append(name)
      }
    }
    result.moved = moving.map(\.name)
    if !moving.isEmpty { result.warnings += warnings(moving, asked: asked, site) }
    return result
  }

  private func requested(_ request: APIDNSMoveRequest) throws -> Set<String> {
    let words = request.names ?? []
    guard words.isEmpty == (request.all == true) else { throw Refusal(.invalid, "give either `names` or `all`") }
    if words.isEmpty { return Set(plan.dns.names.map(\.name)) }
    return Set(
      try Set(words).sorted().map { word in
        let key = (word.hasSuffix(".") ? String(word.dropLast()) : word).lowercased()
        let names = plan.dns.names
        guard
          let name = names.first(where: { $0.name == key })
            ?? names.first(where: { $0.fullName == key || $0.alias == key })
        else {
          throw Refusal(
            .notFound, "there is no DNS name \"\(word.prefix(253))\"", advice: "`afloat dns` lists the names")
        }
        return name.name
      })
  }

  /// Adds the names that share a pool with these, also by way of other names.
  private func withSharers(_ asked: Set<String>) -> [DNSConfiguration.Name] {
    var found = plan.dns.names.filter { asked.contains($0.name) }
    for _ in plan.dns.names {
      let pools = Set(found.flatMap(\.pools))
      let more = plan.dns.names.filter { asked.contains($0.name) || !pools.isDisjoint(with: $0.pools) }
      if more.count == found.count { break }
      found = more
    }
    return found
  }

  private func obstacle(_ name: DNSConfiguration.Name, _ state: APIDNS.Name, _ site: String) -> String? {
    if let other = state.movingTo, other != site { return "it is moving to \(other) (wait for that move to finish)" }
    if let new = state.candidates.first(where: { $0.site == site && $0.health != .fit }) {
      return SitePicture.words(new)
    }
    if state.state == .served, let old = state.site, old != site, state.manual?.conflict != true,
      let fault = state.portFault(afterMoveFrom: old, to: site)
    {
      return fault
    }
    if let unheard = shown.sites.first(where: { $0.state == .unknown }) {
      return "\(unheard.title) has not reported yet (try again in a moment)"
    }
    if let old = state.candidates.first(where: { $0.active && $0.health == .silent }) {
      return "\(old.site) is unreachable from here, but keeps its majority (restore the link, or stop Afloat there)"
    }
    guard name.failbackTime == .zero, let better = state.candidates.first(where: { $0.health == .fit }),
      better.site != site
    else { return nil }
    return "it would fail back to \(better.site) at once (set `failback: never` or `failover: manual`)"
  }

  private func warnings(_ names: [DNSConfiguration.Name], asked: Set<String>, _ site: String) -> [String] {
    var found: [String] = []
    func warn(_ words: String, where applies: (DNSConfiguration.Name) -> Bool) {
      let some = names.filter(applies).map(\.name)
      if !some.isEmpty { found.append("\(words): \(some.shortList)") }
    }
    for other in shown.sites where !other.isWitness {
      if other.state == .silent, plan.dns.whenSplit == .serve {
        found.append(
          "\(other.name) is unreachable; if it is only cut off, it goes on serving its names until it hears of this move "
            + "(stop Afloat there, or power it off)")
      } else if let fault = other.fault {
        found.append("\(other.title): \(fault)")
      }
    }
    if shown.sites.contains(where: { !$0.isWitness && $0.state == .silent }) {
      let unrecorded = Set(shown.names.filter { $0.manual != nil && $0.manual?.site == nil }.map(\.name))
      warn("the unreachable site may take back names that have no record here (delete its sites.json before it starts)")
      {
        unrecorded.contains($0.name)
      }
    }
    let moving = Set(names.map(\.name))
    let targets = shown.names.filter { moving.contains($0.name) }.flatMap(\.candidates).filter { $0.site == site }
    found += Set(targets.compactMap(\.portFault)).sorted()
    warn("names that share a pool move together, which adds") { !asked.contains($0.name) }
    warn("these names return to a more preferred site after their `failback` time") {
      $0.failbackTime != nil && $0.prefer.first != site
    }
    let forwarded = Set(plan.dns.detours.map(\.pool))
    warn("these names do not forward, so the old site refuses clients until their cached DNS answers expire") {
      plan.dns.isExclusive($0) && !forwarded.isSuperset(of: $0.pools)
    }
    let hold =
      plan.terms.moveStep + plan.terms.interval * 4
      + (plan.terms.needsMajority ? plan.dns.deadAfter * 5 / 4 : plan.terms.moveStep)
    let impatient = Set(plan.pools.filter { $0.queue.size == 0 || $0.queue.timeout < hold }.map(\.name))
    warn("requests wait for up to \(hold.milliseconds) ms, which is longer than the pools' `queue` allows for") {
      plan.dns.isExclusive($0) && !impatient.isDisjoint(with: $0.pools)
    }
    if let failure = shown.updates?.failure { found.append(failure) }
    found += (shown.recordProblems ?? []).prefix(5)
    return found
  }
}

extension APIDNS.Name {
  func isSettled(at site: String, standIns: Set<String>) -> Bool {
    movingTo == nil && !standIns.contains(name) && candidates.contains { $0.site == site && $0.active }
      && manual.map { $0.site == site && !$0.conflict } ?? true
  }
}

extension [String] {
  /// The first five, and the number of the others.
  var shortList: String { prefix(5).joined(separator: ", ") + (count > 5 ? " and \(count - 5) more" : "") }
}
