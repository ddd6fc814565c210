// The answer to an order with `check: true`: its steps and risks in words, as this node sees them now. Values in, values out.

package import APIModel
package import AgentKit
internal import Control
internal import Primitives
internal import Settings

extension Preflight {
  package init(_ order: APIMoveRequest, _ sources: APISources) throws(Refusal) {
    try Self.checkTarget(of: order, sources)
    try Self.checkTunnel(for: order, sources)
    guard let vip = sources.vips.first(where: { $0.name == order.vip }) else {
      throw Refusal(.notFound, "there is no VIP \(order.vip)")
    }
    guard let target = NodeName(order.to) else { throw Refusal(.notFound, "there is no member \(order.to)") }
    guard vip.eligible.contains(order.to) else {
      let members = sources.configuration.cluster?.members ?? []
      throw Refusal(
        .conflict,
        MoveAdvice.words(vip.name, to: target, why: "that node is not eligible", sources.view.elector, members))
    }
    self.init(steps: ["\(vip.holder ?? "the holder") hands VIP \(vip.name) to \(target), which announces it"])
    let broken = sources.conditions.first {
      $0.code == .steeringFailing && [.node(order.to), .node(vip.holder ?? order.to)].contains($0.subject)
    }
    if let broken, sources.configuration.vips.contains(where: { $0.name == vip.name && $0.usesOffers }) {
      warnings.append("open connections may be reset: \(broken.message)")
    } else if vip.shares != nil {
      steps.append("every member keeps its connections and its share")
    } else if vip.fence == FenceLevel.kernelGate.rawValue {
      steps.append("open connections stay on the old holder until they close")
    } else {
      warnings.append("open connections are closed, because the kernel gate is not active; requests in flight finish")
    }
  }

  static func checkTunnel(for order: APIMoveRequest, _ sources: APISources) throws(Refusal) {
    let isShared = sources.configuration.vips.contains { $0.name == order.vip && $0.isOnEveryVoter }
    let cutOff = NodeName(order.to).flatMap { sources.brokenTunnels[order.vip]?[$0] }
    guard isShared || cutOff != nil && order.force != true else { return }
    // Only one end of a broken link has the condition. A shared VIP may leave a holder that is to blame.
    let holder = sources.view.elector?.vips.first { $0.name == order.vip }?.holder
    let ends = [order.to, isShared && cutOff == holder ? nil : cutOff?.text].compactMap(\.self)
    guard let broken = ends.compactMap({ sources.conditions.first(.steeringFailing, of: .node($0)) }).first else {
      return
    }
    if isShared {
      throw Refusal(.conflict, "moving \(order.vip) would reset the other members' connections: \(broken.text)")
    }
    throw Refusal(
      .conflict, "moving \(order.vip) would reset its connections: \(broken.message)",
      advice: "fix that, choose another node, or override with --force", override: "--force")
  }

  static func checkTarget(of order: APIMoveRequest, _ sources: APISources) throws(Refusal) {
    let obstacle = sources.members.first { $0.name == order.to && $0.state != .alive && $0.state != .suspect }
    if let obstacle {
      throw Refusal(.conflict, "\(order.vip) cannot be moved: \(order.to) is \(obstacle.state.rawValue)")
    }
  }

  package init(_ order: APIServerRequest, _ sources: APISources) {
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
      warnings: [APIRoutes.cost(of: order, sources)].compactMap { $0 })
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
