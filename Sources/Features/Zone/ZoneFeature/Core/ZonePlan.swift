// The parts of the configuration that a core member's dealings with servers depend on.

internal import AgentKit
internal import Control
internal import Primitives
internal import Zone

struct ZonePlan: Equatable, Sendable {
  let cluster: String
  let node: NodeName
  let core: [CoreAddress]
  let roles: [String: String]
  let keys: ZoneKeys
  let reserved: ZoneDesk.Reserved

  init(_ plan: ClusterPlan) {
    cluster = plan.cluster.clusterName
    node = plan.node
    core = plan.cluster.members.map {
      CoreAddress(name: $0.name, endpoint: Endpoint(address: $0.address, port: plan.zonePort))
    }
    roles = plan.cluster.members.reduce(into: [:]) { $0[$1.name.text] = $1.role.rawValue }
    keys = ZoneKeys(cluster: cluster, clusterKeys: plan.cluster.keys)
    reserved = ZoneDesk.Reserved(plan.cluster)
  }

  var endpoint: Endpoint? { core.first { $0.name == node }?.endpoint }

  func standing(of record: ServerRecord) -> ServerStanding {
    ServerStanding(
      cluster: cluster, core: core, labels: record.labels.value, hasDrain: record.drain.value != nil, roles: roles)
  }
}

extension ZoneDesk.Reserved {
  init(_ cluster: ElectorConfiguration) {
    self.init(
      names: Set(cluster.members.map(\.name)),
      addresses: Set(cluster.members.flatMap(\.addresses) + cluster.vips.flatMap(\.addresses).map(\.address)))
  }
}
