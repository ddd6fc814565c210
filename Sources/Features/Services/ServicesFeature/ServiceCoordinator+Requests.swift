// Operators' requests about stateful services. The leader does a move.

internal import APIModel
internal import AgentKit
internal import Control
internal import Intents
internal import Kernel
internal import Primitives
internal import Services

extension ServiceCoordinator {
  /// Longer than a leader tries.
  private static let moveLimit = Duration.seconds(70)
  /// A new leader serves clients when it has started, and its copies have all that the old one had.
  private static let openingLimit = TimeSpan.seconds(60)
  /// A pause waits this long after the last leader has gone.
  static let changeLimit = TimeSpan.seconds(5)
  private static let takeOverLimit = TimeSpan.seconds(60)
  /// Within this time a candidate hears from a node with newer data, and leaves the service to it.
  private static let verdictTime = TimeSpan.seconds(2)
  private static let rejoinLimit = TimeSpan.seconds(15)
  static let lookInterval = Duration.milliseconds(5)

  // MARK: Moves

  /// Throws if the move is impossible. Nil if the service waits for the operator to choose a leader.
  func leader(handingOver name: String, to: NodeName) throws -> NodeName? {
    let views: ServiceViews = views
    let leader: NodeName? = views.leader(of: name)
    if leader == to { throw Refusal(.conflict, "\(to) leads \(name) already") }
    if intents.drain(of: to) != nil { throw Refusal(.conflict, "\(to) is drained (run afloat undrain \(to) first)") }
    if let view = views[to, name], !view.isFit, !view.reason.isEmpty {
      throw Refusal(.conflict, "\(to) cannot lead \(name) now: \(view.reason)")
    }
    if leader == nil, plan.services.contains(where: { $0.name == name && $0.isAutomatic }) {
      throw Refusal(
        .conflict, "no node leads \(name), so there is nothing to move (run `afloat services \(name)` to see why)")
    }
    if intents.pauses[name] != nil {
      let effect: String = leader.map { "it stays on \($0)" } ?? "no node can take over"
      throw Refusal(.conflict, "\(name) is paused, so \(effect) (run afloat resume \(name) first)")
    }
    if leader == nil { try requireMajority(for: to, name) }
    if members.contains(where: { $0.name == to && !$0.alive }) {
      throw Refusal(.conflict, "\(name) cannot be moved: \(to) is dead")
    }
    if let leader { try views[leader, name]?.requireSynchronous(to) }
    return leader
  }

  func moveService(_ request: APIMoveRequest) async throws -> APIMoveAnswer {
    let name = request.vip
    guard let to = NodeName(request.to) else { throw Refusal(.notFound, "there is no member \(request.to)") }
    guard let leader = try leader(handingOver: name, to: to) else { return try await takeOver(name, by: to) }
    if leader == plan.node { return try await moveFromHere(request) }
    let hasUnits: Bool = plan.services.contains { $0.name == name && $0.kind == .unit }
    let limit: Duration = Self.moveLimit + .nanoseconds(hasUnits ? ServiceConfiguration.longestStop.nanoseconds : 0)
    let answer = await peers.request(ServicePeerCommand.moveService(request), of: leader, timeout: limit)
    if case .moved(let moved) = answer { return moved }
    throw answer?.refusal
      ?? Refusal(
        .unavailable,
        "\(leader) leads \(name) but did not respond: the service may still move (see afloat services \(name))")
  }

  /// Waits for the former leader to become a synchronous replica. Until then, the new leader may have no successor.
  func regainsReplicas(_ count: Int, of name: String, moveBegan: Instant) async throws -> Bool {
    // The command must get its response before it times out.
    let deadline = min(Clock.monotonic + Self.rejoinLimit, moveBegan + Self.openingLimit)
    while leader(of: name).flatMap({ views[$0, name] })?.acknowledgements ?? 0 < count {
      guard Clock.monotonic < deadline, intents.pauses[name] == nil else { return false }
      try await Task.sleep(for: Self.lookInterval * 10)
    }
    return true
  }

