// Adds and removes members by edits of the running file. Each can be repeated after an interruption.

internal import APIModel
internal import AgentKit
internal import Apply
internal import Control
internal import Drains
internal import Intents
internal import Kernel
internal import Primitives
internal import Settings

extension ApplyOrders {
  private static let settlingTime = TimeSpan.seconds(8)

  func settles(_ isDone: () async -> Bool) async throws -> Bool {
    let deadline = Clock.monotonic + Self.settlingTime
    while await !isDone() {
      guard Clock.monotonic < deadline else { return false }
      try await Task.sleep(for: .milliseconds(100))
    }
    return true
  }

  /// The running file, as long as it is everybody's and nobody is editing it.
  func commonDraft(by: String?, _ agent: any RunningAgent) async throws -> Draft {
    _ = try await signingKeys()
    let record = await driver.node.record
    guard !record.isBehind else {
      throw Refusal(
        .unavailable, "\(plan.node) is not running the latest configuration yet",
        advice: "try again, or use another member")
    }
    let (running, path) = (try await running(agent), place.directory.file)
    guard await !driver.node.isInTrial else { throw Refusal(.unavailable, "another apply is under way") }
    guard let main = try place.directory.read(place.directory.mainName), main.bytes == running.bytes else {
      if let reason = driver.worker.restartReason {
        throw Refusal(.conflict, "restart the agent of \(plan.node) first: \(reason)")
      }
      throw Refusal(
        .conflict, "\(path) on \(plan.node) has changes that are not in effect",
        advice: "run afloat apply on that member first")
    }
    if let other = try await memberWithOtherFile() {
      throw Refusal(
        .unavailable, "\(other) is running a different configuration from \(plan.node)",
        advice: "run afloat apply first")
    }
    var draft = Draft(main: main, path: path)
    (draft.by, draft.base, draft.terms.lacksForce) = (by, record.committed?.serial ?? 0, true)
    return draft
  }

  /// Heartbeats and reports tell of a new file a moment after it is committed.
  private func memberWithOtherFile() async throws -> NodeName? {
    let deadline = Clock.monotonic + .seconds(2)
    while await !driver.node.isSettled || place.store.entries.last?.configuration != plan.cluster.digest {
      let others = controls.view.elector?.members.filter { place.reachable.contains($0.name) } ?? []
      let other = others.first { $0.configurationDigest ?? plan.cluster.digest != plan.cluster.digest }
      guard other != nil, Clock.monotonic < deadline else { return other?.name }
      try await Task.sleep(for: .milliseconds(50))
    }
    return nil
  }

  /// Throws unless the edited text has exactly these members.
  private func expect(_ members: [MemberConfiguration], in editor: ConfigurationEditor) throws {
    guard Set(try parse(editor.bytes, shownAs: "the edited file").cluster?.members ?? []) == Set(members) else {
      throw Refusal(
        .conflict, "cluster.members is written in a way that Afloat cannot edit",
        advice: "edit the list by hand, and run afloat apply")
    }
  }

  // MARK: Members

  /// A member of the same name and addresses is being installed anew, or repeats its join. After a recovery, the replacement of
  /// a lost member may have other addresses.
  func draft(adding member: MemberConfiguration, interfaces: [String], by: String?, _ agent: any RunningAgent)
    async throws -> Draft
  {
    var draft = try await commonDraft(by: by, agent)
    guard let common = try parse(draft.main.bytes).cluster else { preconditionFailure("a member has a cluster") }
    var editor = ConfigurationEditor(draft.main.bytes)
    var member = member
    member.site = common.members.first { $0.name == member.name }?.site
    let addresses = member.addresses.map { $0.family == .v4 ? "\($0)" : "\"\($0)\"" }
    func list(_ items: [String]) -> String { items.count == 1 ? items[0] : "[\(items.joined(separator: ", "))]" }
    let site: [String] = member.site.map { ["site: \($0)"] } ?? []
    let options =
      (member.role == .voter ? [] : ["role: \(member.role.rawValue)"]) + site
      + (interfaces == common.interfaces ? [] : ["interface: \(list(interfaces))"])
    let value =
      options.isEmpty ? list(addresses) : "{\((["address: \(list(addresses))"] + options).joined(separator: ", "))}"
    if let known = common.members.first(where: { $0.name.text.lowercased() == member.name.text.lowercased() }) {
      let isLost: Bool =
        (known.name, known.role) == (member.name, member.role) && voterSet.waiting.contains(known.name)
        && controls.view.elector?.members.first { $0.name == known.name }?.state == .dead
      guard known == member || isLost, known.name != plan.node, !place.reachable.contains(known.name) else {
        throw Refusal(
          .conflict, "the cluster already has a \(known.role.rawValue) called \(known.name), at \(known.address)",
          advice: advice(for: member, namedLike: known))
      }
      if known != member || interfaces != common.memberInterfaces[member.name] ?? common.interfaces {
        editor.replace(member.name.text, in: ["cluster", "members"], by: " " + value)
      }
      draft.terms.allowsMissing = true
    } else if common.spansSites, member.role != .witness {
      throw Refusal(
        .conflict, "the cluster spans sites, and its configuration has no site for \(member.name)",
        advice: "add \(member.name) with its `site` to cluster.members, run afloat apply, and join again")
    } else {
      editor.append(member.name.text, value, to: ["cluster", "members"])
      if common.voterNames.count == 2 { editor.activateWaitingLines() }
    }
    try expect(common.members.filter { $0.name != member.name } + [member], in: editor)
    (draft.main.bytes, draft.watch) = (editor.bytes, .zero)
    return draft
  }

