// Takes the VIPs over from a running keepalived, and gives them back.

internal import APIModel
package import AgentKit
internal import Primitives
internal import Settings

package enum AdoptionFeature: Feature {
  /// It shrinks the plan, so it stands behind the features that add to it.
  package static func prepare(_ start: inout PlannedStart) throws -> Builder {
    let (whole, directory) = (start.plan, start.stateDirectory)
    if start.configuration.cluster?.adopt == nil { AdoptionRecord.removeFinished(directory: directory) }
    let record = try start.configuration.cluster?.adopt.map { _ in try AdoptionRecord(directory: directory) }
    let shape = record.map { [inherited = start.inherited] in AdoptionShape($0, whole, inherited) }
    start.plan = shape?.applied(to: whole) ?? whole
    return { context in
      let shaper = PlanShaper(whole: whole, shape: shape, inForce: context.plan)
      guard let record, let cluster = context.cluster else { return [shaper, AdoptionRoutes(keeper: nil)] }
      let keeper = AdoptionKeeper(record, context, shaper: shaper, peers: cluster.peers)
      return [shaper, AdoptionRoutes(keeper: keeper), keeper]
    }
  }
}

private struct AdoptionRoutes: AgentPart {
  /// Nil unless the agent has started with `cluster.adopt`.
  let keeper: AdoptionKeeper?

  func addRoutes(to table: any RouteTable, _ agent: any RunningAgent) {
    table.get(Endpoints.adoption) { _ in try await existing().shown() }
    table.post(Endpoints.adopt) { request, _ in try await existing().adopt(request) }
  }

  func contribute(to sources: inout APISources) {
    guard let adoption = sources.view.adoption else { return }
    if sources.view.elector != nil, adoption.phase != .adopted { sources.conditions += adoption.conditions }
    sources.warn(.adoptionWarning, .cluster, adoption.warnings(of: sources.node.text))
  }

  private func existing() throws -> AdoptionKeeper {
    guard let keeper else { throw Refusal.noAdoption }
    return keeper
  }
}

extension Refusal {
  static var noAdoption: Refusal {
    Refusal(
      .conflict,
      "this agent is not configured to adopt keepalived (on every member, add `adopt: keepalived` to the cluster section, and restart the agent)"
    )
  }
}
