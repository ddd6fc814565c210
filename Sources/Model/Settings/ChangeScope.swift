// Sorts the changes between two files by whether a trial could undo them. Voters and databases act at once on changes of members,
// keys, quorum and services, so those are permanent.

internal import Control
package import Primitives

package struct ChangeScope: Equatable, Sendable {
  /// The topics of the permanent changes.
  package private(set) var permanent: [String] = []
  /// The changes that do not follow from those, a line each.
  package let other: [String]
  /// Voters that come or go.
  package let voterChangeCount: Int

  package init(from before: Configuration, to after: Configuration, keysDiffer: Bool) {
    func needsQuorum(_ one: Configuration) -> Set<String> { Set(one.vips.with(.leaseHolder).map(\.name)) }
    func voters(_ one: Configuration) -> Set<NodeName> { Set(one.cluster?.voterNames ?? []) }
    func members(_ one: Configuration) -> Set<MemberConfiguration> { Set(one.cluster?.members ?? []) }
    func services(_ one: Configuration) -> Set<ServiceConfiguration> {
      Set(
        one.services.map { service in
          var service = service
          service.lease = .zero
          return service
        })
    }
    let vips = needsQuorum(before).symmetricDifference(needsQuorum(after))
    if members(before) != members(after) { permanent.append("members") }
    if keysDiffer || before.cluster?.keyFiles.map(\.path) != after.cluster?.keyFiles.map(\.path) {
      permanent.append("keys")
    }
    if !vips.isEmpty { permanent.append("quorum") }
    if services(before) != services(after) { permanent.append("services") }
    if before.cluster?.apply != after.cluster?.apply { permanent.append("cluster.apply") }
    let pools = Set((before.pools + after.pools).filter { $0.ofService != nil }.map(\.name))
    let (old, new) = (before.without(vips: vips, pools: pools), after.without(vips: vips, pools: pools))
    let listeners = (before.listeners + after.listeners).filter { pools.contains($0.pool) }
    var ignored: [[String]] = [["cluster", "members"], ["cluster", "key"], ["cluster", "apply"], ["services"]]
    ignored += vips.map { ["vips", $0] }
    ignored += pools.map { ["pools", $0] }
    ignored += listeners.map { ["listeners", $0.name] }
    other = old.meansTheSame(as: new) ? [] : old.describeChanges(to: new, ignoring: ignored)
    voterChangeCount = voters(before).symmetricDifference(voters(after)).count
  }
}

extension Configuration.Cluster {
  /// Witnesses are among them.
  package var voterNames: [NodeName] { members.filter { $0.role != .observer }.map(\.name) }
}

extension Configuration {
  /// Drops everything that changes along with members, keys and services.
  fileprivate func without(vips droppedVIPs: Set<String>, pools droppedPools: Set<String>) -> Self {
    var rest = self
    rest.cluster?.members = []
    rest.cluster?.memberInterfaces = [:]
    rest.cluster?.keyFiles = []
    rest.cluster?.apply = true
    rest.cluster?.maximumDraining = 1
    rest.services = []
    rest.vips.removeAll { droppedVIPs.contains($0.name) }
    for index in rest.vips.indices {
      rest.vips[index].prefer = nil
      rest.vips[index].steering?.hasDirectMembers = false
      rest.vips[index].steering?.shared = []
    }
    rest.dns?.detours = []
    for index in (rest.dns?.names ?? []).indices {
      rest.dns?.names[index].pools = []
      rest.dns?.names[index].leader = nil
    }
    rest.pools.removeAll { droppedPools.contains($0.name) }
    for index in rest.pools.indices {
      // Servers by label come from the registry.
      if rest.pools[index].labelled != nil { rest.pools[index].servers = [] }
      rest.pools[index].labelled?.members?.removeAll()
      // One server stands for those of `members: yes`, so that their port still counts.
      let isOfMember = { (server: ServerConfiguration) in server.member?.text == server.name }
      guard let first = rest.pools[index].servers.first(where: isOfMember) else { continue }
      rest.pools[index].servers.removeAll(where: isOfMember)
      var model = ServerConfiguration(
        name: "members", endpoint: Endpoint(address: .anyV4, port: first.endpoint.port), member: nil)
      model.tls = first.tls
      rest.pools[index].servers.append(model)
    }
    rest.listeners.removeAll { droppedPools.contains($0.pool) }
    return rest
  }
}
