// The failures that the pools in use could take before one of them has no server.

internal import APIModel
internal import AgentKit
internal import Control
internal import Settings

extension APISources {
  /// Servers on one machine fail together, and a fallback pool adds its own. A service's pools go by its voters instead.
  var thinnestPool: (name: String, spare: Int)? {
    guard view.balancer != nil else { return nil }
    let shown = Dictionary(pools.map { ($0.name, $0) }, uniquingKeysWith: { first, _ in first })
    let spares = poolsInUse.subtracting(configuration.statisticsPools).sorted().compactMap {
      name -> (name: String, spare: Int)? in
      let line = configuration.pools.standIns(behind: name)
      guard let own = line.first, own.ofService == nil, own.mostPassing == nil,
        configuration.dns?.detours.contains(where: { $0.via == name }) != true
      else { return nil }
      let working = line.flatMap { shown[$0.name]?.servers ?? [] }.filter { $0.takesNewClients || $0.state == .backup }
      return (name, max(0, Set(working.map { $0.member ?? $0.address }).count - 1))
    }
    return spares.min { $0.spare < $1.spare }
  }
}
