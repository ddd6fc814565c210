// What if? Planned work changes a copy of the election's inputs, and `Placement` gives the outcome. This node's health checks stand
// for those of all members.

internal import APIModel
package import Control
package import Fitness
internal import Intents
package import Primitives
package import Settings

package struct Forecast: Sendable {
  private struct Inputs {
    var vips: [VIPConfiguration]
    var listeners: [ListenerConfiguration]
    var pools: [PoolConfiguration]
    var states: [PoolStatus]
    var switches: [RouteSwitch]

    /// Nil for another kind of requirement, and for a pool without known states.
    func answer(_ requirement: Requirement) -> (answer: RequirementAnswer, isCovered: Bool)? {
      guard case .pool(let name, let count) = requirement.kind else { return nil }
      return states.answer(to: name, atLeast: count, destinations: switches.destinations(of: name, listeners, pools)) {
        switches.applied(to: listeners, pools).sides(of: $0)
      }
    }

    func meets(_ requirement: Requirement) -> Bool { answer(requirement).map { $0.answer.met || $0.isCovered } == true }

    var withHealthyServers: Inputs {
      var copy: Inputs = self
      for (index, pool) in states.enumerated() {
        for (place, server) in pool.servers.enumerated() where server.state == .down {
          copy.states[index].servers[place].state = .up
        }
      }
      return copy
    }
  }

  private let view: DrainView
  private var before: Inputs
  private var after: Inputs
  private var drained: [NodeName] = []

  package init(_ view: DrainView) {
    let plan: ClusterPlan = view.plan
    before = Inputs(
      vips: plan.cluster.vips, listeners: plan.balancer?.listeners ?? [], pools: plan.balancer?.pools ?? [],
      states: view.controls.view.balancer?.pools ?? [], switches: DrainOrders.switches(view.intents))
    (self.view, after) = (view, before)
    // The balancer's status lags behind the last order.
    applyOrders()
    before = after
  }

  // MARK: Changes

  package mutating func takeOut(where leaves: (PoolConfiguration, ServerConfiguration) -> Bool) {
    for pool in after.pools {
      guard let index: Int = after.states.firstIndex(where: { $0.name == pool.name }) else { continue }
      let names: Set<String> = Set(pool.servers.filter { leaves(pool, $0) }.map(\.name))
      for (place, server) in after.states[index].servers.enumerated()
      where names.contains(server.name) || pool.discovery != nil && leaves(pool, server.configuration) {
        after.states[index].servers[place].state = .drain
      }
      // A backup server takes clients only while no other does.
      let backups: Set<String> = Set(pool.servers.filter(\.isBackup).map(\.name))
      let servers: [ServerStatus] = after.states[index].servers
      let hasOther: Bool = servers.contains { $0.state == .up && $0.weight > 0 && !backups.contains($0.name) }
      for (place, server) in servers.enumerated()
      where backups.contains(server.name) && [.up, .backup].contains(server.state) {
        after.states[index].servers[place].state = hasOther ? .backup : .up
      }
    }
  }

  /// A member or a joined server.
  package mutating func drain(_ node: NodeName) {
    drained.append(node)
    takeOut { $1.member == node }
  }

  /// Nil sends the route to its configured pool.
  package mutating func send(_ route: String, by change: RouteSwitch?) {
    after.switches = after.switches.filter { $0.route != route } + [change].compactMap(\.self)
  }

  /// New servers count as healthy, and a pool with another source of servers as unknown, unless its label has no undrained one.
  package mutating func load(_ file: Configuration) {
    let pools: [PoolConfiguration] = view.registry?.fill(file.pools, view.plan.cluster, inUse: [:]) ?? file.pools
    let drains: [NodeName: DrainIntent] = view.all
    (after.vips, after.listeners, after.pools) = (file.vips, file.listeners, pools)
    after.states = pools.compactMap { pool in
      let (old, known) = (before.pools.first { $0.name == pool.name }, before.states.first { $0.name == pool.name })
      let isKnown: Bool =
        pool.labelled == nil
        || view.registry != nil && pool.servers.allSatisfy { $0.member.flatMap { drains[$0] } != nil }
      guard isKnown, pool.discovery == nil, pool.ofService == nil else {
        return (old?.labelled?.label, old?.discovery) == (pool.labelled?.label, pool.discovery) ? known : nil
      }
      let seen: [String: ServerStatus] = known?.byName ?? [:]
      let earlier: Set<[String]> = Set((old?.servers ?? []).map { [$0.name, $0.authority] })
      return PoolStatus(
        name: pool.name,
        servers: pool.servers.map { server in
          let isSame: Bool = earlier.contains([server.name, server.authority])
          return ServerStatus(
            name: server.name, endpoint: server.endpoint,
            state: isSame && seen[server.name]?.state == .down ? .down : .up,
            weight: view.intents.weights[ServerName(pool: pool.name, server: server.name)] ?? server.weight,
            connections: 0,
            requests: 0, failures: 0, lastCheck: "")
        })
    }
    applyOrders()
  }

  private mutating func applyOrders() {
    let orders: [ServerOrder] = DrainOrders.orders(view.intents, drains: view.all, pools: after.pools)
    let out: Set<[String]> = Set(
      orders.filter { $0.administration != .ready || $0.weight == 0 }.map { [$0.pool, $0.server] })
    takeOut { out.contains([$0.name, $1.name]) }
  }

  // MARK: The outcome

  /// `cause` names the strict requirement that all members would fail.
  package func placement(of vip: VIPConfiguration) -> (placement: Placement, cause: String?) {
    let now: Placement = view.placement(of: vip)
    var (contenders, cause): ([Contender], String?) = (now.contenders, nil)
    let earlier: [Requirement] = before.vips.first { $0.name == vip.name }?.requires ?? []
    for (index, requirement) in vip.requires.enumerated() {
      // The holder may reach servers that this node finds down, such as those on its loopback.
      let (before, after): (Inputs, Inputs) =
        before.meets(requirement) || !earlier.contains(requirement) || now.holder == view.plan.node
        ? (before, after) : (before.withHealthyServers, after.withHealthyServers)
      guard let (answer, isCovered) = after.answer(requirement), !answer.met,
        !earlier.contains(requirement) || before.meets(requirement)
      else { continue }
      let isStrict: Bool = requirement.strict && !isCovered
      if isStrict { cause = cause ?? "it strictly requires \(requirement.words) (afterwards, \(answer.cause))" }
      for place in contenders.indices { contenders[place].fail(.requirement(index), isStrict: isStrict) }
    }
    for place in contenders.indices where drained.contains(contenders[place].name) {
      contenders[place].exclude(.drained)
    }
    return (Placement(holder: cause == nil ? now.holder : nil, contenders), cause)
  }

  /// For the VIPs that have a holder now, and would have none.
  package var risks: [Risk] {
    let held: [String] = before.vips.filter { view.placement(of: $0).holder != nil }.map(\.name)
    if after.vips.isEmpty, !held.isEmpty {
      return [
        Risk(
          .vipUnheld, "the file has no VIPs, so clients would lose \(held.shortList)",
          remedy: "check that the file is complete")
      ]
    }
    return after.vips.filter { held.contains($0.name) }.compactMap { vip in
      let (outcome, cause): (Placement, String?) = placement(of: vip)
      guard outcome.holder ?? outcome.successors.first == nil else { return nil }
      return Risk(
        .vipUnheld, "VIP \(vip.name) would have no holder: \(cause ?? "no member is eligible")",
        remedy: "restore a server first",
        price: "the clients of VIP \(vip.name) will not be served")
    }
  }
}
