// A phase of an adoption reaches the children as a reload does, but from the plan in memory: the file is not read.

internal import API
internal import APIModel
internal import Control
internal import Settings

extension Reloader {
  /// The file's balancer, while its listeners are not open.
  var waitingBalancer: BalancerConfiguration? { plan.balancer == nil ? wholePlan.balancer : nil }

  func reshape(_ order: AdoptionOrder, opensListeners: Bool = false) async throws {
    let wanted = AdoptionShape(order: order, listens: opensListeners || plan.balancer != nil)
    guard wanted != shape else { return }
    try await begin()
    defer { isBusy = false }
    var next = wanted.applied(to: wholePlan)
    let pools = board.configuration.pools
    next.balancer?.pools = pools
    let listening = try sockets(next)
    let complaint = try await announcing(pools) { try await supervisor.reload(next, sockets: listening) }
    plan = next
    acme.take(next)
    if let clusterPlan = AgentProgram.clusterPlan(next, board.configuration) { await cluster?.take(clusterPlan) }
    if let complaint { throw complaint }
    // keepalived starts next, perhaps before the gate's own thread has let the addresses go.
    if next.elector?.vips.isEmpty == true { supervisor.gate?.exempt(Set(board.configuration.vips.map(\.name))) }
    shape = wanted
  }

  /// The part of a reloaded file that is carried out. Throws `Refusal` if the reload could give a VIP two holders.
  func shaped(_ whole: SupervisorPlan, by configuration: Configuration) throws -> SupervisorPlan {
    let adopts = configuration.cluster?.adopt != nil
    guard let order = shape?.order else {
      if adopts { throw Refusal(409, "cluster.adopt is new: restart the agent for that") }
      return whole
    }
    guard order.phase.isRest else {
      throw Refusal(409, "the VIPs are passing between keepalived and Afloat (see afloat status)")
    }
    guard adopts || order.phase == .adopted else {
      throw Refusal(409, "cluster.adopt is removed while keepalived has the VIPs (run afloat adopt keepalived first)")
    }
    return adopts ? AdoptionShape(order: order, listens: plan.balancer != nil).applied(to: whole) : whole
  }
}
