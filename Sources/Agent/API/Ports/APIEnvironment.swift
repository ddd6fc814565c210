// The running agent as its routes and its parts see it.

package import APIModel
package import AgentKit
internal import Control
internal import Kernel
package import Primitives
package import Settings

package struct APIEnvironment: RunningAgent {
  package let node: NodeName
  package let controls: any NodeControls
  package let parts: [any AgentPart]
  package let drains: any DrainControl
  package let plans: any PlanControl
  package let configurations: any ConfigurationControl
  let events: any EventSource
  let overrides: any PoolOverrides
  /// Nil without a cluster.
  let others: (any OtherMembers)?
  let services: (any ServiceControl)?
  let registry: (any ServerRegistry)?
  let activity = ActivityCollector()
  private let board: ConfigurationBoard
  private let started: APITime
  private let stateDirectory: String

  package init(_ context: FeatureContext, started: APITime, parts: [any AgentPart]) {
    guard let plans = parts.first(offering: (any PlanControl).self),
      let configurations = parts.first(offering: (any ConfigurationControl).self),
      let overrides = parts.first(offering: (any PoolOverrides).self)
    else { preconditionFailure("every agent has a reloader and overrides") }
    (node, controls, events) = (context.plan.node, context.controls, context.events)
    (board, stateDirectory) = (context.board, context.stateDirectory)
    self.started = started
    self.parts = parts
    self.plans = plans
    self.configurations = configurations
    self.overrides = overrides
    drains = parts.first(offering: (any DrainControl).self) ?? NoDrains()
    others = parts.first(offering: (any OtherMembers).self)
    services = parts.first(offering: (any ServiceControl).self)
    registry = parts.first(offering: (any ServerRegistry).self)
  }

  /// The one in force.
  package var configuration: Configuration { board.configuration }

  package func move(_ request: APIMoveRequest) async throws -> APIMoveAnswer {
    try await PlannedMove(request, self).carryOut()
  }

  package func setServer(_ request: APIServerRequest) async throws -> APIServerAnswer {
    let warnings: [String] = try await APIRoutes.admit(request, self)
    let server: ServerConfiguration? =
      configuration.pools.first { $0.name == request.pool }?.servers.first { $0.name == request.server }
    var answer: APIServerAnswer = try await overrides.setServer(
      request, overridesFile: server?.startsInMaintenance == true)
    answer.warning = warnings.first
    return answer
  }

  /// Without the contributions of the parts.
  var ownSources: APISources {
    APISources(
      node: node, version: Software.version, started: started, configuration: configuration, view: controls.view)
  }

  package func sources() async -> APISources {
    var sources: APISources = ownSources
    sources.drains = await drains.drains()
    sources.now = APITime(unixNanoseconds: Clock.unixNanoseconds)
    for part in parts { await part.contribute(to: &sources) }
    return sources
  }

  package func status(of sources: APISources) -> APIStatus {
    var status = sources.status
    status.stateDirectory = stateDirectory
    return status
  }

  func figures() async throws -> BalancerFigures {
    var figures: BalancerFigures = try await controls.figures()
    figures.proxies = nil
    return figures.adding(parts.first(offering: (any FlowCounting).self)?.counts)
  }

  func status() async -> APIStatus { status(of: await sources()) }
}