  /// Machines from one image often share a host name, so the name alone is no reason to remove a member.
  private func advice(for newcomer: MemberConfiguration, namedLike known: MemberConfiguration) -> String {
    let rename: String = "give this machine another host name with hostnamectl set-hostname, and join again"
    let isAlive: Bool =
      known.name == plan.node || place.reachable.contains(known.name)
      || controls.view.elector?.members.first { $0.name == known.name }?.state != .dead
    if !isAlive {
      return "\(rename); only if \(known.name) is gone for good, run afloat members remove \(known.name) instead"
    }
    guard newcomer.address == known.address else { return rename }
    return "this machine is that member, and its agent is running; run afloat join on the machine that you want to add"
  }

  func remove(_ request: APIMemberRemoval, _ agent: any RunningAgent) async throws -> APIApplyAnswer {
    var answer = try await submitRemoval(request, agent)
    // The operator may stop another member next, which the former list of voters might not survive.
    if answer.outcome == .applied, place.board.configuration.cluster?.voterNames.count != 1,
      try await !settles({ await !agent.sources().formerVoters.contains { $0.text == request.name } })
    {
      answer.warnings.append(
        "the vote of \(request.name) still counts (see afloat status before you stop another member)")
    }
    // The last voter is no majority of the two that once agreed on a list.
    if [.applied, .unchanged].contains(answer.outcome), place.board.configuration.cluster?.voterNames.count == 1,
      await agent.sources().formerVoters.contains(where: { $0.text == request.name })
    {
      answer.needsRecovery = true
    }
    if answer.outcome == .applied {
      answer.warnings += try await DatabaseConfirmation(agent).confirmRemoval(of: request.name)
    }
    return answer
  }

  private func submitRemoval(_ request: APIMemberRemoval, _ agent: any RunningAgent) async throws -> APIApplyAnswer {
    let members = plan.cluster.members
    guard let member = members.first(where: { $0.name.text == request.name }) else {
      guard place.store.entries.contains(where: { $0.version.members.map(\.text).contains(request.name) }) else {
        let known = members.map(\.name.text).joined(separator: ", ")
        throw Refusal(
          .notFound,
          "there is no member \(request.name) (members are \(known); to remove a joined server, use `afloat forget`)")
      }
      return APIApplyAnswer(
        .unchanged, "\(request.name) has already been removed", serial: await driver.node.record.committed?.serial ?? 0)
    }
    guard member.name != plan.node else {
      throw Refusal(.conflict, "a member cannot remove itself", advice: "run this on another member")
    }
    let isReachable = place.reachable.contains(member.name)
    let state = controls.view.elector?.members.first { $0.name == member.name }?.state
    if !isReachable, state ?? .dead != .dead {
      throw Refusal(
        .conflict, "\(member.name) sends heartbeats, but its agent is unreachable",
        advice: "stop Afloat on that member, or fix the network")
    }
    if isReachable, state != .dead, request.check != true, intents.drain(of: member.name) == nil {
      throw Refusal(.conflict, "\(member.name) is not drained", advice: "run afloat drain \(member.name) first")
    }
    let needsDrain = isReachable && state != .dead && request.check == true
    var judge = RiskJudge(
      .removal, isForced: request.force == true, subject: "the cluster is not ready to lose \(member.name)")
    judge.acceptsLoss = request.acceptLoss == true
    let risks = await agent.parts.risks(of: .removal(member.name, afterDrain: needsDrain))
    var warnings = try judge.judge(risks)
    if risks.contains(where: { $0.kind == .writesLost }) {
      warnings.append("a service without a leader now needs afloat resume SERVICE --from NODE --accept-loss")
    }
    var draft = try await commonDraft(by: request.by, agent)
    var editor = ConfigurationEditor(draft.main.bytes)
    editor.remove(request.name, from: ["cluster", "members"])
    editor.dropPreferences(of: try parse(draft.main.bytes), except: members.filter { $0 != member })
    try expect(members.filter { $0 != member }, in: editor)
    // A reachable member's drain makes this check. A stopped agent's application may still serve.
    if !isReachable || state == .dead, let pool = pool(needing: member.name, try parse(editor.bytes), agent) {
      warnings += try judge.judge([
        Risk(.lastServer, "pool \(pool) has no other working server", remedy: "restore a server first")
      ])
    }
    (draft.main.bytes, draft.watch) = (editor.bytes, .zero)
    (draft.terms.isCheck, draft.terms.allowsMissing) = (
      request.check == true, request.isLost == true && !isReachable && members.count { $0.role != .observer } == 2
    )
    var answer = try await submit(draft, keepingOut: member.name, agent)
    if needsDrain, answer.outcome == .checked { try await checkDrain(of: member.name, agent) }
    if [.applied, .checked].contains(answer.outcome) { answer.warnings += warnings }
    if answer.outcome == .applied, !isReachable {
      answer.warnings.append(
        "\(member.name) is unreachable, so it has not been told of its removal "
          + "and may claim the VIPs while it is cut off from their holders "
          + "(wipe that machine; if it is out of your control, replace the cluster's keys)")
    }
    return answer
  }

