// The part of the configuration that a node carries out in one phase of an adoption. The elector knows nothing of keepalived:
// it gets an ordinary configuration, with fewer VIPs or with VIPs that this node may not hold.

internal import APIModel
internal import AgentKit
internal import Control
internal import Kernel
internal import Primitives

struct AdoptionShape: Equatable, Sendable {
  var order: AdoptionOrder
  /// False while another program serves on the listeners' ports.
  var listens: Bool

  func applied(to whole: SupervisorPlan) -> SupervisorPlan {
    var plan = whole
    var vips = whole.elector?.vips ?? []
    if !listens {
      plan.balancer = nil
      for index in vips.indices {
        vips[index].requires.removeAll { if case .pool = $0.kind { true } else { $0.kind == .balancer } }
      }
    }
    let (all, own) = (Set(vips.map(\.name)), order.vips(at: plan.node))
    plan.judgedVIPs = vips
    switch order.phase {
    case .adopted: break
    case .watching, .startingBackups:
      vips = []
      plan.ungatedVIPs = own
      // The elector hears of standings before it drops the VIPs, and would take and announce a free one in between.
      if order.phase == .startingBackups { plan.withheldVIPs = all.subtracting(own) }
    case .returning:
      for index in vips.indices {
        vips[index].failback = .never
        if own.contains(vips[index].name) { vips[index].requires = [] }
      }
    case .pinning, .stoppingBackups, .stoppingHolders, .fencing, .startingHolders:
      vips = vips.map { Self.pinned($0, isHere: own.contains($0.name)) }
      if order.phase == .startingHolders { vips.removeAll { own.contains($0.name) } }
      plan.withheldVIPs = all.subtracting(own)
      // A gate is shut until the elector holds the VIP, and has to guard it before the VIP can move.
      if order.phase != .stoppingHolders { plan.ungatedVIPs = own }
    }
    // Each VIP stays with its keepalived, and a withheld one must not cost this node the rest of its group.
    for index in vips.indices where order.phase != .adopted { vips[index].group = nil }
    plan.elector?.vips = vips
    return plan
  }

  private static func pinned(_ vip: VIPConfiguration, isHere: Bool) -> VIPConfiguration {
    var vip = vip
    // Any requirement makes the elector ask the agent, which refuses a withheld VIP.
    vip.requires = isHere ? [] : [Requirement(.interface(vip.interface), strict: true)]
    vip.failback = .never
    vip.lease = nil
    // The address stays on its node, so its hook has nothing to do.
    vip.onChange = nil
    return vip
  }
}

extension AdoptionShape {
  /// At the agent's start.
  init(_ record: AdoptionRecord, _ plan: SupervisorPlan, _ inherited: InheritedSockets) {
    self.init(order: record.order, listens: false)
    guard record.hasListened, let balancer = plan.balancer else { return }
    listens = (try? ListeningSockets.checkAreFree(balancer, before: nil, inherited: inherited)) != nil
    // A proxy has all the ports. With only some taken, the agent waits for those as usual, or it would hold VIPs that nothing serves.
    if !listens, order.phase == .adopted {
      listens = balancer.listeners.contains { $0.bind.allSatisfy { (try? ListeningSocket.checkIsFree($0)) != nil } }
    }
  }
}
