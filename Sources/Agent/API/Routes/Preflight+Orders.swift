// The answer to an order with `check: true`: its steps and risks in words, as this node sees them now. Values in, values out.

package import APIModel
package import AgentKit
internal import Control
internal import Primitives
internal import Settings

extension Preflight {
  package init(_ order: APIServerRequest, warnings: [String]) {
    var effects: [String] = []
    switch order.state {
    case .drain: effects.append("gets no new clients and keeps its current ones")
    case .maint: effects.append("gets no new requests, not even from sticky sessions")
    case .ready: effects.append("gets clients while it passes its checks")
    case nil: break
    }
    if let weight = order.weight { effects.append(weight < 0 ? "gets its configured weight" : "gets weight \(weight)") }
    self.init(
      steps: effects.map { "on every node, server \(order.pool)/\(order.server) \($0)" },
      warnings: warnings)
  }

  package init(_ order: APIUndrainRequest, _ sources: APISources) {
    let node = order.node ?? sources.node.text
    guard let drain = sources.drains.first(where: { $0.node == node }) else {
      self.init(steps: ["nothing changes: \(node) is not drained"])
      return
    }
    self.init(
      steps: [
        "the drain of \(node), started by \(drain.by), ends" + (drain.reason.isEmpty ? "" : " (\(drain.reason))"),
        "\(node) returns to service",
      ], warnings: sources.members.contains { $0.name == node && $0.state == .dead } ? ["\(node) is unreachable"] : [])
  }
}
