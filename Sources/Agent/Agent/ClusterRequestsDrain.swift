// The operators' requests themselves: drain, undrain, servers, and moves that another node carries out.

internal import API
package import APIModel
internal import Control
internal import Intents
internal import Kernel
package import Primitives
internal import Zone

extension ClusterRequests {
  package func warnings() -> [String] {
    var warnings = link.warnings + (store.warning.map { [$0] } ?? []) + clockSkews.warnings + votersWarnings
    warnings += zone.warnings
    if let fault = store.unwritten {
      warnings.append(
        "what operators asked for is in memory only, and a restart of the agent may forget it: \(fault) "
          + "(make room in the state directory; it is written then)")
    }
    return warnings
  }

  package func formerVoters() -> [NodeName] { voters?.formerVoters ?? [] }

  package func clocksAhead() -> [NodeName: TimeSpan] { clockSkews.ahead }

  package func electorsRunElsewhere() -> Bool {
    let now = Clock.monotonic
    return reports.contains { node, received in
      node != plan.node && received.report.vipsHeld != nil && now - received.at <= DrainProgress.freshFor
    }
  }

  package func drains() -> [APIDrain] { drains(only: nil) }

  func drains(only: NodeName?) -> [APIDrain] {
    let now = Clock.monotonic
    return allDrains.filter { $0.key == only ?? $0.key }.sorted { $0.key < $1.key }.map { node, intent in
      let progress = progress(of: node)
      let blockers = progress.blockers(of: node)
      // A forced drain ends the remaining connections a moment after its deadline.
      let late = drainClock.isOver(
        node, intent, for: intent.onDeadline == .force ? EndingOfConnections.time : .zero, now: now)
      let since = localTime(of: node, intent, now)
      let ended = progress.reports.values.reduce(0) { $0 + ($1.report.ended?[node.text] ?? 0) }
      return APIDrain(
        node: node.text, phase: blockers.isEmpty ? .drained : late ? .deadlinePassed : .draining, by: intent.by,
        reason: intent.reason, since: APITime(unixNanoseconds: since),
        deadline: intent.span.map {
          APITime(unixNanoseconds: since.addingReportingOverflow($0.nanoseconds).partialValue)
        },
        untilReboot: intent.untilReboot, blocking: blockers, ended: ended == 0 ? nil : ended)
    }
  }

  /// When the drain began by this node's clock: as it is recorded, unless the clock of the node that was asked is another one.
  private func localTime(of node: NodeName, _ intent: DrainIntent, _ now: Instant) -> Int64 {
    let here = Clock.unixNanoseconds - drainClock.elapsed(of: node, now: now).nanoseconds
    let (difference, overflow) = here.subtractingReportingOverflow(intent.sinceUnixNanoseconds)
    return overflow || abs(difference) >= ClockSkews.limit.nanoseconds ? here : intent.sinceUnixNanoseconds
  }

  /// `origin`: the node on which it was typed.
  func decideDrain(_ request: APIDrainRequest, from origin: NodeName) async throws -> APIDrainAnswer {
    let node = try member(request.node)
    let existing = allDrains[node]
    let intent = try makeIntent(request, node: node, existing: existing, origin: origin)
    if existing == nil, request.force != true { try admitDrain(of: node, from: origin) }
    var steps = existing == nil ? [] : ["\(node) is being drained already, since \(time(existing))"]
    if intent == existing, isForeign(intent, to: origin) {
      steps.append("the drain by \(Self.author(of: intent)) stays as it is: only a core member changes it")
    }
    steps += expectedSteps(of: node, for: origin)
    if request.check == true { return APIDrainAnswer(node: node.text, recorded: false, steps: steps) }
    if intent != existing { steps += recorded(missing: try await record(drain: intent, of: node)) }
    return APIDrainAnswer(node: node.text, recorded: true, steps: steps, drain: drains(only: node).first)
  }

  func admitDrain(of node: NodeName, from origin: NodeName) throws {
    if let phase = controls.view.adoption?.phase, phase != .adopted, !isServer(node) {
      throw Refusal(409, "cannot drain \(node): keepalived decides about its VIPs (run afloat adopt keepalived first)")
    }
    let why = isServer(node) ? refusal(ofServer: node, from: origin) : refusal(ofMember: node, from: origin)
    if let why { throw Refusal(409, why, override: DrainAdmission.override) }
  }

