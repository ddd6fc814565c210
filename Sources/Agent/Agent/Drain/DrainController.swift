// Decides about the drains and undrains that operators, servers and rolling runs ask this member for, and records them.

package import APIModel
package import AgentKit
internal import Control
internal import Intents
internal import Kernel
package import Primitives

package actor DrainController: DrainControl, AgentPart, ClusterReading {
  nonisolated let view: DrainView
  private let services: (any ServiceControl)?
  private let tracker: DrainTracker
  /// The preflight asks these.
  let parts: [any AgentPart]
  private let startedAt = Clock.monotonic
  var drainTurn = DrainTurn()
  /// The drains that wait behind the one being decided here; nil while none is.
  var drainQueue: [CheckedContinuation<Void, Never>]?

  package nonisolated var cluster: Cluster { view.cluster }

  init(_ view: DrainView, services: (any ServiceControl)?, tracker: DrainTracker, parts: [any AgentPart]) {
    self.parts = parts
    self.view = view
    self.services = services
    self.tracker = tracker
  }

  package func drains() -> [APIDrain] { view.drains(only: nil) }

  /// `origin`: the node on which it was typed.
  func decideDrain(_ request: APIDrainRequest, from origin: NodeName) async throws -> APIDrainAnswer {
    let node = try member(request.node)
    let warnings =
      view.all[node] == nil ? try await admitDrain(of: node, from: origin, isForced: request.force == true) : []
    let existing = view.all[node]
    let intent = try makeIntent(request, node: node, existing: existing, origin: origin)
    var steps = existing == nil ? [] : ["\(node) has already been draining since \(time(existing))"]
    if intent == existing, isForeign(intent, to: origin) {
      steps.append("the drain by \(Self.author(of: intent)) was not changed: only a core member can change it")
    } else if request.endsAfterReboot, request.leaving != true, !intent.endsByItself {
      steps.append(
        "the earlier drain by \(Self.author(of: intent)) remains, even after a reboot, until you run afloat undrain")
    }
    if existing != nil, intent.endsByItself, !request.endsAfterReboot {
      let when = intent.untilReboot ? "after a reboot" : "once the node is healthy"
      steps.append("this drain ends by itself \(when) (to keep \(node) drained, drain it again with a new --reason)")
    }
    steps += expectedSteps(of: node, for: origin) + warnings.map { "warning: \($0)" }
    if request.check == true { return APIDrainAnswer(node: node.text, recorded: false, steps: steps) }
    if intent != existing { steps += recorded(missing: try await record(drain: intent, of: node)) }
    return APIDrainAnswer(node: node.text, recorded: true, steps: steps, drain: view.drains(only: node).first)
  }

  /// Returns warnings. Nothing suspends between the count of the drains and the return, so two requests cannot both pass the limit.
  @discardableResult
  func admitDrain(of node: NodeName, from origin: NodeName, isForced: Bool = false) async throws -> [String] {
    var judge: RiskJudge = RiskJudge(.drain, isForced: isForced, subject: "cannot drain \(node)")
    judge.isOnServer = view.isServer(origin)
    if let registry = view.registry, registry.isServer(node) {
      var forecast: Forecast = Forecast(view)
      forecast.drain(node)
      return try judge.judge(registry.risks(ofDrain: node, from: origin) + forecast.risks)
    }
    var risks: [Risk] = await parts.risks(of: .departure(node))
    var admission = DrainAdmission(
      members: members, drains: intents.drains, maximumDraining: plan.maximumDraining,
      losses: view.losses(of: node, for: origin))
    admission.brokenLinks = Set(cluster.state.networkFaults.links.map { Set($0.nodes) })
    let hasWriters: Bool = voterSet.names.count > 2 && plan.balancer?.pools.contains { $0.balance == .one } == true
    if hasWriters || !plan.services.isEmpty || plan.cluster.vips.contains(where: { $0.servers == .leaseHolder }) {
      admission.voters = voterSet.names
    }
    risks = admission.risks(of: node) + risks
    if controls.view.adoption?.phase ?? .adopted != .adopted {
      risks.insert(
        Risk(.noSuccessor, "keepalived still manages its VIPs", remedy: "first run afloat adopt keepalived"), at: 0)
    }
    return try judge.judge(risks)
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

  /// After a drain, the balancer checks the node's servers anew. A healthy server passes within milliseconds.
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

  private func makeIntent(_ request: APIDrainRequest, node: NodeName, existing: DrainIntent?, origin: NodeName) throws
    -> DrainIntent
  {
    guard (0...APIDrainRequest.longestDeadlineMilliseconds).contains(request.deadlineMilliseconds ?? 0) else {
      throw Refusal(.invalid, "the deadline must be 0 to 366 days")
    }
    var change: DrainChange = DrainChange(by: request.by, at: origin, isFromServer: view.isServer(origin))
    (change.reason, change.isLeaving) = (request.reason, request.leaving == true)
    (change.untilReboot, change.untilHealthy) = (request.untilReboot, request.untilHealthy == true)
    change.deadline = request.deadlineMilliseconds.map { .milliseconds($0) }
    change.onDeadline = request.onDeadline.map { $0 == .force ? .force : .fail }
    let intent: DrainIntent =
      existing.map { change.applied(to: $0, elapsed: cluster.drainClock.elapsed(of: node, now: Clock.monotonic)) }
      ?? change.newDrain(on: plan.node, usualDeadline: plan.drainTimeout, unixNow: Clock.unixNanoseconds)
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
