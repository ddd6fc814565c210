// Operators' requests to pause and resume a service. A pause is an intent, so every member stores it.

internal import APIModel
internal import AgentKit
internal import Control
internal import Intents
internal import Kernel
internal import Primitives

extension ServiceCoordinator {
  func pauseService(_ request: APIPauseRequest, isPaused: Bool) async throws -> APIPauseAnswer {
    let name = request.service
    let wasPaused: Bool = intents.pauses[name] != nil
    // Only a new pause stops the node of `resume --from`, whose report may be late.
    guard isPaused || wasPaused else {
      guard plan.services.contains(where: { $0.name == name }) else {
        throw Refusal(.notFound, "there is no service \(name)")
      }
      return APIPauseAnswer(service: name, paused: isPaused, changed: false)
    }
    if !wasPaused { try await waitForChangeOfLeader(name) }
    let by = (request.by ?? "an operator") + "@\(plan.node)"
    let intent = isPaused ? PauseIntent(sinceUnixNanoseconds: Clock.unixNanoseconds, by: by) : nil
    let key: IntentKey
    do throws(IntentsFault) { key = try .pause(of: name) } catch { throw Refusal(.invalid, "\(error)") }
    let missing = try await cluster.overrides.record(key) { [author = plan.node] in
      try $0.setPause(intent, of: name, author: author)
    }
    if isPaused != wasPaused {
      controls.record(isPaused ? "service_paused" : "service_resumed", subject: name, cause: "asked by \(by)")
    }
    var answer = APIPauseAnswer(
      service: name, paused: isPaused, changed: isPaused != wasPaused, pending: Unconfirmed.unreached(missing),
      unwritten: Unconfirmed.unwritten(missing))
    if isPaused { try await waitForPause(name) }
    answer.leaderless = !wasPaused && views.leader(of: name) == nil ? true : nil
    return answer
  }

  /// The operator may restart the leader's database next.
  private func waitForPause(_ name: String) async throws {
    let deadline: Instant = Clock.monotonic + Self.changeLimit
    while let leader: NodeName = views.leader(of: name), views[leader, name]?.isPaused == false {
      guard Clock.monotonic < deadline else {
        throw Refusal(
          .timedOut,
          "\(name) is paused, but its leader \(leader) has not confirmed that yet (see afloat services \(name))")
      }
      try await Task.sleep(for: Self.lookInterval)
    }
  }

  /// A pause in the middle of a move or a failover would leave the service without a leader.
  private func waitForChangeOfLeader(_ name: String) async throws {
    let deadline = (leaderlessSince(name) ?? Clock.monotonic) + Self.changeLimit
    while views.leader(of: name) == nil, Clock.monotonic < deadline { try await Task.sleep(for: Self.lookInterval) }
  }

  // MARK: After a restore

  /// Follows the choice of a node's data. That node ends the pause itself, and the response says whether it has by the deadline.
  func resume(_ request: APIPauseRequest, from node: NodeName, waitingUntil deadline: Instant) async throws
    -> APIPauseAnswer
  {
    let name: String = request.service
    guard request.acceptLoss == true, plan.services.contains(where: { $0.name == name && $0.hasCopies })
    else { return try await pauseService(request, isPaused: false) }
    while intents.pauses[name] != nil, Clock.monotonic < deadline { try await Task.sleep(for: Self.lookInterval) }
    return APIPauseAnswer(service: name, paused: intents.pauses[name] != nil, changed: false)
  }

  static func end(_ pause: PauseIntent, of name: String, in cluster: Cluster) async {
    let node: NodeName = cluster.plan.node
    do {
      let intents: Intents = try await cluster.overrides.update {
        if $0.pauses[name] == pause { try $0.setPause(nil, of: name, author: node) }
      }
      guard intents.pauses[name] == nil else { return }
      cluster.controls.record("service_resumed", subject: name, cause: "\(node) leads with the chosen data")
      _ = await cluster.overrides.spread(intents.part(of: [try .pause(of: name)]))
    } catch {
      cluster.controls.record(
        "warning", subject: name, cause: "cannot end the pause: \(error) (run afloat resume \(name))")
    }
  }
}
