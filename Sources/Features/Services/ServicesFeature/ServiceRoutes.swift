// The API's handlers for stateful services.

internal import APIModel
internal import AgentKit
internal import Control
internal import Intents
internal import Kernel
internal import Primitives
internal import Settings

extension Configuration {
  func leaders(of service: ServiceConfiguration) -> [NodeName] {
    (cluster?.leaders ?? []).filter { !service.postgresql.neverPromoted.contains($0) }
  }
}

struct ServiceRoutes: AgentPart {
  /// Nil on a node without a cluster, which has no services.
  let coordinator: ServiceCoordinator?
  let board: ConfigurationBoard

  func addRoutes(to table: any RouteTable, _ agent: any RunningAgent) {
    table.get(Endpoints.services) { _ in await agent.sources().shown.services }
    table.post(
      Endpoints.pause, { request, _ in try await pause(request) },
      preflight: { try await preflight($0, isPaused: true, agent) })
    table.post(
      Endpoints.resume, { request, _ in try await resume(request) },
      preflight: { try await preflight($0, isPaused: false, agent) })
    table.post(
      Endpoints.commandMember, { request, _ in try await command(request, agent) },
      preflight: { try await preflight($0, agent) })
  }

  func contribute(to sources: inout APISources) { ServiceSurvey.add(views, to: &sources) }
  func addMetrics(to metrics: inout MetricsText, _ sources: APISources) { metrics.services(sources.shown.services) }

  var views: ServiceViews { coordinator?.views ?? ServiceViews() }

  func requests() throws -> ServiceCoordinator {
    guard let coordinator else {
      throw Refusal(
        .conflict,
        "this node is not in a cluster, so it has no services (add `cluster:` and `services:` to its configuration)")
    }
    return coordinator
  }

  func pause(_ request: APIPauseRequest) async throws -> APIPauseAnswer {
    // A service that is not configured any more may have been paused before: that can be ended, not begun.
    _ = try service(request.service)
    return try await requests().pauseService(request, isPaused: true)
  }

  func resume(_ request: APIPauseRequest) async throws -> APIPauseAnswer {
    guard let from = request.from else {
      try checkPlainResume(request.service)
      return try await requests().pauseService(request, isPaused: false)
    }
    let node: NodeName = try checkChoice(of: from, request)
    let deadline: Instant = Clock.monotonic + ServiceCoordinator.changeLimit
    let wasPaused: Bool = try requests().intents.pauses[request.service] != nil
    try await waitUntilHealthy(node, request.service)
    // The positions may have changed meanwhile.
    _ = try checkChoice(of: from, request)
    let loss =
      request.acceptLoss == true ? self.views.cost(of: node, in: request.service) : nil
    if request.acceptLoss == true, !wasPaused, views.waitsForReplicas(node, in: request.service) {
      try await requests().continueAlone(request, on: node)
      var answer: APIPauseAnswer = APIPauseAnswer(service: request.service, paused: false, changed: false)
      answer.lost = loss
      return answer
    }
    let unreached = try await requests().chooseCopy(request)
    var answer = try await requests().resume(request, from: node, waitingUntil: deadline)
    answer.changed = wasPaused && !answer.paused
    answer.pending = Set(answer.pending + unreached).sorted()
    answer.lost = loss
    return answer
  }

  /// The choice would only expire, and the operator can be told why at once.
  private func waitUntilHealthy(_ node: NodeName, _ name: String) async throws {
    var reason = ""
    for _ in 0..<50 {
      guard let view = self.views[node, name], view.role == .follower, !view.isFit else {
        return
      }
      reason = view.reason
      try await Task.sleep(for: .milliseconds(100))
    }
    throw Refusal(
      .conflict,
      "\(node) cannot lead \(name) now: \(reason). Wait for its recovery to finish; if it is paused at a recovery target, run pg_wal_replay_resume()"
    )
  }

