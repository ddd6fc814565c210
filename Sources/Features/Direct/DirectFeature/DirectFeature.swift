// Listeners with `mode: direct`, whose packets the kernel passes to the servers.

package import AgentKit

package enum DirectFeature: Feature {
  package static func prepare(_ start: inout PlannedStart) -> Builder {
    { context in
      guard let cluster = context.cluster else { return [] }
      let controller = DirectController(cluster, context)
      // The elector has not started yet, so this node is ineligible from its first heartbeat.
      await controller.advance()
      return [controller, controller.published]
    }
  }
}
