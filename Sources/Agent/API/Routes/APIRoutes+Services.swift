// The API's handlers for stateful services.

internal import APIModel
internal import Control
internal import Hummingbird
internal import Primitives
internal import Settings

extension Configuration {
  /// The service of that name, or the one that the VIP of that name follows.
  func service(movedBy name: String) -> ServiceConfiguration? {
    services.first { $0.name == name } ?? services.first { $0.vip == name }
  }

  func leaders(of service: ServiceConfiguration) -> [NodeName] {
    (cluster?.leaders ?? []).filter { !service.postgresql.neverPromoted.contains($0) }
  }
}

extension APIRoutes {
  static func lastName(_ request: Request) -> String { String(request.uri.path.split(separator: "/").last ?? "") }

  /// Answers 503 on every other node, so that a balancer or a client library finds the leader by asking all.
  static func leader(of name: String, _ environment: APIEnvironment) async throws -> APILeader {
    let configuration = environment.configuration
    let leader: NodeName?
    let verb: String
    if configuration.services.contains(where: { $0.name == name }) {
      (leader, verb) = (await environment.requests.serviceViews().leader(of: name), "leads")
    } else if configuration.vips.contains(where: { $0.name == name }) {
      let vip = environment.controls.view.elector?.vips.first { $0.name == name }
      (leader, verb) = (vip?.role == .holder ? environment.node : vip?.holder, "holds")
    } else {
      throw Refusal(404, "there is no service or VIP \(name)")
    }
    guard leader == environment.node else {
      throw Refusal(503, "\(leader?.text ?? "no node that is known here") \(verb) \(name)")
    }
    return APILeader(name: name, leader: environment.node.text)
  }

  static func moveService(
    _ service: ServiceConfiguration, _ request: APIMoveRequest, _ environment: APIEnvironment
  ) async throws -> APIMoveAnswer {
    let leaders = environment.configuration.leaders(of: service)
    guard leaders.contains(where: { $0.text == request.to }) else {
      let known = leaders.map(\.text).joined(separator: ", ")
      throw Refusal(409, "\(request.to) cannot lead \(service.name) (\(known) can)")
    }
    let lost =
      await environment.sources().services.first { $0.name == service.name }?.slotsLost(byMoveTo: request.to) ?? []
    var answer = try await environment.requests.moveService(APIMoveRequest(vip: service.name, to: request.to))
    answer.vip = request.vip
    answer.service = service.name
    answer.warnings = lost.isEmpty ? nil : lost
    return answer
  }

  static func pause(_ request: APIPauseRequest, _ environment: APIEnvironment) async throws -> APIPauseAnswer {
    // A service that is not configured any more may have been paused before: that can be ended, not begun.
    _ = try service(request.service, environment)
    return try await environment.requests.pauseService(request, isPaused: true)
  }

  static func resume(_ request: APIPauseRequest, _ environment: APIEnvironment) async throws -> APIPauseAnswer {
    guard let from = request.from else {
      try await checkPlainResume(request.service, environment)
      return try await environment.requests.pauseService(request, isPaused: false)
    }
    try await checkChoice(of: from, request, environment)
    try await waitUntilHealthy(from, request.service, environment)
    let loss =
      request.acceptLoss == true ? await environment.requests.serviceViews().cost(of: from, in: request.service) : nil
    let unreached = try await environment.requests.chooseCopy(request)
    var answer = try await environment.requests.pauseService(request, isPaused: false)
    answer.pending = Set(answer.pending + unreached).sorted()
    answer.lost = loss
    return answer
  }

  /// The choice would expire, and a replica with the data that the operator gave up would lead.
  private static func waitUntilHealthy(_ from: String, _ name: String, _ environment: APIEnvironment) async throws {
    guard let node = NodeName(from) else { return }
    var reason = ""
    for _ in 0..<50 {
      guard let view = await environment.requests.serviceViews()[node, name], view.role == .follower, !view.isFit else {
        return
      }
      reason = view.reason
      try await Task.sleep(for: .milliseconds(100))
    }
    throw Refusal(
      409,
      "\(from) cannot lead \(name) now: \(reason). Let its recovery end first; at a recovery target, pg_wal_replay_resume() does that"
    )
  }

  /// A replica would take over and undo the restore, which may have taken hours.
  private static func checkPlainResume(_ name: String, _ environment: APIEnvironment) async throws {
    let views = await environment.requests.serviceViews()
    guard let leader = views.rolledBackLeader(of: name), views[leader, name]?.isPaused == true else { return }
    throw Refusal(
      409,
      "the data on \(leader) went back in time. To keep it, add --from \(leader) --accept-loss. "
        + "To return to the newer data, add --from and a replica's name")
  }

  static func preflight(_ request: APIPauseRequest, isPaused: Bool, _ environment: APIEnvironment) async throws
    -> Preflight
  {
    _ = try service(request.service, environment)
    if let from = request.from, !isPaused { try await checkChoice(of: from, request, environment) }
    return Preflight(request, isPaused: isPaused, await environment.sources())
  }

  private static func checkChoice(of from: String, _ request: APIPauseRequest, _ environment: APIEnvironment)
    async throws
  {
    let service = try service(request.service, environment)
    let leaders = environment.configuration.leaders(of: service)
    guard leaders.contains(where: { $0.text == from }) else {
      let known = leaders.map(\.text).joined(separator: ", ")
      throw Refusal(404, "\(from) cannot lead \(service.name) (\(known) can)")
    }
    let views = await environment.requests.serviceViews()
    let hasLoss = views.loss(in: service.name) != nil
    if let leader = views.leader(of: service.name), !hasLoss {
      throw Refusal(
        409, "\(leader) leads \(service.name): its data counts (afloat move \(service.name) \(from) hands over)")
    }
    // The usual rules then choose among the replicas, and lose nothing.
    if let restored = views.rolledBackLeader(of: service.name), restored.text != from,
      views[restored, service.name]?.isPaused == true, views.isSynchronous(from, in: service.name)
    {
      return
    }
    if let leader = views.registeredLeader(of: service.name), request.acceptLoss != true {
      throw Refusal(
        409,
        "\(service.name) was started before, and \(leader) led it last: \(from) may lack writes that were acknowledged. Bring back "
          + "the nodes that afloat services \(service.name) names; if they are lost for good, accept that loss",
        override: "--accept-loss")
    }
  }

  static func service(_ name: String, _ environment: APIEnvironment) throws -> ServiceConfiguration {
    let services = environment.configuration.services
    guard let service = services.first(where: { $0.name == name }) else {
      let known = services.map(\.name).joined(separator: ", ")
      throw Refusal(404, "there is no service \(name)\(known.isEmpty ? "" : " (services are \(known))")")
    }
    return service
  }
}
