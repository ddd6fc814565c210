// Decides about the drains and undrains that operators, servers and rolling runs ask this member for, and records them.

package import APIModel
package import AgentKit
internal import Control
internal import Fitness
internal import Intents
internal import Kernel
package import Primitives

package actor DrainController: DrainControl, AgentPart, ClusterReading {
  nonisolated let view: DrainView
  private let services: (any ServiceControl)?
  private let tracker: DrainTracker
  private let startedAt = Clock.monotonic
  var drainTurn = DrainTurn()
  /// The drains that wait behind the one being decided here; nil while none is.
  var drainQueue: [CheckedContinuation<Void, Never>]?

  package nonisolated var cluster: Cluster { view.cluster }

  init(_ view: DrainView, services: (any ServiceControl)?, tracker: DrainTracker) {
    self.view = view
    self.services = services
    self.tracker = tracker
  }

  package func drains() -> [APIDrain] { view.drains(only: nil) }

  /// `origin`: the node on which it was typed.
  func decideDrain(_ request: APIDrainRequest, from origin: NodeName) async throws -> APIDrainAnswer {
    let node = try member(request.node)
    let existing = view.all[node]
    let intent = try makeIntent(request, node: node, existing: existing, origin: origin)
    if existing == nil, request.force != true { try admitDrain(of: node, from: origin) }
    var steps = existing == nil ? [] : ["\(node) has already been draining since \(time(existing))"]
    if intent == existing, isForeign(intent, to: origin) {
      steps.append("the drain by \(Self.author(of: intent)) was not changed: only a core member can change it")
    } else if request.endsAfterReboot, !intent.endsByItself {
      steps.append(
        "the earlier drain by \(Self.author(of: intent)) remains, even after a reboot, until you run afloat undrain")
    }
    if existing != nil, intent.endsByItself, !request.endsAfterReboot {
      let when = intent.untilReboot ? "after a reboot" : "once the node is healthy"
      steps.append("this drain ends by itself \(when) (to keep \(node) drained, drain it again with a new --reason)")
    }
    steps += expectedSteps(of: node, for: origin)
    if request.check == true { return APIDrainAnswer(node: node.text, recorded: false, steps: steps) }
    if intent != existing { steps += recorded(missing: try await record(drain: intent, of: node)) }
    return APIDrainAnswer(node: node.text, recorded: true, steps: steps, drain: view.drains(only: node).first)
  }

  func admitDrain(of node: NodeName, from origin: NodeName) throws {
    if let phase = controls.view.adoption?.phase, phase != .adopted, !view.isServer(node) {
      throw Refusal(
        .conflict, "cannot drain \(node): keepalived still manages its VIPs (first run afloat adopt keepalived)")
    }
    let refusal =
      view.isServer(node) ? view.registry?.refusal(ofDrain: node, from: origin) : refusal(ofMember: node, from: origin)
    if let refusal { throw refusal }
  }

  private func refusal(ofMember node: NodeName, from origin: NodeName) -> Refusal? {
    var admission = DrainAdmission(
      members: members, drains: intents.drains, maximumDraining: plan.maximumDraining,
      losses: view.losses(of: node, for: origin))
    admission.brokenLinks = Set(cluster.state.networkFaults.links.map { Set($0.nodes) })
    admission.strictServices = services?.strictServices ?? [:]
    if !plan.services.isEmpty || plan.cluster.vips.contains(where: { $0.lease != nil }) {
      admission.voters = plan.cluster.members.filter { $0.role != .observer }.map(\.name)
    }
    return admission.refusal(of: node) ?? blockedSuccessor(of: node)
  }

  private func brokenTunnel(of vip: String, at next: NodeName) -> String? {
    cluster.state.brokenTunnels[vip]?[next].map {
      "the tunnel between it and \($0) fails, so open connections would be reset"
    }
  }

  /// A member behind a closed firewall is the last resort of a VIP, and a candidate like any other where the VIP requires nothing.
  private func blockedSuccessor(of node: NodeName) -> Refusal? {
    let others = freshReports.filter { $0.key != node && intents.drains[$0.key] == nil }.sorted { $0.key < $1.key }
    for service in freshReports[node]?.services ?? [] {
      let barred = plan.services.first { $0.name == service.name }?.postgresql.neverPromoted ?? []
      let heirs: [NodeName] = others.map(\.key).filter { !barred.contains($0) }
      let views = others.filter { !barred.contains($0.key) }.flatMap { $0.value.services ?? [] }
      guard let words = service.outage(afterHandoverTo: views) ?? lostClients(of: service.name, after: node, to: heirs)
      else { continue }
      return Refusal(ofDrain: node, words, advice: "fix that first, or override with \(Refusal.drainOverride)")
    }
    if let words = freshReports[node]?.siteDuties?.refusal {
      return Refusal(ofDrain: node, words, advice: "with \(Refusal.drainOverride), the drain waits for these names")
    }
    let closedPorts = cluster.state.networkFaults.closedPorts
    for vip in controls.view.elector?.vips ?? []
    where vip.holder == node && !plan.services.contains(where: { $0.vip == vip.name }) {
      let prefer = plan.cluster.vips.first { $0.name == vip.name }?.prefer
      func rank(_ name: NodeName) -> UInt16 { Preference.priority(vip: vip.name, node: name, prefer: prefer) }
      let eligible = vip.eligible.filter { $0 != node }
      let isRouted = plan.cluster.vips.contains { $0.name == vip.name && !$0.usesARP }
      if eligible.isEmpty, isRouted || plan.strictVIPs.contains(vip.name) {
        return Refusal(
          ofDrain: node,
          "no other node is eligible for VIP \(vip.name), which \(isRouted ? "a cloud or BGP moves" : "has a strict requirement")",
          advice: "run afloat explain vip \(vip.name) for the cause, or override with \(Refusal.drainOverride)")
      }
      var faults: [NodeName: String] = closedPorts
      for (member, grades) in controls.view.elector?.grades(for: vip) ?? [] where grades.isBeaten {
        if let fault = grades.bad.pathFault { faults[member] = "\(member) \(fault.predicate)" }
        if grades.bad.contains(.pools) { faults[member] = faults[member] ?? unreachedPool(of: member, unlike: node) }
      }
      let others = eligible.isEmpty ? faults.keys.filter { $0 != node } : eligible
      guard let next = others.max(by: { rank($0) < rank($1) }),
        let words = faults[next] ?? unreachedPool(of: next, unlike: node)
          ?? brokenTunnel(of: vip.name, at: next)
      else { continue }
      return Refusal(
        ofDrain: node, "VIP \(vip.name) would go to \(next), but \(words)",
        advice: "fix that or move the VIP first, or override with \(Refusal.drainOverride)")
    }
    return nil
  }

  /// Set if `leader` beats every voter that could follow it.
  private func lostClients(of service: String, after leader: NodeName, to heirs: [NodeName]) -> String? {
    let name: String? = plan.services.first { $0.name == service }?.vip
    guard plan.paths == .act, let elector: ElectorStatus = controls.view.elector,
      let vip: VIPStatus = elector.vips.first(where: { $0.name == name && $0.holder == leader })
    else { return nil }
    let grades: [NodeName: Grades] = elector.grades(for: vip).reduce(into: [:]) { $0[$1.member] = $1.grades }
    let voters: [NodeName] = plan.cluster.members.filter { $0.role == .voter && heirs.contains($0.name) }.map(\.name)
    guard voters.allSatisfy({ ServiceFitness.beats(grades[leader] ?? Grades(), grades[$0] ?? Grades()) }),
      let first: NodeName = voters.first, let fault = grades[first]?.bad.pathFault
    else { return nil }
    return "service \(service) would lose its clients, because \(first) \(fault.predicate)"
  }

  /// Counts at once, whereas a fault in the status has to last first.
  private func unreachedPool(of next: NodeName, unlike holder: NodeName) -> String? {
    guard let balancer = plan.balancer, let live = freshReports[holder]?.network?.serving?.livePools else { return nil }
    let used = balancer.poolsInUse(DrainOrders.switches(intents))
    let dead = freshReports[next]?.network?.serving?.deadPools ?? []
    // Servers at a loopback address may run on the holder alone.
    let shared = balancer.pools.filter {
      $0.ofService == nil && !$0.servers.contains { $0.endpoint.address.isLoopback }
    }
    return shared.first { used.contains($0.name) && live.contains($0.name) && dead.contains($0.name) }
      .map { "\(next) cannot reach any server of pool \($0.name)" }
  }

  package func undrain(_ request: APIUndrainRequest, from origin: NodeName) async throws -> APIUndrainAnswer {
    let node = try member(request.node)
    await awaitReportsOfPeers()
    guard let drain = view.all[node] else {
      return APIUndrainAnswer(node: node.text, changed: false, down: serversDown(of: node).words)
    }
    await tracker.expectUndrain(of: node, by: request.by.map { "\($0)@\(origin)" })
    let missing: [Unconfirmed]
    do { missing = try await record(drain: nil, of: node) } catch {
      await tracker.expectUndrain(of: node, by: nil)
      throw error
    }
    let down = await serversDownAfterDrain(of: node)
    await tracker.expectUndrain(of: node, by: nil)
    return APIUndrainAnswer(
      node: node.text, changed: true, down: down, unwritten: missing.compactMap(\.words),
      lifted: isForeign(drain, to: origin) ? Self.author(of: drain) : nil)
  }

  /// While a server is drained its balancer says nothing of its checks. After the end of the drain it does within milliseconds.
  private func serversDownAfterDrain(of node: NodeName) async -> [String] {
    let deadline = Clock.monotonic + .seconds(2)
    while true {
      let down = serversDown(of: node)
      if !down.isPassing || Clock.monotonic >= deadline { return down.words }
      try? await Task.sleep(for: .milliseconds(50))
    }
  }

  /// An agent that has just started may not have heard of its own drain yet.
  private func awaitReportsOfPeers() async {
    let deadline = startedAt + .seconds(5)
    while Clock.monotonic < deadline,
      members.contains(where: { $0.alive && reports[$0.name]?.report.intentsDigest != intents.digest })
    {
      guard (try? await Task.sleep(for: .milliseconds(50))) != nil else { return }
    }
  }

  // MARK: parts of these

  private func member(_ name: String?) throws -> NodeName {
    guard let name else { return plan.node }
    if let server = NodeName(name), view.isServer(server) { return server }
    guard let member = plan.cluster.members.first(where: { $0.name.text == name }) else {
      let known = plan.cluster.members.map(\.name.text).joined(separator: ", ")
      let servers = view.registry?.hasServers == true ? "; `afloat members --all` lists the servers" : ""
      throw Refusal(.notFound, "there is no node \(name) (members are \(known)\(servers))")
    }
    return member.name
  }

  /// True if `origin` is a server, and the drain was asked for elsewhere.
  private func isForeign(_ drain: DrainIntent, to origin: NodeName) -> Bool {
    view.isServer(origin) && !drain.by.hasSuffix("@\(origin)")
  }

  private static func author(of drain: DrainIntent) -> String {
    drain.reason.isEmpty ? drain.by : "\(drain.by) (\(drain.reason))"
  }

  /// A repeated request keeps when the drain began, and what it does not name.
  private func makeIntent(_ request: APIDrainRequest, node: NodeName, existing: DrainIntent?, origin: NodeName) throws
    -> DrainIntent
  {
    let now = Clock.unixNanoseconds
    var intent =
      existing
      ?? DrainIntent(
        reason: "", sinceUnixNanoseconds: now, deadlineUnixNanoseconds: now + plan.drainTimeout.nanoseconds,
        by: plan.node.text)
    // A rolling run lifts its own drains, so an operator who asks for one of them takes it over. A new deadline only hurries the run.
    let takesFromRun =
      intent.by.hasPrefix(DrainIntent.rollingAuthorPrefix)
      && request.by?.hasPrefix(DrainIntent.rollingAuthorPrefix) == false
      && request.deadlineMilliseconds == nil && request.onDeadline != .force
    // A new reason makes a drain last, also on the server itself.
    let makesLasting =
      intent.endsByItself && !request.endsAfterReboot && request.reason ?? intent.reason != intent.reason
    let takesOver = takesFromRun || makesLasting && isForeign(intent, to: origin) && request.by?.isEmpty == false
    // A server must not put its words or terms under an operator's name.
    if let existing, !takesOver, isForeign(existing, to: origin) { return existing }
    // An unattended reboot must not return a node that an operator has taken out, whichever of the two came first.
    if let existing, !takesOver, !existing.endsByItself, request.endsAfterReboot { return existing }
    if request.reason ?? intent.reason != intent.reason { (intent.untilReboot, intent.untilHealthy) = (false, nil) }
    if existing == nil || takesOver, let by = request.by, !by.isEmpty { intent.by = "\(by)@\(origin)" }
    if let reason = request.reason { intent.reason = reason }
    if let deadline = request.deadlineMilliseconds {
      let longest: Int64 = 366 * 24 * 3_600_000
      guard (0...longest).contains(deadline) else { throw Refusal(.invalid, "the deadline must be 0 to 366 days") }
      // On the clock that `since` is of, which may be another node's.
      let passed = existing == nil ? 0 : cluster.drainClock.elapsed(of: node, now: Clock.monotonic).nanoseconds
      intent.deadlineUnixNanoseconds =
        deadline == 0 ? nil : intent.sinceUnixNanoseconds &+ passed &+ deadline * 1_000_000
    }
    if let action = request.onDeadline { intent.onDeadline = action == .force ? .force : .fail }
    if let untilReboot = request.untilHealthy == true ? true : request.untilReboot {
      (intent.untilReboot, intent.untilHealthy) = (untilReboot, request.untilHealthy == true ? true : nil)
    }
    do {
      // Says what is wrong with the texts before anything else is done.
      var trial = Intents()
      try trial.setDrain(intent, of: node, author: plan.node)
    } catch { throw Refusal(.invalid, "\(error)") }
    return intent
  }

  private func expectedSteps(of node: NodeName, for origin: NodeName) -> [String] {
    var steps: [String] = []
    for vip in controls.view.elector?.vips ?? [] where vip.holder == node {
      steps.append("\(node) hands VIP \(vip.name) over")
      if plan.cluster.vips.contains(where: { $0.name == vip.name && $0.usesOffers }) { continue }
      for earlier in freshReports.filter({ $0.key != node && $0.value.vipsKept?.contains(vip.name) == true }).keys {
        steps.append(
          "warning: connections that \(earlier) kept from an earlier move are reset, unless the VIP returns there")
      }
    }
    steps += plan.services.filter { services?.leader(of: $0.name) == node }.map {
      "\(node) hands service \($0.name) over"
    }
    for pool in plan.balancer?.pools ?? [] {
      let own = pool.servers.filter { $0.member == node }
      guard !own.isEmpty else { continue }
      steps.append(
        "every node stops sending new clients to \(own.map { "\(pool.name)/\($0.name)" }.joined(separator: ", "))")
    }
    steps += view.losses(of: node, for: origin).compactMap(\.warning)
    if members.contains(where: { $0.name == node && !$0.alive }) {
      steps.append("\(node) is dead: the drain takes effect when it comes back (use --detach to skip waiting)")
    }
    return steps
  }

  /// Records a drain, or its end, in the document that keeps it. Returns the members that have not confirmed.
  private func record(drain intent: DrainIntent?, of node: NodeName) async throws -> [Unconfirmed] {
    if let registry = view.registry, registry.isServer(node) { return await registry.setDrain(intent, of: node)() }
    return try await cluster.overrides.record(.drain(of: node)) { [author = plan.node] in
      try $0.setDrain(intent, of: node, author: author)
    }
  }

  private func recorded(missing: [Unconfirmed]) -> [String] {
    let all = plan.cluster.members.count
    let text = "recorded on \(all - missing.count) of \(all) nodes"
    let unreached = missing.filter { $0.fault == nil }.map(\.node.text)
    return missing.compactMap(\.words)
      + [unreached.isEmpty ? text : text + " (\(unreached.joined(separator: ", ")) will be updated once reachable)"]
  }

  private func time(_ drain: DrainIntent?) -> String {
    drain.map { APITime(unixNanoseconds: $0.sinceUnixNanoseconds).description } ?? "-"
  }
}