  /// With `failover: manual` this is what the service waits for.
  private func takeOver(_ name: String, by node: NodeName) async throws -> APIMoveAnswer {
    _ = try await choose(node, for: name)
    let began = Clock.monotonic
    var staleSince: Instant?
    // A node shows no reason between two candidacies.
    var lastReason: String?
    while Clock.monotonic < began + Self.takeOverLimit {
      let (views, now) = (views, Clock.monotonic)
      if let leader = views.leader(of: name) {
        if leader == node { return APIMoveAnswer(vip: name, from: nil, to: node.text, gapMilliseconds: nil) }
        throw Refusal(
          .conflict, "\(leader) has taken over \(name) instead (repeat the move when \(node) is a synchronous replica)")
      }
      let view = views[node, name]
      if view?.phase != .following { lastReason = view?.reason }
      if lastReason == nil, now >= began + Self.changeLimit, let doubt = hiddenLeader(of: name) {
        throw Refusal(.timedOut, "\(doubt). If it loses the leader lease within a minute, \(node) tries to take over")
      }
      // A candidate that waits in vain gives up its lease, and rests before it stands again.
      let rests =
        view?.phase == .following && views.node(in: .standing, name) ?? views.node(in: .promoting, name) == nil
      staleSince = view?.isStale == true ? staleSince ?? now : rests ? staleSince : nil
      if let staleSince, let lastReason, now >= staleSince + Self.verdictTime {
        throw Refusal(
          .conflict,
          "\(node) cannot take over \(name): \(lastReason). Bring back a node with all writes (see afloat services \(name)). "
            + "If those are lost for good, run afloat resume \(name) --from \(node) --accept-loss. "
            + "This move still takes effect if it becomes safe within a minute")
      }
      try await Task.sleep(for: Self.lookInterval)
    }
    throw notTaken(name, by: node, reason: lastReason)
  }

  private func hiddenLeader(of name: String) -> String? {
    views.hiddenLeader(of: name, from: plan.node, alive: members.filter(\.alive).map(\.name))
  }

  private func requireMajority(for node: NodeName, _ name: String) throws {
    let dead = members.filter { !$0.alive }.map(\.name)
    if services.lacksMajority(without: dead) {
      throw Refusal(
        .conflict,
        "\(node) cannot take over \(name): \(plan.node) reaches no majority of the voters (see afloat members)")
    }
  }

  /// The leader lists a replica for some seconds after a cut between the sites. A handover to it would only stop the service.
  private func waitForReport(of node: NodeName, _ name: String) async throws {
    let began = Clock.monotonic
    while cluster.reports[node]?.at ?? began <= began {
      guard Clock.monotonic < began + Self.changeLimit else {
        throw Refusal(
          .conflict, "\(name) stays on \(plan.node), which cannot reach the agent on \(node) (see afloat members)")
      }
      try await Task.sleep(for: Self.lookInterval)
    }
  }

  func moveFromHere(_ request: APIMoveRequest) async throws -> APIMoveAnswer {
    let name = request.vip
    guard let to = NodeName(request.to) else { throw Refusal(.notFound, "there is no member \(request.to)") }
    try await waitUntilReachable(to, name)
    if plan.cluster.members.contains(where: { $0.site != nil }) { try await waitForReport(of: to, name) }
    let services = services
    let shut = Task {
      while !Task.isCancelled {
        if services.views.first(where: { $0.name == name })?.phase != .leading { return Clock.unixNanoseconds }
        try await Task.sleep(for: Self.lookInterval)
      }
      throw CancellationError()
    }
    defer { shut.cancel() }
    try await services.move(name, to: to)
    let deadline = Clock.monotonic + Self.openingLimit
    while Clock.monotonic < deadline {
      if let view = views[to, name], view.phase == .leading {
        if let error: String = views[plan.node, name]?.stopError {
          throw Refusal(.timedOut, "\(name) has moved to \(to), but \(error)")
        }
        let opened = view.sinceUnixNanoseconds - (cluster.state.clockSkews.ahead(of: .now)[to] ?? .zero).nanoseconds
        let gap = Double(opened - (try await shut.value)) / 1e6
        return APIMoveAnswer(
          vip: name, from: plan.node.text, to: request.to, gapMilliseconds: gap > 0 ? gap.rounded() : nil)
      }
      if intents.pauses[name] != nil {
        throw Refusal(.conflict, "\(name) was paused during the move (run afloat resume \(name) to resume it)")
      }
      // Another node has been registered since.
      if views[plan.node, name]?.leader != to { break }
      try await Task.sleep(for: Self.lookInterval)
    }
    throw notTaken(name, by: to)
  }