  /// A replica would take over and undo the restore, which may have taken hours.
  private func checkPlainResume(_ name: String) throws {
    let views = self.views
    guard let leader = views.rolledBackLeader(of: name), views[leader, name]?.isPaused == true else { return }
    throw Refusal(
      .conflict,
      "the data on \(leader) has reverted to an older state. To keep that state, add `--from \(leader) --accept-loss`. "
        + "To return to the newer data, add `--from NODE`, where NODE is a replica")
  }

  func preflight(_ request: APIPauseRequest, isPaused: Bool, _ agent: any RunningAgent) async throws
    -> Preflight
  {
    _ = try service(request.service)
    guard let from: String = request.from, !isPaused else {
      return Preflight(request, isPaused: isPaused, await agent.sources())
    }
    let node: NodeName = try checkChoice(of: from, request)
    return Preflight(
      steps: ["\(request.service) starts from the data on \(node)"],
      warnings: request.acceptLoss == true ? [views.cost(of: node, in: request.service)] : [])
  }

  private func checkChoice(of from: String, _ request: APIPauseRequest) throws -> NodeName {
    let service = try service(request.service)
    let leaders = board.configuration.leaders(of: service)
    guard let node: NodeName = leaders.first(where: { $0.text == from }) else {
      let known = leaders.map(\.text).joined(separator: ", ")
      throw Refusal(.notFound, "\(from) cannot lead \(service.name) (possible leaders: \(known))")
    }
    let views = self.views
    let hasLoss = views.loss(in: service.name) != nil || !views.ownWrites(in: service.name).isEmpty
    if request.acceptLoss == true, views.waitsForReplicas(node, in: service.name) {
      // A paused service may have been restored.
      guard service.postgresql.strict == true, views[node, service.name]?.isPaused != true else { return node }
      throw Refusal(
        .conflict, "\(service.name) has `strict: yes`, so \(node) never commits alone",
        advice: "repair a replica, or set `strict: no`")
    }
    if let leader = views.leader(of: service.name), !hasLoss {
      throw Refusal(
        .conflict,
        "\(leader) leads \(service.name), so its data is authoritative (to hand over, run afloat move \(service.name) \(from))"
      )
    }
    if request.acceptLoss == true { try refuseNeedlessLoss(from: node, among: leaders, service.name) }
    // The usual rules then choose among the replicas, and lose nothing.
    if let restored = views.rolledBackLeader(of: service.name), restored.text != from,
      views[restored, service.name]?.isPaused == true, views.isSynchronous(from, in: service.name)
    {
      return node
    }
    if service.hasCopies, let leader = views.registeredLeader(of: service.name), request.acceptLoss != true {
      throw Refusal(
        .conflict,
        "\(leader) was the last leader of \(service.name), and \(from) may lack writes that were acknowledged. "
          + "Run `afloat services \(service.name)` to see which nodes to bring back; if they are lost for good, "
          + "accept the data loss",
        override: "--accept-loss")
    }
    return node
  }

  private func refuseNeedlessLoss(from node: NodeName, among leaders: [NodeName], _ name: String) throws {
    let views: ServiceViews = self.views
    if let better: NodeName = views.betterChoice(than: node, among: leaders, in: name) {
      throw Refusal(
        .conflict, "\(better) has all data of \(node) and more, so this choice would lose writes without need",
        advice: "use --from \(better); to keep the older data on purpose, run afloat pause \(name) first")
    }
    if let unknown: NodeName = views.unknownPosition(for: node, among: leaders, in: name) {
      throw Refusal(
        .conflict, "the position of \(unknown) is not known yet, so this choice could lose writes without need",
        advice: "try again once its database has started; to choose anyway, run afloat pause \(name) first")
    }
  }

  func service(_ name: String) throws -> ServiceConfiguration {
    let services = board.configuration.services
    guard let service = services.first(where: { $0.name == name }) else {
      let known = services.map(\.name).joined(separator: ", ")
      throw Refusal(.notFound, "there is no service \(name)\(known.isEmpty ? "" : " (services are \(known))")")
    }
    return service
  }
}
