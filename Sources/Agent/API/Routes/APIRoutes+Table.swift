// Every route of the API. Paths are few and fixed, so a table serves as the router and as the list in a 404.

internal import APIModel
internal import Control
internal import HTTPTypes
internal import Hummingbird
internal import NIOCore
internal import Primitives
internal import Settings

extension APIRoutes {
  static func table(_ e: APIEnvironment) -> [Route] {
    let status = SharedStatus(e)
    return [
      .get("/healthz", .open) { _ in Health(node: e.node.text, version: Software.version) },
      Route(method: .get, path: "/v1/access", access: .open) { _, caller in
        try await Self.json(["view": caller.refusal(of: .view) == nil, "operate": caller.refusal(of: .operate) == nil])
      },
      .get("/v1/status") { _ in await e.status() },
      .get("/v1/members") { _ in await e.sources().members },
      .get("/v1/vips") { _ in await e.sources().vips },
      .get("/v1/services") { _ in await e.sources().services },
      .get("/v1/leader/NAME", .open) { request in try await Self.leader(of: Self.lastName(request), e) },
      .get("/v1/pools") { _ in await e.sources().pools },
      .get("/v1/listeners") { _ in await e.sources().listeners },
      .get("/v1/certificates") { _ in e.certificates.rows },
      .get("/v1/dns") { _ in
        guard let dns = e.dns() else {
          if e.configuration.dns != nil {
            throw Refusal(503, "the link to the other sites does not run (see afloat status)")
          }
          throw Refusal(404, "the configuration has no sites and dns (see SITES.md)")
        }
        return dns
      },
      .get("/v1/activity") { _ in await e.activity.collect(e) },
      .get("/v1/rules") { _ in e.rules },
      .get("/v1/alerts") { _ in e.alerts?.shown ?? APIAlerts() },
      .post("/v1/alerts/test") { (body: APIAlertTestRequest) in
        let results = try await e.alerts?.test(body) ?? []
        return (.ok, results)
      },
      .get("/v1/figures") { _ in try await e.controls.figures() },
      Route(method: .get, path: "/metrics", access: .metrics) { _, _ in
        // Without a balancer the rest is worth knowing all the more.
        let metrics = MetricsText(await e.sources(), try? await e.controls.figures())
        return Response(
          status: .ok, headers: [.contentType: MetricsText.contentType],
          body: ResponseBody(byteBuffer: ByteBuffer(string: metrics.description)))
      },
      .get("/v1/drains") { _ in await e.requests.drains() },
      Route(method: .get, path: "/v1/events", access: .view) { request, _ in try Self.events(request, e.events, status)
      },
      .post("/v1/move") { (body: APIMoveRequest) in
        (.ok, try await Self.move(body, e))
      } preflight: {
        try await Self.preflight($0, e)
      },
      .post("/v1/pause") { (body: APIPauseRequest) in
        (.ok, try await Self.pause(body, e))
      } preflight: {
        try await Self.preflight($0, isPaused: true, e)
      },
      .post("/v1/resume") { (body: APIPauseRequest) in
        (.ok, try await Self.resume(body, e))
      } preflight: {
        try await Self.preflight($0, isPaused: false, e)
      },
      .post("/v1/service") { (body: APIServiceCommand) in
        (.ok, try await Self.command(body, e))
      } preflight: {
        try await Self.preflight($0, e)
      },
      .post("/v1/server") { (body: APIServerRequest) in
        try Self.checkServer(body, e.configuration)
        var answer = try await e.requests.setServer(body)
        answer.warning = Self.cost(of: body, await e.sources())
        return (.ok, answer)
      } preflight: {
        try Self.checkServer($0, e.configuration)
        return Preflight($0, await e.sources())
      },
      .post("/v1/switch") { (body: APISwitchRequest) in
        (.ok, try await Self.switchRoute(body, e))
      } preflight: {
        try await Self.preflight($0, e)
      },
      .post("/v1/drain") { (body: APIDrainRequest) in
        let answer = try await e.requests.drain(body)
        return (answer.recorded ? .accepted : .ok, answer)
      },
      .post("/v1/reload") { (body: APIReloadRequest) in (.ok, try await e.reloads.reload(body)) },
      .post("/v1/reload/all") { (body: APIJointReloadRequest) in (.ok, try await e.reloadAll(body)) },
      .get("/v1/adoption") { _ in try await e.adopter().shown() },
      .post("/v1/adoption", .root) { (body: APIAdoptionRequest) in (.ok, try await e.adopter().adopt(body)) },
      .get("/v1/config") { _ in try await e.reloads.accepted() },
      .get("/v1/config/text", .local) { request in try await e.reloads.text(of: Self.number(request)) },
      .post("/v1/config/rollback", .local) { (body: APIRollbackRequest) in (.ok, try await e.reloads.rollBack(body)) },
      .post("/v1/undrain") { (body: APIUndrainRequest) in
        (.ok, try await Self.undrain(body, e))
      } preflight: {
        try await Self.preflight($0, e)
      },
      .get("/v1/zone") { request in try await Self.zone(request, e) },
      .post("/v1/invite") { (body: APIInviteRequest) in (.ok, try await e.core().invite(body)) },
      .post("/v1/label") { (body: APIZoneOrder) in (.ok, try await e.core().label(body)) },
      .post("/v1/forget") { (body: APIZoneOrder) in (.ok, try await e.core().forget(body)) },
      .get("/v1/membership") { _ in try await e.server().look() },
      Route(method: .post, path: "/v1/join", access: .local) { _, _ in try Self.json(await Self.join(e)) },
      .post("/v1/leave", .local) { (body: APILeaveRequest) in (.ok, try await e.server().leave(body)) },
      Route(method: .get, path: "/v1/rolling", access: .view) { try Self.json(await Self.rolling($0, $1, e)) },
      .post("/v1/rolling", .root) { (body: APIRollingRequest) in (.ok, try await e.rollingKeeper().start(body))
      },
      .post("/v1/rolling/resume", .root) { (body: APIRollingOrder) in
        (.ok, try await e.rollingKeeper().resume(body))
      },
      Route(method: .post, path: "/v1/rolling/cancel", access: .operate) { request, caller in
        try await Route.post(request.uri.path) { (body: APIRollingOrder) in
          (.ok, try await e.rollingKeeper().cancel(body, isRoot: caller.isRoot))
        }.handler(request, caller)
      },
    ]
  }

  private struct Health: Encodable {
    var node: String
    var version: String
  }

  private static func number(_ request: Request) throws -> Int {
    guard let text = request.uri.queryParameters["number"], let number = Int(text) else {
      throw Refusal(400, "number is missing, or not a number (GET /v1/config lists them)")
    }
    return number
  }
}
