// A move that has passed its preflight. The dry run prints it, and the command carries it out.

internal import APIModel
internal import AgentKit
internal import Control
internal import Fitness
internal import Kernel
internal import Primitives
internal import Settings

struct PlannedMove {
  private enum Mover {
    case service(ServiceConfiguration, any ServiceControl)
    case holder(NodeName)
    case writer(PoolConfiguration, any WriterControl)
  }

  /// This node's view may lag behind the holder's, as after an undrain or another move.
  private static let viewLag: TimeSpan = .milliseconds(1_200)

  let preflight: Preflight
  private let request: APIMoveRequest
  private let agent: APIEnvironment
  private let mover: Mover
  /// These warnings hold for every such move, so only the dry run has them.
  private let expected: [String]

  init(_ request: APIMoveRequest, _ agent: APIEnvironment) async throws {
    let file: Configuration = agent.configuration
    let service: ServiceConfiguration? =
      file.services.first { $0.name == request.vip } ?? file.services.first { $0.vip == request.vip }
    if service == nil, !file.vips.contains(where: { $0.name == request.vip }),
      let pool = file.pools.first(where: { $0.balance == .one && [$0.name, "pool/\($0.name)"].contains(request.vip) }),
      let writers: any WriterControl = agent.parts.first(offering: (any WriterControl).self)
    {
      preflight = Preflight(steps: try writers.steps(ofMoving: pool, to: request.to), warnings: [])
      (self.request, self.agent, mover, expected) = (request, agent, .writer(pool, writers), [])
      return
    }
    let target: NodeName = try Self.target(of: request, isService: service != nil, file)
    var (steps, risks): ([String], [Risk])
    if let service, let services: any ServiceControl = agent.services {
      risks = try services.risks(ofMoving: service, to: target, await agent.sources())
      steps = [
        services.leader(of: service.name).map { "\($0) stops leading \(service.name)" }, "\(target) is promoted",
        service.vip.map { "VIP \($0) moves to \(target)" },
      ].compactMap(\.self)
      mover = .service(service, services)
    } else {
      let (vip, holder): (VIPConfiguration, NodeName) = try await Self.awaitMovable(request.vip, to: target, agent)
      risks = await agent.parts.risks(of: .move([vip], to: target))
      steps = ["\(holder) hands VIP \(vip.name) to \(target), which announces it"]
      if risks.allSatisfy({ $0.kind == .successorFaulty }) {
        steps.append("open connections stay where they are until they close")
      }
      mover = .holder(holder)
    }
    if let vip: String = service.map(\.vip) ?? request.vip {
      risks = await agent.parts.risks(of: .rerouting([vip], to: target)) + risks
    }
    preflight = Preflight(steps: steps, warnings: try RiskJudge(.move, isForced: request.force == true).judge(risks))
    expected = risks.filter { $0.kind == .connectionsReset }.map(\.cause)
    (self.request, self.agent) = (request, agent)
  }

  /// The holder does the work, wherever the move was asked for.
  func carryOut() async throws -> APIMoveAnswer {
    var answer: APIMoveAnswer
    switch mover {
    case .service(let service, let services): answer = try await services.move(service, request)
    case .writer(let pool, let writers): answer = try await writers.move(pool, request)
    case .holder(agent.node): answer = try await agent.controls.move(request)
    case .holder(let holder):
      guard let others: any OtherMembers = agent.others else {
        preconditionFailure("only members of a cluster hold VIPs")
      }
      answer = try await others.forwardMove(request, to: holder)
    }
    let warnings: [String] = preflight.warnings.filter { !expected.contains($0) } + (answer.warnings ?? [])
    answer.warnings = warnings.isEmpty ? nil : warnings
    return answer
  }

  private static func target(of request: APIMoveRequest, isService: Bool, _ file: Configuration) throws(Refusal)
    -> NodeName
  {
    guard isService || file.vips.contains(where: { $0.name == request.vip }) else {
      let known: String = file.vips.map(\.name).joined(separator: ", ")
      let services: String = file.services.map(\.name).joined(separator: ", ")
      throw Refusal(
        .notFound,
        "there is no VIP \(services.isEmpty ? "" : "or service ")\(request.vip)"
          + "\(known.isEmpty ? "" : " (VIPs are \(known)\(services.isEmpty ? "" : "; services are \(services)"))")")
    }
    let members: [NodeName] = (file.cluster?.members ?? []).map(\.name)
    if let member: NodeName = members.first(where: { $0.text == request.to }) { return member }
    if file.pools.contains(where: { $0.balance == .one && $0.name == request.vip }) {
      throw Refusal(
        .notFound, "there is no member \(request.to) (to move the writer, run afloat move pool/\(request.vip) SERVER)")
    }
    let known: String = members.map(\.text).joined(separator: ", ")
    throw Refusal(.notFound, "there is no member \(request.to)\(known.isEmpty ? "" : " (members are \(known))")")
  }

  private static func awaitMovable(_ name: String, to target: NodeName, _ agent: APIEnvironment) async throws -> (
    VIPConfiguration, NodeName
  ) {
    let deadline: Instant = Clock.monotonic + viewLag
    while true {
      let view: NodeView = agent.controls.view
      let file: Configuration = agent.configuration
      guard view.elector != nil, let vip: VIPConfiguration = file.vips.first(where: { $0.name == name }) else {
        throw Refusal(.unavailable, "the elector of this node is not running, so the holder of \(name) is not known")
      }
      let drained: [NodeName] = await agent.drains.drains().compactMap { NodeName($0.node) }
      let placement: Placement = view.placement(
        of: vip, at: agent.node, among: file.cluster?.members ?? [], drained: drained)
      guard let holder: NodeName = placement.holder else {
        throw Refusal(.conflict, "\(name) has no holder, so there is nothing to move; see afloat status")
      }
      if holder == target { throw Refusal(.conflict, "\(target) already holds \(name)") }
      guard let why: String = placement.obstacle(toMoveTo: target, requires: vip.requires) else { return (vip, holder) }
      guard Clock.monotonic < deadline else { throw Refusal(.conflict, "\(name) cannot be moved to \(target): \(why)") }
      try await Task.sleep(for: .milliseconds(50))
    }
  }
}
