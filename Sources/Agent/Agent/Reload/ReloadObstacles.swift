// The changes that need a restart of the agent.

internal import AgentKit
internal import Control
internal import Kernel

/// What cannot change while the agent runs.
enum ReloadObstacles {
  /// Members that differ in these keys do not hear each other, so each group would hold the VIPs.
  static func restart(from plan: SupervisorPlan, to next: SupervisorPlan) -> String {
    guard let before = plan.elector, let after = next.elector, before.members.count > 1,
      (before.clusterName, before.group) != (after.clusterName, after.group)
    else { return "this needs a restart of the agent, one node at a time" }
    return
      "this needs a restart of all agents together: stop them all before you start one, or two nodes will hold each VIP"
  }

  /// In words, and `next` made such that the rest can be taken over.
  static func between(_ plan: SupervisorPlan, _ next: inout SupervisorPlan, threadsChange: Bool) -> [String] {
    var found: [String] = []
    func compare<Value: Equatable>(_ name: String, _ before: Value, _ after: Value) {
      if before != after { found.append("\(name) changes from \(before) to \(after)") }
    }
    compare("the node's name", plan.node, next.node)
    if let before = plan.elector, let after = next.elector {
      compare("cluster.name", before.clusterName, after.clusterName)
      compare("cluster.interface", before.interfaces, after.interfaces)
      // Unicast from a loopback or dummy interface has a socket of another kind.
      if before.transport != after.transport,
        (try? NetlinkConnection().links())?.contains(where: { $0.isAddressOnly && before.interfaces.contains($0.name) })
          != false
      {
        compare("cluster.transport", before.transport, after.transport)
      }
      compare("cluster.group", before.group, after.group)
      let own = { (elector: ElectorConfiguration) in elector.members.first { $0.name == elector.node }?.addresses }
      if let old = own(before), let new = own(after) { compare("this node's address", old, new) }
    } else if plan.elector != nil || next.elector != nil {
      found.append(plan.elector == nil ? "a standalone node joins a cluster" : "a cluster member becomes standalone")
    }
    guard let before = plan.balancer else { return found }
    // It goes on without listeners, so that what is connected can finish.
    var after = next.balancer ?? before
    if next.balancer == nil { (after.listeners, after.dns, after.directPools) = ([], nil, []) }
    if threadsChange { found.append("balancer.threads changes") }
    after.threads = before.threads
    let sockets = after.threads * after.listeners.reduce(0) { $0 + $1.bind.count }
    if sockets > AgentProgram.maximumSockets {
      found.append("\(sockets) listening sockets exceed the limit of \(AgentProgram.maximumSockets)")
    }
    next.balancer = after
    return found
  }
}
