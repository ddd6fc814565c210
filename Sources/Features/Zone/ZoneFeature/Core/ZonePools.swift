// Puts the servers of the register into pools: by label, and as the owners of addresses that the file names.

internal import AgentKit
internal import Control
internal import Primitives
internal import Zone

enum ZonePools {
  /// `pools` are as the file says them. A server that has lost the label stays while it is `inUse`, so that a drain sees its connections.
  static func fill(
    _ pools: [PoolConfiguration], from register: ZoneRegister?, _ cluster: ElectorConfiguration?,
    inUse: [LabelledPool: Set<String>] = [:]
  )
    -> [PoolConfiguration]
  {
    guard let register, let cluster, register.count > 0 else { return pools }
    let reserved = ZoneDesk.Reserved(cluster)
    var owners: [IPAddress: ServerRecord] = [:]
    // Two sides of a partition may have given an address to two names. The later one has it.
    for record in register.servers.sorted(by: { ($0.address.stamp, $0.name) < ($1.address.stamp, $1.name) }) {
      guard let address = record.address.value, !reserved.addresses.contains(address),
        !reserved.names.contains(record.name)
      else { continue }
      owners[address] = record
    }
    let sorted = owners.sorted { $0.value.name < $1.value.name }
    return pools.map { pool in
      var pool = pool
      for index in pool.servers.indices where pool.servers[index].member == nil {
        pool.servers[index].member = owners[pool.servers[index].endpoint.address]?.name
      }
      guard let labelled = pool.labelled else { return pool }
      let busy = inUse[LabelledPool(pool: pool.name, label: labelled.label)] ?? []
      let chosen = sorted.filter { $0.value.labels.value.contains(labelled.label) || busy.contains($0.value.name.text) }
      let members = labelled.members ?? []
      pool.servers =
        members
        + chosen.prefix(PoolConfiguration.maximumServerCount - members.count).map { address, record in
          var server = ServerConfiguration(
            name: record.name.text, endpoint: Endpoint(address: address, port: labelled.port), member: record.name)
          server.tls = labelled.tls
          return server
        }
      return pool
    }
  }

  /// True while a pool holds a server only for its connections.
  static func haveLeavers(_ pools: [PoolConfiguration], _ register: ZoneRegister) -> Bool {
    pools.contains { pool in
      guard let labelled = pool.labelled else { return false }
      return pool.servers.compactMap(\.member).contains {
        !labelled.isMember($0) && register[$0]?.labels.value.contains(labelled.label) != true
      }
    }
  }

  /// Adds the orders that follow from the zone alone. Pools follow the register a moment later, and until then a server that has
  /// left, or one that comes with a drain, must get no clients.
  static func orders(besides given: [ServerOrder], pools: [PoolConfiguration], _ zone: ZoneState) -> [ServerOrder] {
    pools.flatMap { pool in
      let own = given.filter { $0.pool == pool.name }
      guard let label = pool.labelled?.label else { return own }
      var orders = Dictionary(own.map { ($0.server, $0) }, uniquingKeysWith: { $1 })
      func change(_ name: NodeName, _ change: (inout ServerOrder) -> Void) {
        change(&orders[name.text, default: ServerOrder(pool: pool.name, server: name.text, administration: .ready)])
      }
      func isInPool(_ name: NodeName) -> Bool { zone.register[name]?.labels.value.contains(label) ?? false }
      for name in pool.servers.compactMap(\.member).filter({ !isInPool($0) && pool.labelled?.isMember($0) != true })
        + zone.drains.keys.filter(isInPool)
      {
        change(name) { if $0.administration == .ready { $0.administration = .drain } }
      }
      // Another machine may have the address of a server that is lost, forgotten or has moved.
      for server in pool.servers {
        guard let name = server.member, pool.labelled?.isMember(name) != true,
          zone.lost.contains(name) || zone.register[name]?.address.value != server.endpoint.address
        else { continue }
        change(name) { $0.isSilent = true }
      }
      // Silence alone never empties a pool: the applications may outlive their agents.
      func serves(_ name: NodeName) -> Bool {
        !zone.out.contains(name) && !zone.lost.contains(name)
          && orders[name.text].map { $0.administration == .ready && $0.weight != 0 } ?? true
      }
      if pool.check.kind == .none, pool.servers.compactMap(\.member).contains(where: serves) {
        for name in zone.out where isInPool(name) { change(name) { $0.isSilent = true } }
      }
      return orders.values.sorted { $0.server < $1.server }
    }
  }
}
