// Decides about the drains and undrains that operators, servers and rolling runs ask this member for, and records them.

package import APIModel
package import AgentKit
internal import Control
internal import Drains
package import Intents
internal import Kernel
package import Primitives

package actor DrainController: DrainControl, AgentPart, ClusterReading {
  /// Further warnings are only counted, because there can be one for each VIP.
  private static let maximumWarningCount: Int = 8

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

  func decideDrain(_ request: APIDrainRequest, _ change: DrainChange) async throws -> APIDrainAnswer {
    let node = try member(request.node)
    let isKept: Bool = view.registry?.keptServer(node) != nil
    let warnings: [String] =
      drain(of: node) != nil
      ? [] : try await admitDrain(of: node, from: change.origin, isForced: change.isForced)
    let existing: DrainIntent? = drain(of: node)
    let intent: DrainIntent = try makeIntent(change, node: node, existing: existing)
    var steps: [String] = existing.map { notes(on: change, node: node, before: $0, after: intent) } ?? []
    steps +=
      isKept
      ? ["\(node) is cut off; if it returns, it is drained, and counts towards cluster.max_draining"]
      : expectedSteps(of: node, for: change.origin)
    steps += warnings.prefix(Self.maximumWarningCount).map { "warning: \($0)" }
    if case let rest = warnings.count - Self.maximumWarningCount, rest > 0 {
      steps.append("and \(DrainProgress.count(rest, "more warning"))")
    }
    if request.check == true { return APIDrainAnswer(node: node.text, recorded: false, steps: steps) }
    if intent != existing { steps += recorded(missing: try await record(drain: intent, of: node)) }
    let shown: APIDrain? =
      isKept
      ? APIDrain(
        node: node.text, phase: .drained, by: intent.by, reason: intent.reason,
        since: APITime(unixNanoseconds: intent.sinceUnixNanoseconds), untilReboot: intent.untilReboot,
        untilHealthy: intent.untilHealthy ? true : nil) : view.drains(only: node).first
    return APIDrainAnswer(node: node.text, recorded: true, steps: steps, drain: shown)
  }

  private func notes(on change: DrainChange, node: NodeName, before: DrainIntent, after: DrainIntent) -> [String] {
    var steps = ["\(node) has already been draining since \(APITime(unixNanoseconds: before.sinceUnixNanoseconds))"]
    if after == before, change.isForeign(after) {
      steps.append("the drain by \(Self.author(of: after)) was not changed: only a core member can change it")
    } else if change.owner == .reboot, !after.endsByItself {
      steps.append(
        "the earlier drain by \(Self.author(of: after)) remains, even after a reboot, until you run afloat undrain")
    }
    if after.endsByItself, change.untilReboot != true, !change.untilHealthy {
      let when = after.untilReboot ? "after a reboot" : "once the node is healthy"
      steps.append("this drain ends by itself \(when) (to keep \(node) drained, drain it again with a new --reason)")
    }
    return steps
  }

  /// Returns warnings. Nothing suspends between the count of the drains and the return, so two requests cannot both pass the limit.
  @discardableResult
  func admitDrain(of node: NodeName, from origin: NodeName, isForced: Bool = false) async throws -> [String] {
    var judge: RiskJudge = RiskJudge(.drain, isForced: isForced, subject: "cannot drain \(node)")
    judge.isOnServer = view.isServer(origin)
    if let registry = view.registry, registry.keptServer(node) != nil {
      return try judge.judge(registry.risks(ofDrain: node, from: origin))
    }
    if let registry = view.registry, registry.isServer(node) {
      var forecast: Forecast = Forecast(view)
      forecast.drain(node)
      return try judge.judge(registry.risks(ofDrain: node, from: origin) + forecast.risks)
    }
    var risks: [Risk] = await parts.risks(of: .departure(node))
    var admission = DrainAdmission(
      members: members.map { .init(name: $0.name, alive: $0.alive, mayHold: $0.mayHold) }, drains: intents.drains,
      maximumDraining: plan.maximumDraining,
      losses: view.losses(of: node, for: origin))
    admission.brokenLinks = Set(cluster.state.networkFaults.links.map { Set($0.nodes) })
    let hasWriters: Bool = voterSet.names.count > 2 && plan.balancer?.pools.contains { $0.balance == .one } == true
    if hasWriters || !plan.services.isEmpty || plan.cluster.vips.contains(where: { $0.servers == .leaseHolder }) {
      admission.voters = voterSet.names
    }
    risks = admission.objections(to: node).map(Risk.init) + risks
    if controls.view.adoption?.phase ?? .adopted != .adopted {
      risks.insert(
        Risk(.noSuccessor, "keepalived still manages its VIPs", remedy: "first run afloat adopt keepalived"), at: 0)
    }
    return try judge.judge(risks)
  }

  package func undrain(_ request: APIUndrainRequest, from origin: NodeName) async throws -> APIUndrainAnswer {
    let node = try member(request.node)
    await awaitReportsOfPeers()
    guard let drain = drain(of: node) else {
      return APIUndrainAnswer(node: node.text, changed: false, down: serversDown(of: node).words)
    }
    let missing: [Unconfirmed] = try await end(
      node, cause: "asked by \(request.by.map { "\($0)@\(origin)" } ?? "an operator")")
    let asker: DrainChange = try change(for: APIDrainRequest(), from: origin)
    return APIUndrainAnswer(
      node: node.text, changed: true, down: await serversDownAfterDrain(of: node),
      unwritten: missing.compactMap(\.words),
      lifted: asker.isForeign(drain) ? Self.author(of: drain) : nil)
  }

  package func end(_ drain: DrainIntent, of node: NodeName, cause: String) async throws {
    await awaitReportsOfPeers()
    _ = try await end(node, cause: cause, only: drain)
  }

  private func end(_ node: NodeName, cause: String, only: DrainIntent? = nil) async throws -> [Unconfirmed] {
    await tracker.expectEnd(of: node, cause: cause)
    defer { Task { await tracker.expectEnd(of: node, cause: nil) } }
    guard only == nil || only == drain(of: node) else { return [] }
    return try await record(drain: nil, of: node, replacing: only)
  }

  /// After a drain, the balancer checks the node's servers anew. A healthy server passes within milliseconds.
  private func serversDownAfterDrain(of node: NodeName) async -> [String] {
    guard view.registry?.keptServer(node) == nil else {
      return ["\(node) is cut off, and gets clients only if it returns"]
    }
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
    if let server = NodeName(name), view.isServer(server) || view.registry?.keptServer(server) != nil { return server }
    guard let member = plan.cluster.members.first(where: { $0.name.text == name }) else {
      let known = plan.cluster.members.map(\.name.text).joined(separator: ", ")
      let servers = view.registry?.hasServers == true ? "; `afloat members --all` lists the servers" : ""
      throw Refusal(.notFound, "there is no node \(name) (members are \(known)\(servers))")
    }
    return member.name
  }

  private func drain(of node: NodeName) -> DrainIntent? { view.all[node] ?? view.registry?.keptServer(node)?.drain }

  private static func author(of drain: DrainIntent) -> String {
    drain.reason.isEmpty ? drain.by : "\(drain.by) (\(drain.reason))"
  }

  /// `origin` is the node on which it was typed.
  func change(for request: APIDrainRequest, from origin: NodeName) throws -> DrainChange {
    guard (0...APIDrainRequest.longestDeadlineMilliseconds).contains(request.deadlineMilliseconds ?? 0) else {
      throw Refusal(.invalid, "the deadline must be 0 to 366 days")
    }
    var change: DrainChange = DrainChange(
      by: request.by, at: origin, isFromServer: view.isServer(origin), usualDeadline: plan.drainTimeout)
    (change.reason, change.isLeaving, change.isForced) = (
      request.reason, request.leaving == true, request.force == true
    )
    (change.untilReboot, change.untilHealthy) = (request.untilReboot, request.untilHealthy == true)
    change.deadline = request.deadlineMilliseconds.map { .milliseconds($0) }
    change.onDeadline = request.onDeadline.map { $0 == .force ? .force : .fail }
    return change
  }

  private func makeIntent(_ change: DrainChange, node: NodeName, existing: DrainIntent?) throws -> DrainIntent {
    if let existing, change.mustWait(for: existing) {
      let work: String = existing.owner.runMember.map { "a rolling run of \($0)" } ?? "its departure from the cluster"
      throw Refusal(
        .conflict, "cannot drain \(node) for a reboot: it is drained for \(work)",
        advice:
          "wait until that drain ends, or override with --force --yes\(change.isFromServer ? " on a core member" : "")",
        override: "--force --yes")
    }
    let intent: DrainIntent =
      existing.map { change.applied(to: $0, elapsed: cluster.drainClock.elapsed(of: node, now: Clock.monotonic)) }
      ?? change.newDrain(unmet: view.unmetRequirements(of: node), unixNow: Clock.unixNanoseconds)
    do {
      // Says what is wrong with the texts before anything else is done.
      var trial = Intents()
      try trial.setDrain(intent, of: node, author: plan.node)
    } catch { throw Refusal(.invalid, "\(error)") }
    return intent
  }

  private func expectedSteps(of node: NodeName, for origin: NodeName) -> [String] {
    let held: [String] = (controls.view.elector?.vips ?? []).filter { $0.holder == node }.map(\.name)
    var steps: [String] = held.isEmpty ? [] : ["\(node) hands VIP\(held.count == 1 ? "" : "s") \(held.shortList) over"]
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
  /// A member's drain is written again if a peer has changed it meanwhile, unless it then differs from `only`.
  private func record(drain intent: DrainIntent?, of node: NodeName, replacing only: DrainIntent? = nil) async throws
    -> [Unconfirmed]
  {
    if let registry = view.registry, registry.isServer(node) || registry.keptServer(node) != nil {
      return await registry.setDrain(intent, of: node)()
    }
    return try await cluster.overrides.record(.drain(of: node)) { [author = plan.node] intents in
      guard only == nil || intents.drain(of: node) == only else { return }
      try intents.setDrain(intent, of: node, author: author)
    }
  }

  private func recorded(missing: [Unconfirmed]) -> [String] {
    let all = plan.cluster.members.count
    let text = "recorded on \(all - missing.count) of \(all) nodes"
    let unreached = missing.filter { $0.fault == nil }.map(\.node.text)
    return missing.compactMap(\.words)
      + [unreached.isEmpty ? text : text + " (\(unreached.joined(separator: ", ")) will be updated once reachable)"]
  }
}
