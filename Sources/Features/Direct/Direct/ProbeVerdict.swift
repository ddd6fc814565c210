// The faults that the probes show in servers whose checks pass, and the servers that can safely leave the tables.

package import Control
package import Primitives

package struct ProbeVerdict: Sendable {
  package enum Fault: Hashable, Sendable {
    case dead, largerMTU
    case lacks(IPAddress)
    /// No server has shown that echoes to this VIP can work.
    case mayLack(IPAddress)
    /// The server filters pings, and UDP has no handshakes that could show a missing VIP.
    case unconfirmed(IPAddress)
  }

  /// By pool: the names of the servers.
  package private(set) var faults: [String: [Fault: Set<String>]] = [:]
  package private(set) var excluded: [DirectTable.Key: Set<ServerID>] = [:]

  package init() {}

  package init(
    _ probes: ServerProbes, _ listeners: [DirectListener], pools: [PoolConfiguration], layout: DirectLayout,
    states: SettledPools
  ) {
    let hasDoubts = probes.hosts.values.contains { $0.evidence.values.contains { $0.fails || $0.isUnconfirmed } }
    guard hasDoubts else { return }
    let udpVIPs = layout.vips(of: listeners.flatMap(\.bind).filter(\.isUDP))
    // Other checks notice a dead host themselves, at the pace that the operator chose.
    let blind = Set(pools.filter { if case .udp(_, nil) = $0.check.kind { true } else { false } }.map(\.name))
    let usable = states.servers.mapValues { Set($0.filter { $0.state.takesNewClients(weight: $0.weight) }.map(\.name)) }
    for (key, vips) in layout.vips(of: listeners.flatMap(\.bind)) {
      let all = (layout.tables[key]?.servers ?? [:]).values
      let servers = all.filter { usable[$0.pool]?.contains($0.name) == true }
      // It is no fault to switch a draining server off, but its UDP flows must leave too.
      let dead = all.filter { blind.contains($0.pool) && probes.hosts[$0.address]?.evidence[.neighbour]?.fails == true }
      excluded[key] = judge(servers, vips: vips, dead: dead.map(\.address), probes)
      for server in servers {
        guard let evidence = probes.hosts[server.address]?.evidence, evidence[.neighbour]?.responds == true else {
          continue
        }
        for vip in udpVIPs[key] ?? [] where evidence[.echo(vip)]?.isUnconfirmed == true {
          faults[server.pool, default: [:]][.unconfirmed(vip), default: []].insert(server.name)
        }
      }
    }
  }

  private mutating func judge(
    _ servers: [DirectTable.Server], vips: Set<IPAddress>, dead: [IPAddress], _ probes: ServerProbes
  ) -> Set<ServerID>? {
    let proven = vips.filter { vip in
      servers.contains { probes.hosts[$0.address]?.evidence[.echo(vip)]?.hasResponded == true }
    }
    var (lacking, hasOther): ([IPAddress], Bool) = ([], false)
    for server in servers {
      let evidence = probes.hosts[server.address]?.evidence ?? [:]
      var found: [Fault] = []
      if evidence[.neighbour]?.fails != true {
        let missing = vips.filter { evidence[.echo($0)]?.fails == true }
        let lost = missing.filter { evidence[.echo($0)]?.hasResponded == true }
        // A control of the other family says little about the server's firewall.
        found = missing.map {
          lost.contains($0) || proven.contains($0) && $0.family == server.address.family ? .lacks($0) : .mayLack($0)
        }
        if lost == vips { lacking.append(server.address) }
        if !server.isDown, !missing.contains(where: proven.contains) { hasOther = true }
        if evidence[.echo(server.address, size: ServerProbes.usualMTU)]?.fails == true { found.append(.largerMTU) }
      } else if dead.contains(server.address) {
        found = [.dead]
      }
      for fault in found { faults[server.pool, default: [:]][fault, default: []].insert(server.name) }
    }
    // A new firewall rule looks like a lost VIP. While it is rolled out, it must not push all flows onto the last server.
    var leaving = dead
    for living in Dictionary(grouping: servers.filter { !dead.contains($0.address) }, by: \.pool).values {
      leaving += living.map(\.address).filter(lacking.contains).sorted().prefix(living.count / 2)
    }
    return hasOther && !leaving.isEmpty ? Set(leaving.map { ServerID($0) }) : nil
  }
}
