// The pools of direct listeners. The kernel changes no packet and sees no response, so most settings of a pool cannot work.

import Control
import Primitives

extension Reader {
  /// A direct listener ignores these keys. They are allowed if another kind of listener uses the pool too.
  static let poolKeysOfProxies = [
    "retry", "sticky_grace", "timeouts", "slow_start", "queue", "passive", "keepalive", "reuse",
    "protocol", "when_unreachable", "error_pages", "intercept_errors", "affinity_group", "on_failback",
  ]

  /// `section` is `pools`.
  func checkDirectPools(_ section: Field?, _ configuration: Configuration, _ references: References) {
    guard !references.direct.isEmpty else { return }
    let proxied = configuration.proxiedPools
    var seen: Set<String> = []
    let uses = references.direct.flatMap { mention in
      configuration.pools.standIns(behind: mention.listener.pool).map { (mention, $0) }
    }
    for (mention, pool) in uses {
      guard let field = section?[pool.name] else { continue }
      func refuse(_ place: Field?, _ cause: String, _ remedy: String) {
        let place = place ?? field
        add(place.keyPosition, "\(place.path): direct listener \"\(mention.listener.name)\" \(cause)", remedy)
      }
      guard pool.ofService == nil else {
        refuse(field["servers"], "cannot follow a service", "use mode: tcp")
        continue
      }
      checkBinds(of: mention.listener, pool, field, refuse)
      let voters = configuration.cluster?.members.filter { $0.role == .voter } ?? []
      if mention.listener.bind.contains(where: \.isUDP), pool.servers.contains(where: { $0.member != nil }),
        voters.count > 1, voters.contains(where: { $0.address.family == .v6 })
      {
        refuse(
          field["servers"], "cannot pass UDP to members, because their tunnel loses large datagrams over IPv6",
          "list IPv4 addresses first in cluster.members, or use servers that are not members")
      }
      guard seen.insert(pool.name).inserted else { continue }
      if seen.count == DirectListener.maximumPoolCount + 1 {
        add(
          mention.pool.position, "\(mention.pool.path) brings the direct listeners to \(seen.count) pools",
          "at most \(DirectListener.maximumPoolCount) are supported")
      }
      checkSettings(of: pool, field, isProxied: proxied.contains(pool.name), refuse)
      checkServers(of: pool, field["servers"], configuration, refuse)
    }
  }

  private typealias Refuse = (_ place: Field?, _ cause: String, _ remedy: String) -> Void

  private func checkBinds(of listener: DirectListener, _ pool: PoolConfiguration, _ field: Field, _ refuse: Refuse) {
    let ports = pool.servers.map(\.endpoint.port) + [pool.labelled?.port, pool.discovery?.port].compactMap(\.self)
    for bind in listener.bind where pool.portOffset == nil {
      guard let other = ports.first(where: { $0 != bind.endpoint.port }) else { continue }
      refuse(
        field["servers"], "cannot change port \(bind.endpoint.port) to \(other)",
        "use the listener's port on the servers; for several ports, set `port: same` in the pool")
      break
    }
    if listener.bind.contains(where: \.isUDP), field["check"] == nil {
      refuse(
        nil, "uses UDP, but the pool has only the default TCP check",
        "set `check`, for instance dns, {udp: {send: ping, expect: pong}} or {http: /up, port: 8080}")
    }
    // An IPv4 packet can have an IPv6 next hop, but not the reverse. The tunnel to a member carries both.
    if let bind = listener.bind.first(where: { $0.endpoint.address.family == .v6 }),
      let server = pool.servers.first(where: { $0.member == nil && $0.hasAddress && $0.endpoint.address.family == .v4 })
    {
      refuse(
        field["servers"]?[server.name], "cannot pass the IPv6 packets of \(bind) to an IPv4 address",
        "write the servers' IPv6 addresses, which serve both families")
    }
  }

  private func checkSettings(of pool: PoolConfiguration, _ field: Field, isProxied: Bool, _ refuse: Refuse) {
    let otherwise = isProxied ? "give that listener its own pool" : "use mode: tcp or http"
    if pool.balance != .roundRobin, pool.balance != .hash(.source) {
      refuse(
        field["balance"], "chooses servers by a hash of the client's address and port",
        "keep the default, round_robin, or \(otherwise); `affinity: source` hashes the address alone")
    }
    if case .cookie = pool.affinity {
      refuse(field["affinity"], "cannot read cookies", "use `affinity: source` or none")
    }
    if !pool.whenAllDown.isError, pool.standIn == nil, !isProxied {
      refuse(field["when_all_down"], "cannot send a page", "name a fallback pool, or remove it")
    }
    if pool.portOffset ?? 0 != 0 { refuse(field["port"], "cannot change the port", "remove it, or \(otherwise)") }
    let secured = pool.servers.first { $0.tls != nil }
    if secured != nil || pool.labelled?.tls != nil || pool.discovery?.tls != nil {
      refuse(
        secured.flatMap { field["servers"]?[$0.name]?["tls"] } ?? field["tls"], "cannot add TLS",
        "set `tls: no`, or \(otherwise); a client's own TLS passes through")
    }
    for server in pool.servers {
      let entry = field["servers"]?[server.name]
      if server.proxyHeader != nil {
        refuse(entry?["proxy_protocol"], "cannot add a PROXY header", "remove it; the server sees the client's address")
      }
      if server.maximumConnections != nil, !isProxied {
        refuse(entry?["max_connections"], "ignores this setting", "remove it, or \(otherwise)")
      }
    }
    for option in Self.poolKeysOfProxies.compactMap({ field[$0] }) where !isProxied {
      refuse(option, "ignores this setting", "remove it, or \(otherwise)")
    }
  }

  /// A link can carry several subnets, so the file cannot show that any other address is off it.
  private func checkServers(of pool: PoolConfiguration, _ field: Field?, _ file: Configuration, _ refuse: Refuse) {
    guard pool.servers.count <= DirectListener.maximumServersPerPool else {
      return refuse(
        field, "cannot use \(pool.servers.count) servers",
        "at most \(DirectListener.maximumServersPerPool) are supported")
    }
    let vips = Set(file.vips.flatMap(\.addresses).map(\.address))
    for server in pool.servers {
      let (address, entry) = (server.endpoint.address, field?[server.name] ?? field)
      if address.isLoopback || server.hostName == "localhost" || vips.contains(address) {
        refuse(
          entry, "cannot pass packets to \(vips.contains(address) ? "a VIP" : "a loopback address")",
          "write the server's own address on the VIP's link, or use {members: yes, port: \(server.endpoint.port)}")
      }
      guard let member = file.cluster?.members.first(where: { $0.addresses.contains(address) }) else { continue }
      if member.role != .voter {
        refuse(
          entry, "cannot use the \(member.role.rawValue) \(member.name), which never has a VIP's address",
          "remove the server, or change the member's role")
      } else if server.member == nil {
        refuse(entry, "reaches member \(member.name) only by its first address", "write \(member.address)")
      }
    }
  }
}
