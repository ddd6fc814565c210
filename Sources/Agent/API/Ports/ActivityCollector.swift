// Collects the activity of all members. Any number of open dashboards cost the cluster one round of questions a second.

internal import APIModel
package import AgentKit
package import Control
internal import Kernel
internal import Primitives

actor ActivityCollector {
  private static let sharedFor = Duration.seconds(1)

  private var round: Task<ClusterActivity, Never>?

  func collect(_ environment: APIEnvironment) async -> ClusterActivity {
    if let round { return await round.value }
    let begun = Task {
      async let asked = environment.others?.activity()
      let own = NodeActivity.read(environment.node.text, try? await environment.figures(), environment.events)
      let others = await asked ?? (nodes: [], missing: [])
      return ClusterActivity(
        time: APITime(unixNanoseconds: Clock.unixNanoseconds), nodes: [own] + others.nodes, missing: others.missing)
    }
    round = begun
    let activity = await begun.value
    Task {
      try? await Task.sleep(for: Self.sharedFor)
      round = nil
    }
    return activity
  }
}

extension NodeActivity {
  /// This node's own.
  package static func read(_ node: String, _ figures: BalancerFigures?, _ log: any EventSource) -> Self {
    NodeActivity(node: node, events: log.events(after: 0).events, figures: figures)
  }
}
