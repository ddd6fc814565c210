// `afloat block`: clients that all balancers refuse for a while.

package import AgentKit

package enum BlocksFeature: Feature {
  package static func prepare(_ start: inout PlannedStart) -> Builder {
    { context in
      let blocks: NodeBlocks = NodeBlocks(context)
      return [blocks, BlockCommands(blocks, context)] + (context.cluster.map { [BlockExchange(blocks, $0)] } ?? [])
    }
  }
}
