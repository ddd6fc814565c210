// The answer to an order with `check: true`: its steps and risks in words, as this node sees them now. Values in, values out.

package import APIModel
internal import Control
internal import Primitives
internal import Settings

package struct Preflight: Encodable, Equatable, Sendable {
  package var steps: [String]
  package var warnings: [String] = []
}

extension Preflight {
  package init(_ order: APIMoveRequest, _ sources: APISources) throws(Refusal) {
    let obstacle = sources.members.first { $0.name == order.to && $0.state != .alive && $0.state != .suspect }
    if let obstacle { throw Refusal(409, "\(order.vip) cannot be moved: \(order.to) is \(obstacle.state.rawValue)") }
    let name = sources.configuration.service(movedBy: order.vip)?.name
    if let service = sources.services.first(where: { $0.name == name }) {
      self = try Self.moving(service, to: order.to)
      return
    }
    guard let vip = sources.vips.first(where: { $0.name == order.vip }), let target = NodeName(order.to) else {
      throw Refusal(404, "there is no VIP \(order.vip) or no member \(order.to)")
    }
    guard vip.eligible.contains(order.to) else {
      let members = sources.configuration.cluster?.members ?? []
      throw Refusal(
        409, MoveAdvice.words(vip.name, to: target, why: "it may not hold it", sources.view.elector, members))
    }
    self.init(steps: ["\(vip.holder ?? "the holder") hands VIP \(vip.name) to \(target), which announces it"])
    if vip.fence == FenceLevel.kernelGate.rawValue {
      steps.append("open connections go on until they end")
    } else {
      warnings.append("without the kernel gate, requests in flight finish and other connections end")
    }
  }

  private static func moving(_ service: APIService, to target: String) throws(Refusal) -> Preflight {
    if service.leader == target { throw Refusal(409, "\(target) leads \(service.name) already") }
    if service.paused { throw Refusal(409, "\(service.name) is paused (afloat resume \(service.name) ends that)") }
    let part = service.members.first { $0.name == target }
    guard part?.fit == true else {
      throw Refusal(409, "\(target) cannot lead \(service.name) (\(part?.reason ?? "it is no voter"))")
    }
    let steps = [
      service.leader.map { "\($0) stops leading \(service.name)" }, "\(target) is promoted",
      service.vip.map { "VIP \($0) follows" },
    ]
    return Preflight(
      steps: steps.compactMap { $0 },
      warnings: service.leader == nil
        ? [] : ["clients of \(service.name) have to connect again"] + service.slotsLost(byMoveTo: target))
  }

  package init(_ order: APIServerRequest, _ sources: APISources) {
    var effects: [String] = []
    switch order.state {
    case .drain: effects.append("gets no new clients and keeps those that it has")
    case .maint: effects.append("gets no new requests, not even from clients that stick to it")
    case .ready: effects.append("gets clients while it passes its checks")
    case nil: break
    }
    if let weight = order.weight { effects.append(weight < 0 ? "gets its configured weight" : "gets weight \(weight)") }
    self.init(
      steps: effects.map { "on every node, server \(order.pool)/\(order.server) \($0)" },
      warnings: [APIRoutes.cost(of: order, sources)].compactMap { $0 })
  }

  init(_ order: APIPauseRequest, isPaused: Bool, _ sources: APISources) {
    let name = order.service
    if let from = order.from, !isPaused {
      self.init(
        steps: ["\(name) starts from the data on \(from)"],
        warnings: order.acceptLoss == true ? ["acknowledged writes that \(from) lacks are lost"] : [])
    } else if sources.services.contains(where: { $0.name == name && $0.paused }) == isPaused {
      self.init(steps: ["nothing changes: \(name) is \(isPaused ? "paused already" : "not paused")"])
    } else if isPaused {
      self.init(
        steps: ["nothing of \(name) is started, stopped or promoted until it is resumed"],
        warnings: ["no node takes over if the leader fails"])
    } else {
      self.init(steps: ["Afloat starts, stops and promotes \(name) again"])
    }
  }

  package init(_ order: APIUndrainRequest, _ sources: APISources) {
    let node = order.node ?? sources.node.text
    guard let drain = sources.drains.first(where: { $0.node == node }) else {
      self.init(steps: ["nothing changes: \(node) has no drain"])
      return
    }
    self.init(
      steps: [
        "the drain of \(node) by \(drain.by) ends" + (drain.reason.isEmpty ? "" : " (\(drain.reason))"),
        "\(node) gets work again",
      ], warnings: sources.members.contains { $0.name == node && $0.state == .dead } ? ["\(node) is not heard"] : [])
  }
}