  /// The leader's last probe may be from before a restart of the replica, so the next one decides.
  private func waitUntilReachable(_ node: NodeName, _ name: String) async throws {
    let deadline = Clock.monotonic + Self.changeLimit
    func isReached(by member: NodeName) -> Bool {
      member != node && views[member, name]?.database.map { $0.signInErrors[node.text] == nil } == true
    }
    while let error = views[plan.node, name]?.database?.signInErrors[node.text],
      !views.byNode.keys.contains(where: isReached)
    {
      guard Clock.monotonic < deadline else {
        throw Refusal(
          .conflict, "\(node) cannot lead \(name) now: \(plan.node) cannot log in to the database on \(node): \(error)")
      }
      try await Task.sleep(for: Self.lookInterval * 10)
    }
  }

  private func notTaken(_ name: String, by node: NodeName, reason: String? = nil) -> Refusal {
    let reason = reason ?? views[node, name]?.reason ?? "its agent is unreachable"
    return Refusal(
      .timedOut,
      "\(node) has not taken over \(name)\(reason.isEmpty ? "" : ": \(reason)") (see afloat services \(name))")
  }

  // MARK: Choices and commands

  /// Told to everybody at once and kept nowhere: an old choice must not decide about other data later.
  func chooseCopy(_ request: APIPauseRequest) async throws -> [String] {
    guard let from = request.from.flatMap({ NodeName($0) }) else {
      throw Refusal(.invalid, "'from' must be the name of a node")
    }
    let acceptsLoss = request.acceptLoss ?? false
    if acceptsLoss {
      try requireMajority(for: from, request.service)
      if let doubt = hiddenLeader(of: request.service) {
        throw Refusal(
          .conflict, "\(doubt). To give up its writes, first stop that node, or block it at all other members")
      }
    }
    let doubt = acceptsLoss ? ", accepting possible data loss" : ""
    controls.record(
      "service_copy_chosen", subject: request.service,
      cause: "\(request.by ?? "an operator") chose the data of \(from)\(doubt)")
    return try await choose(from, for: request.service, acceptsLoss: acceptsLoss)
  }

  /// Only the leader is told. It is no choice of data, which would hold up a failover.
  func continueAlone(_ request: APIPauseRequest, on leader: NodeName) async throws {
    controls.record(
      "service_copy_chosen", subject: request.service,
      cause: "\(request.by ?? "an operator") lets \(leader) commit alone, accepting possible data loss")
    if leader == plan.node { return services.continueAlone(request.service) }
    guard await isRecorded(.continueAlone(service: request.service), by: leader) else {
      throw Refusal(.unavailable, "\(leader) did not respond; see afloat members")
    }
  }

  func commandMember(_ request: APIServiceCommand) async throws {
    guard let node = NodeName(request.node), let command = MemberCommand(rawValue: request.command.rawValue) else {
      throw Refusal(.notFound, "there is no member \(request.node)")
    }
    controls.record(
      "service_command", subject: request.service,
      cause: "\(command.rawValue) of \(node), asked by \(request.by ?? "an operator")")
    if node == plan.node { return services.command(command, for: request.service) }
    guard await isRecorded(.commandMember(service: request.service, command), by: node) else {
      throw Refusal(.unavailable, "\(node) did not respond; see afloat members")
    }
  }

  /// Returns the members that were not reached.
  private func choose(_ from: NodeName, for name: String, acceptsLoss: Bool = false) async throws -> [String] {
    let command = ServicePeerCommand.chooseCopy(service: name, from: from, acceptsLoss: acceptsLoss)
    // A choice that is refused must not be in force anywhere.
    if from != plan.node, await !isRecorded(command, by: from) {
      throw Refusal(.unavailable, "\(from) cannot be reached, so it cannot lead now; see afloat members")
    }
    services.choose(from, for: name, acceptsLoss: acceptsLoss)
    var unreached: [String] = []
    await withTaskGroup(of: String?.self) { group in
      for peer in plan.cluster.members.map(\.name) where peer != plan.node && peer != from {
        group.addTask { await self.isRecorded(command, by: peer) ? nil : peer.text }
      }
      for await one in group { if let one { unreached.append(one) } }
    }
    return unreached.sorted()
  }

  private func isRecorded(_ command: ServicePeerCommand, by peer: NodeName) async -> Bool {
    if case .recorded = await peers.request(command, of: peer, timeout: .seconds(5)) { true } else { false }
  }
}
