// VIPs that several members serve: their shares, the health of the tunnel, and a member's departure.

package import AgentKit

package enum SteeringFeature: Feature {
  package static func prepare(_ start: inout PlannedStart) -> Builder {
    { context in
      context.cluster.map { [SteeringController($0, context.controls)] } ?? []
    }
  }
}
