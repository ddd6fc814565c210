// Whether this node has all that a name requires. Unlike a VIP, a name tells "not known yet" from "missing".

internal import AgentKit
internal import Control
internal import Primitives
internal import Settings
internal import Sites

struct NameFitness {
  typealias Judgement = (health: SiteHealth, cause: String)

  let plan: SitePlan
  let view: NodeView
  let outside: [Requirement.Kind: RequirementAnswer]
  /// The balancer has been away for too long to be merely unknown.
  let lacksBalancer: Bool
  /// By name: these count as met until their first result.
  var trusted: [String: Set<Requirement.Kind>] = [:]
  /// The implied requirements that are unmet or not known: of the whole site, and by name.
  var addressObstacle: Judgement?
  var portObstacles: [String: Judgement] = [:]
  var certificateObstacles: [String: Judgement] = [:]
  /// See `SiteKeeper.drainedNames`.
  var drainedNames: Set<String> = []
  /// See `PortLink.blockedNames`.
  var blockedNames: Set<String> = []

  /// The cause is empty for a fit node.
  func judge(_ name: DNSConfiguration.Name) -> Judgement {
    if view.isStopping { return (.stopping, "its agent is stopping") }
    if drainedNames.contains(name.name) {
      return (ImpliedRequirement.undrained.health, ImpliedRequirement.undrained.cause)
    }
    var doubt: String?
    for (place, requirement) in name.requires.enumerated() {
      guard let answer = answer(to: requirement.kind) else {
        if trusted[name.name]?.contains(requirement.kind) == true { continue }
        doubt = doubt ?? "\(requirement.words): not known yet"
        continue
      }
      if !answer.met { return (.lacks(requirement: UInt8(place)), "\(requirement.words): \(answer.cause)") }
    }
    if blockedNames.contains(name.name) {
      return (ImpliedRequirement.openPorts.health, ImpliedRequirement.openPorts.cause)
    }
    if let busy: Endpoint = busyEndpoint(of: name) {
      return (ImpliedRequirement.openPorts.health, "another program has the port \(busy.port) of its listener")
    }
    if let doubt { return (.unknown, doubt) }
    return addressObstacle ?? portObstacles[name.name] ?? certificateObstacles[name.name] ?? (.fit, "")
  }

  /// The probes of the other sites would take the other program's response for the listener's.
  private func busyEndpoint(of name: DNSConfiguration.Name) -> Endpoint? {
    guard !view.busyEndpoints.isEmpty else { return nil }
    return plan.listeners.filter(name.isServed).flatMap { plan.dns.door(of: $0)?.binds ?? [] }
      .first(where: view.busyEndpoints.contains)
  }

  /// Nil while it is not known.
  func answer(to kind: Requirement.Kind) -> RequirementAnswer? {
    if kind.isOutside { return outside[kind] }
    if lacksBalancer { return RequirementAnswer(met: false, cause: "the balancer is not running") }
    guard view.balancerReady, let status = view.balancer else { return nil }
    guard case .pool(let name, let atLeast) = kind else { return RequirementAnswer(met: true, cause: "") }
    let isSwitched = view.switches.contains { plan.poolsOfRoutes[$0.route]?.contains(name) == true }
    let names = isSwitched ? view.switches.destinations(of: name, plan.listeners, plan.pools).sorted() : [name]
    // The balancer's list differs from the plan's only during a reload.
    let pools = names.compactMap { name in
      status.pools.dropFirst(plan.poolPlaces[name] ?? 0).first { $0.name == name }
        ?? status.pools.first { $0.name == name }
    }
    guard pools.count == names.count else { return nil }
    let short = pools.filter { $0.servingCount < atLeast }
    let lacking = short.first { pool in
      !pool.isBeingLookedUp && pool.servingCount + pool.servers.count { $0.state == .starting } < atLeast
    }
    if let lacking {
      return RequirementAnswer(met: false, cause: lacking.requirementCause(isSwitch: lacking.name != name))
    }
    return short.isEmpty ? RequirementAnswer(met: true, cause: "") : nil
  }
}
