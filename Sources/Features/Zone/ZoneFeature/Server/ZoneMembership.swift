// Operators' requests on a server of a zone. A server speaks for itself only, so each goes to the core without a name.

internal import APIModel
internal import AgentKit
internal import Control
internal import Intents
internal import Kernel
internal import Primitives
internal import Settings

actor ZoneMembership: AgentPart, DrainControl {
  private static let orderPatience = Duration.seconds(12)
  private static let lookPatience = Duration.seconds(1)

  private let directory: String
  private let controls: any NodeControls
  private var last: CoreLink?
  private var fault: String?
  /// Stands in while no core member answers.
  private var lastDrain: APIDrain?
  private var lastDownPools: [String] = []

  init(directory: String, controls: any NodeControls) {
    self.directory = directory
    self.controls = controls
  }

  /// Takes up the key in the state directory, if there is a new one.
  func begin() {
    defer {
      if let link, case let hints = CoreHints(directory: directory).take(), !hints.isEmpty { link.post(.found(hints)) }
    }
    if let link, link.credentials.isReplaced(in: directory) { link.end(because: "this server has joined again") }
    guard link == nil else { return }
    do {
      guard let credentials = try ServerCredentials.load(from: directory) else { return }
      let link = CoreLink(credentials, directory: directory, controls: controls, wake: try WakeUp()) {
        Task { await self.begin() }
      }
      try link.start()
      (last, fault) = (link, nil)
    } catch {
      fault = "\(error)"
      controls.record("warning", subject: "zone", cause: "\(error)")
    }
  }

  private var link: CoreLink? { last?.ending == nil ? last : nil }
  var shown: APIMembership? { link?.membership }

  func contribute(to sources: inout APISources) async {
    sources.warn(.zoneWarning, .zone, (last?.warnings ?? []) + [fault].compactMap { $0 })
    sources.shown.membership = shown
    guard let membership = sources.shown.membership else {
      guard sources.configuration.isOfBareServer else { return }
      return sources.conditions.append(
        Condition(.noZone, .zone, "this node has not joined a zone and has no configuration"))
    }
    let deaf = membership.core.filter { $0.fault != nil }.map(\.name)
    if deaf.count == membership.core.count {
      sources.conditions.append(
        Condition(as: .critical, .coreUnreachable, .zone, "this server cannot reach any core member", nodes: deaf))
    } else if !deaf.isEmpty {
      let message = "this server cannot reach \(deaf.shortList)"
      sources.conditions.append(Condition(.coreUnreachable, .zone, message, nodes: deaf))
    }
    sources.conditions += sources.drains.map {
      Condition(
        .serverDrained, .node($0.node), "\($0.node) is \($0.phase == .drained ? "drained" : "being drained")"
      )
    }
    guard deaf.count < membership.core.count else { return }
    if let seen: APIZoneServer = try? await look().seen {
      lastDownPools = seen.down ?? []
    }
    sources.conditions += lastDownPools.map {
      Condition(
        .serverDown, .server(membership.name, of: $0), "this server is down in pool \($0)",
        remedy: "check its application; `afloat pools` on a core member shows the last health check")
    }
  }

  private func link(for node: String? = nil) throws -> CoreLink {
    guard let link else { throw Refusal(.notFound, fault ?? last?.ending ?? "this node has not joined a zone") }
    guard let node, node != link.credentials.name.text else { return link }
    throw Refusal(
      .conflict,
      "a server can only manage itself: for \(node), run this on \(link.membership.core.map(\.name).shortList)")
  }

  func look() async throws -> APIMembership {
    let link = try link()
    var membership = link.membership
    if case .shown(let server, _) = try? await link.ask(.show, patience: Self.lookPatience) { membership.seen = server }
    return membership
  }

  func drains() async -> [APIDrain] {
    guard let link, link.hasDrain else {
      lastDrain = nil
      return []
    }
    if case .shown(_, let drain) = try? await link.ask(.show, patience: Self.lookPatience) { lastDrain = drain }
    return lastDrain.map { [$0] } ?? []
  }

  func drain(_ request: APIDrainRequest, from origin: NodeName) async throws -> APIDrainAnswer {
    guard link != nil else { return try NoDrains().drain(request, from: origin) }
    guard request.reason?.utf8.count ?? 0 <= DrainIntent.maximumTextByteCount else {
      throw Refusal(.invalid, "the reason must be at most \(DrainIntent.maximumTextByteCount) bytes")
    }
    var own = request
    own.node = nil
    guard
      case .drained(let answer) = try await link(for: request.node).ask(
        .drain(request: own), patience: Self.orderPatience)
    else {
      throw Refusal.misunderstood
    }
    if answer.recorded { lastDrain = answer.drain }
    return answer
  }

  func undrain(_ request: APIUndrainRequest, from origin: NodeName) async throws -> APIUndrainAnswer {
    guard link != nil else { return try NoDrains().undrain(request, from: origin) }
    guard
      case .undrained(let answer) = try await link(for: request.node).ask(
        .undrain(by: request.by), patience: Self.orderPatience)
    else {
      throw Refusal.misunderstood
    }
    return answer
  }

  func leave(_ request: APILeaveRequest) async throws -> APIZoneAnswer {
    if request.force == true, link == nil, fault.take() != nil {
      try Files.remove(ServerCredentials.path(in: directory))
      return APIZoneAnswer(names: [], warnings: [])
    }
    let link = try link()
    let name = link.credentials.name.text
    let warnings =
      request.force == true
      ? [
        "the core members were not notified: they keep listing \(name) until you run `afloat forget \(name)` "
          + "on one of them (skip that if this machine is a clone, or you would remove the original server)"
      ]
      : try await link.leave(patience: Self.orderPatience)
    link.end(because: "this server has left the zone (run `afloat join` to rejoin)")
    return APIZoneAnswer(names: [name], warnings: warnings)
  }
}

extension Refusal {
  static var misunderstood: Refusal {
    Refusal(
      .unavailable,
      "the core member's response does not match the request (check that both nodes run the same Afloat version)")
  }
}