  private func refusal(ofMember node: NodeName, from origin: NodeName) -> String? {
    var admission = DrainAdmission(
      members: members, drains: store.intents.drains, maximumDraining: plan.maximumDraining,
      losses: losses(of: node, for: origin))
    admission.strictServices = strictServices
    if !plan.services.isEmpty || plan.cluster.vips.contains(where: { $0.lease != nil }) {
      admission.voters = plan.cluster.members.filter { $0.role != .observer }.map(\.name)
    }
    return admission.refusal(of: node) ?? blockedSuccessor(of: node)
  }

  /// A member behind a closed firewall is the last resort of a VIP, and a candidate like any other where the VIP requires nothing.
  private func blockedSuccessor(of node: NodeName) -> String? {
    for vip in controls.view.elector?.vips ?? []
    where vip.holder == node && !plan.services.contains(where: { $0.vip == vip.name }) {
      let prefer = plan.cluster.vips.first { $0.name == vip.name }?.prefer
      func rank(_ name: NodeName) -> UInt16 { Preference.priority(vip: vip.name, node: name, prefer: prefer) }
      let eligible = vip.eligible.filter { $0 != node }
      let others = eligible.isEmpty ? networkBook.faults.closedPorts.keys.filter { $0 != node } : eligible
      guard let next = others.max(by: { rank($0) < rank($1) }),
        let words = networkBook.faults.closedPorts[next]
      else { continue }
      return "cannot drain \(node): VIP \(vip.name) would go to \(next), and \(words); fix that or move the VIP first, "
        + "or override with \(DrainAdmission.override)"
    }
    return nil
  }

  package func undrain(_ request: APIUndrainRequest) async throws -> APIUndrainAnswer {
    try await undrain(request, from: plan.node)
  }

  func undrain(_ request: APIUndrainRequest, from origin: NodeName) async throws -> APIUndrainAnswer {
    let node = try member(request.node)
    await awaitReportsOfPeers()
    guard let drain = allDrains[node] else {
      return APIUndrainAnswer(node: node.text, changed: false, down: serversDown(of: node).words)
    }
    undrainedBy[node] = request.by.map { "\($0)@\(origin)" }
    defer { undrainedBy[node] = nil }
    let missing = try await record(drain: nil, of: node)
    let down = await serversDownAfterDrain(of: node)
    return APIUndrainAnswer(
      node: node.text, changed: true, down: down, unwritten: missing.compactMap(\.words),
      lifted: isForeign(drain, to: origin) ? Self.author(of: drain) : nil)
  }

  /// An agent that has just started may not have heard of its own drain yet.
  private func awaitReportsOfPeers() async {
    let deadline = startedAt + .seconds(5)
    while Clock.monotonic < deadline,
      members.contains(where: { $0.alive && reports[$0.name]?.report.intentsDigest != store.intents.digest })
    {
      guard (try? await Task.sleep(for: .milliseconds(50))) != nil else { return }
    }
  }

  package func forwardMove(_ request: APIMoveRequest, to holder: NodeName) async throws -> APIMoveAnswer {
    switch await self.request(.move(request), of: holder, timeout: .seconds(15)) {
    case .moved(let answer): return answer
    case .refused(let status, let error): throw Refusal(status, error.error, override: error.override)
    case .recorded, .reloaded, .drainTurn, nil:
      let known = link.warnings.first { $0.hasPrefix("agent of \(holder) ") }
      throw Refusal(503, "\(holder) holds \(request.vip) and gave no answer (\(known ?? "it may still move"))")
    }
  }

  // MARK: parts of these

  private func member(_ name: String?) throws -> NodeName {
    guard let name else { return plan.node }
    if let server = NodeName(name), isServer(server) { return server }
    guard let member = plan.cluster.members.first(where: { $0.name.text == name }) else {
      let known = plan.cluster.members.map(\.name.text).joined(separator: ", ")
      let servers = zone.register.count == 0 ? "" : "; afloat members --all lists the servers"
      throw Refusal(404, "there is no node \(name) (members are \(known)\(servers))")
    }
    return member.name
  }