  private func checkDrain(of name: NodeName, _ agent: any RunningAgent) async throws {
    do { _ = try await agent.drains.drain(APIDrainRequest(node: name.text, check: true), from: plan.node) } catch let
      refusal as Refusal
    {
      throw Refusal(
        refusal.kind,
        "\(refusal); run `afloat drain \(name)` first (with any override flags that you need), then retry the removal")
    }
  }

  /// A drain ends with its member. Pools that name the machine's address must not send it clients again.
  private func submit(_ draft: Draft, keepingOut name: NodeName, _ agent: any RunningAgent) async throws
    -> APIApplyAnswer
  {
    guard !draft.terms.isCheck, intents.drain(of: name) != nil else { return try await submit(draft, agent) }
    let (after, ordered) = (try parse(draft.main.bytes).pools, intents.servers)
    var entries: [ServerName] = []
    for pool in plan.balancer?.pools ?? [] {
      let remaining = after.first { $0.name == pool.name }?.servers.map(\.name) ?? []
      for server in pool.servers where server.member == name && remaining.contains(server.name) {
        entries.append(ServerName(pool: pool.name, server: server.name))
      }
    }
    let ready = entries.filter { ordered[$0] != .maint && ordered[$0] != .drain }
    var answer: APIApplyAnswer
    try await order(ready, isOut: true)
    do { answer = try await submit(draft, agent) } catch let refusal as Refusal {
      try await order(ready, isOut: false)
      throw refusal
    }
    guard answer.outcome != .refused else {
      try await order(ready, isOut: false)
      return answer
    }
    answer.warnings += entries.map { "\($0.pool)/\($0.server)" }.map {
      "\($0) is listed in the configuration file, and stays out of its pool until you run `afloat server \($0) ready`"
    }
    return answer
  }

  private func order(_ entries: [ServerName], isOut: Bool) async throws {
    guard !entries.isEmpty else { return }
    let intents = try await cluster.overrides.update { [author = plan.node] intents in
      for entry in entries {
        try intents.setServer(isOut ? .maint : .ready, entry.server, of: entry.pool, author: author)
      }
    }
    _ = await cluster.overrides.spread(intents.part(of: try entries.map { try .server($0.server, of: $0.pool) }))
  }

  private func pool(needing name: NodeName, _ after: Configuration, _ agent: any RunningAgent) -> String? {
    let registry: (any ServerRegistry)? = agent.parts.first(offering: (any ServerRegistry).self)
    return DrainView(cluster, registry: registry).losses(of: name, for: plan.node).first { loss in
      let own = (plan.balancer?.pools.first { $0.name == loss.pool }?.servers ?? []).filter { $0.member == name }.map(
        \.endpoint)
      let remaining = after.pools.first { $0.name == loss.pool }?.servers ?? []
      return loss.isOutage && !remaining.contains { own.contains($0.endpoint) }
    }?.pool
  }
}