  /// True if `origin` is a server, and the drain was asked for elsewhere.
  private func isForeign(_ drain: DrainIntent, to origin: NodeName) -> Bool {
    isServer(origin) && !drain.by.hasSuffix("@\(origin)")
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
    let takesOver =
      intent.by.hasPrefix(StoredRolling.authorPrefix) && request.by?.hasPrefix(StoredRolling.authorPrefix) == false
      && request.deadlineMilliseconds == nil && request.onDeadline != .force
    // A server must not put its words or terms under an operator's name.
    if let existing, !takesOver, isForeign(existing, to: origin) { return existing }
    if existing == nil || takesOver, let by = request.by, !by.isEmpty { intent.by = "\(by)@\(origin)" }
    if let reason = request.reason { intent.reason = reason }
    if let deadline = request.deadlineMilliseconds {
      let longest: Int64 = 366 * 24 * 3_600_000
      guard (0...longest).contains(deadline) else { throw Refusal(400, "a deadline is at most a year away") }
      // On the clock that `since` is of, which may be another node's.
      let passed = existing == nil ? 0 : drainClock.elapsed(of: node, now: Clock.monotonic).nanoseconds
      intent.deadlineUnixNanoseconds =
        deadline == 0 ? nil : intent.sinceUnixNanoseconds &+ passed &+ deadline * 1_000_000
    }
    if let action = request.onDeadline { intent.onDeadline = action == .force ? .force : .fail }
    if let untilReboot = request.untilReboot { intent.untilReboot = untilReboot }
    do {
      // Says what is wrong with the texts before anything else is done.
      var trial = Intents()
      try trial.setDrain(intent, of: node, author: plan.node)
    } catch { throw Refusal(400, "\(error)") }
    return intent
  }

  /// Empty where this node has no balancer that could tell.
  func losses(of node: NodeName, for origin: NodeName) -> [PoolLoss] {
    guard let balancer = plan.balancer, let status = controls.view.balancer else { return [] }
    return PoolLoss.losses(of: node, balancer, status, intents: store.intents, drains: allDrains).map { loss in
      var loss = loss
      // A server learns nothing of other servers.
      if origin != plan.node, !loss.missing.isEmpty { loss.missing = ["\(loss.missing.count) down or drained"] }
      return loss
    }
  }

  private func expectedSteps(of node: NodeName, for origin: NodeName) -> [String] {
    var steps: [String] = []
    for vip in controls.view.elector?.vips ?? [] where vip.holder == node {
      steps.append("\(node) hands VIP \(vip.name) over")
    }
    steps += servicesLed(by: node).map { "\(node) hands service \($0) over" }
    for pool in plan.balancer?.pools ?? [] {
      let own = pool.servers.filter { $0.member == node }
      guard !own.isEmpty else { continue }
      steps.append(
        "\(own.map { "\(pool.name)/\($0.name)" }.joined(separator: ", ")) takes no new clients, on every node")
    }
    steps += losses(of: node, for: origin).compactMap(\.warning)
    if members.contains(where: { $0.name == node && !$0.alive }) {
      steps.append("\(node) is dead: it drains itself when it comes back (--detach does not wait for that)")
    }
    return steps
  }

  /// Writes one register here and on every member that can be reached. Returns the members that have not confirmed.
  func record(
    _ key: IntentKey, _ change: @escaping @Sendable (inout Intents) throws -> Void
  ) async throws -> [Unconfirmed] {
    let intents: Intents
    do { intents = try await update(change) } catch { throw Refusal(503, "it could not be recorded: \(error)") }
    let written = intents.registers[key.text]
    let missing = await spread(intents.part(of: [key]))
    // A peer had a later order that this node did not know (it starts with an old disk, say): by now it has been merged
    // here. Once more, above it.
    guard store.intents.registers[key.text] != written else { return missing }
    do {
      return await spread(try await update(change).part(of: [key]))
    } catch { throw Refusal(503, "it could not be recorded: \(error)") }
  }

  private func recorded(missing: [Unconfirmed]) -> [String] {
    let all = plan.cluster.members.count
    let text = "recorded on \(all - missing.count) of \(all) nodes"
    let unreached = missing.filter { $0.fault == nil }.map(\.node.text)
    return missing.compactMap(\.words)
      + [unreached.isEmpty ? text : text + " (\(unreached.joined(separator: ", ")): as soon as reached)"]
  }

  private func time(_ drain: DrainIntent?) -> String {
    drain.map { APITime(unixNanoseconds: $0.sinceUnixNanoseconds).description } ?? "-"
  }
}

extension ClusterRequests.Unconfirmed {
  static func unreached(_ all: [Self]) -> [String] { Set(all.filter { $0.fault == nil }.map(\.node.text)).sorted() }

  /// Nil where there are none.
  static func unwritten(_ all: [Self]) -> [String]? {
    let words = Set(all.compactMap(\.words)).sorted()
    return words.isEmpty ? nil : words
  }

  /// Nil where it is only a matter of reaching the node.
  var words: String? {
    fault.map { "warning: in force on \(node), but not recorded there: \($0) (it is written when the disk takes it)" }
  }
}
