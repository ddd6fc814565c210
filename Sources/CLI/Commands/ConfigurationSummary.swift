// What `afloat check` says of a file that is right: what it means, in a few lines.

package import Control
internal import Primitives
package import Settings

package enum ConfigurationSummary {
  package static func text(_ configuration: Configuration, file: String, warnings: [String]) -> String {
    var lines = ["\(file) is good"]
    if let cluster = configuration.cluster {
      let members = cluster.members.map { $0.role == .voter ? $0.name.text : "\($0.name) (\($0.role.rawValue))" }
      let dead = TimeSpan.nanoseconds(cluster.heartbeat.nanoseconds * Int64(cluster.deadAfter))
      let interfaces = cluster.interfaces.joined(separator: ", ")
      lines.append("cluster \(cluster.name): \(members.joined(separator: ", ")) on \(interfaces)")
      let way =
        switch cluster.transport {
        case .multicast: "multicast group \(cluster.group)"
        case .unicast: "unicast to port \(cluster.group.port)"
        }
      lines.append(
        "  heartbeat every \(Quantities.text(cluster.heartbeat)), "
          + "a member counts as dead after \(Quantities.text(dead)) without a heartbeat, \(way)")
      if configuration.expectsServers {
        let shares = cluster.drainShares.sorted { $0.key < $1.key }.map { "\($0.value) of \($0.key)" }
        let drains = shares.isEmpty ? "" : "; max_draining: \(shares.joined(separator: ", "))"
        lines.append("  servers join on TCP port \(cluster.zonePort)\(drains)")
      }
    } else if configuration.hostedNames == nil || !configuration.listeners.isEmpty {
      lines.append("no cluster: a standalone balancer")
    }
    for vip in configuration.vips {
      let addresses =
        vip.addresses.map(\.description).joined(separator: ", ")
        + (vip.reach.map { " by \($0.kind)" } ?? (vip.announcement == .arp ? "" : " by bgp"))
      if let service = configuration.services.first(where: { $0.vip == vip.name }) {
        lines.append("VIP \(vip.name): \(addresses) on \(vip.interface), follows service \(service.name)")
        continue
      }
      let preferred = vip.prefer.map { $0.map(\.text).joined(separator: ", ") } ?? "a member chosen by hash (spread)"
      lines.append(
        "VIP \(vip.name): \(addresses) on \(vip.interface), prefers \(preferred), failback \(words(vip.failback))"
          + (vip.lease.map { ", needs a majority (lease \(Quantities.text($0)))" } ?? ""))
      if let group: String = vip.group { lines.append("  moves with group \(group)") }
      if !vip.routes.isEmpty { lines.append("  brings \(Words.count(vip.routes.count, "IP route"))") }
      if vip.servers == .all { lines.append("  served by all members") }
    }
    lines += configuration.services.map { words($0, configuration) }
    for listener in configuration.listeners {
      let bind = PortRanges.text(listener.bind.map(\.description))
      let ways =
        (listener.routes.isEmpty ? [] : [Words.count(listener.routes.count, "route")])
        + (listener.pool.isEmpty ? [] : ["pool \(listener.pool)"])
      lines.append(
        "listener \(listener.name): \(listener.mode.rawValue) on \(bind) to \(ways.joined(separator: ", then "))")
      if let tls = listener.tls { lines.append("  " + words(tls, of: listener)) }
    }
    lines += configuration.directListeners.map(line)
    let onlyDirect = Set(configuration.directPools).subtracting(configuration.proxiedPools)
    let used = onlyDirect.union(configuration.listeners.flatMap(\.pools) + configuration.pools.compactMap(\.standIn))
    let detours = Set(configuration.dns?.detours.map(\.via) ?? [])
    for pool in configuration.pools where !detours.contains(pool.name) {
      let balance =
        onlyDirect.contains(pool.name) && pool.balance == .roundRobin ? "hash of the flow" : words(pool.balance)
      lines.append(
        "pool \(pool.name): \(servers(of: pool)), \(balance), \(words(pool.affinity)), \(words(pool.check))"
          + (used.contains(pool.name) ? "" : "; unused until `afloat switch` points a route to it")
      )
    }
    if case let limits = configuration.multipliedLimits, !limits.isEmpty {
      lines += ["with `serve: all`, each member applies these limits separately:"] + limits.map { "  \($0)" }
    }
    lines += configuration.dns.map(Self.lines) ?? []
    if let dns = configuration.hostedNames {
      lines.append("dns \(dns.zone): no site, so only `afloat dns setup` uses these names, and no agent")
      lines += dns.names.map {
        "  name \($0.fullName): \(dns.primary(of: $0))" + ($0.lastResort.map { ", last resort \($0)" } ?? "")
      }
    }
    if let access = configuration.log.access {
      lines.append("access log: \(access.format.rawValue) to \(words(access.target))")
    }
    lines += configuration.alertSummary
    if !configuration.api.listen.isEmpty {
      let api = configuration.api
      let addresses = api.listen.map(\.description).joined(separator: ", ")
      lines.append(
        "api: \(api.tls == nil ? "http" : "https") on \(addresses), read access: \(api.view), metrics access: \(api.metrics)"
      )
    }
    lines += warnings.map { "warning: \($0)" }
    return lines.map { Words.printable($0) + "\n" }.joined()
  }

  private static func line(of listener: DirectListener) -> String {
    let places = [("TCP", false), ("UDP", true)].compactMap { name, isUDP -> String? in
      let binds = listener.bind.filter { $0.isUDP == isUDP }.map(\.endpoint.description)
      return binds.isEmpty ? nil : "\(name) \(PortRanges.text(binds))"
    }
    let session = listener.session.map { "sessions end after \(Quantities.text($0)) idle" } ?? "no sessions"
    return "listener \(listener.name): direct on \(places.joined(separator: " and ")) to pool \(listener.pool)"
      + (listener.bind.contains(where: \.isUDP) ? ", \(session)" : "")
  }

  package static func lines(of dns: DNSConfiguration) -> [String] {
    let sites = dns.sites.map { site in
      let place = site.name == dns.dynamicSite ? "dynamic" : site.addresses.map(\.description).joined(separator: ", ")
      return "\(site.name) (\(site.name == dns.site && !dns.isOneCluster ? "here, " : "")\(place))"
    }
    let witness = dns.witness.map { ["witness (\(dns.isWitness ? "here, " : "")\($0))"] } ?? []
    let places = dns.isOneCluster ? ["each site's addresses"] : dns.endpoints.map(\.description)
    let ways =
      (dns.endpoints.isEmpty ? [] : ["answers on " + places.joined(separator: ", ")])
      + (dns.update.map { ["updates the DNS zone \($0.zoneWords) at \($0.title)"] } ?? [])
    let work =
      dns.isWitness ? "this witness only votes" : ways.isEmpty ? "no name server here" : ways.joined(separator: ", ")
    return [
      "sites: \((sites + witness).joined(separator: ", "))",
      "  heartbeats between sites on UDP port \(dns.linkPort), a site is unreachable after \(Quantities.text(dns.deadAfter)), "
        + "when_split \(dns.whenSplit.rawValue)"
        + (dns.vip.map { ", the holder of VIP \($0) represents this site" } ?? ""),
      "dns \(dns.zone): \(work)",
    ] + dns.names.map { words($0, dns) }
  }

  private static func words(_ name: DNSConfiguration.Name, _ dns: DNSConfiguration) -> String {
    var parts = [
      "prefers \(name.prefer.joined(separator: ", "))", "TTL \(Quantities.text(name.ttl))",
      "failback \(words(name.failback))",
    ]
    if dns.detours.contains(where: { name.pools.contains($0.pool) }) {
      parts.append("an unhealthy site forwards clients to a healthy one")
    }
    if let service = name.follows { parts = ["follows service \(service)", "TTL \(Quantities.text(name.ttl))"] }
    if let target = name.lastResort { parts.append("last resort \(target.words.joined(separator: " and "))") }
    if !name.bare.isEmpty { parts.append("redirects from \(name.bare.joined(separator: " and "))") }
    let alias = name.alias == name.fullName ? "" : " (\(name.alias))"
    return "  name \(name.fullName)\(alias): \(parts.joined(separator: ", "))"
  }

  private static func servers(of pool: PoolConfiguration) -> String {
    let all = pool.discovery.map { [$0.tls] } ?? pool.labelled.map { [$0.tls] } ?? pool.servers.map(\.tls)
    let secured = all.compactMap { $0 }
    let count = pool.serverSource ?? Words.count(pool.servers.count, "server")
    let servers = pool.protocol == .h2 ? "\(count) with HTTP/2" : count
    guard !secured.isEmpty else { return servers }
    return servers + (secured.count == all.count ? " over TLS" : ", \(secured.count) over TLS")
      + (secured.allSatisfy(\.verifies)
        ? ""
        : secured.contains(where: \.verifies) ? " (some certificates not verified)" : " (certificates not verified)")
  }

  private static func words(_ tls: ListenerTLS, of listener: ListenerConfiguration) -> String {
    let source =
      switch tls.certificates {
      case .paths(let paths): "from " + (paths.count == 1 ? paths[0] : Words.count(paths.count, "path"))
      case .acme(let acme): "for \(Words.count(acme.names.count, "name")) from \(acme.directory)"
      case .both(let acme, let paths, _):
        "for \(Words.count(acme.names.count, "name")) from \(acme.directory) and from \(Words.count(paths.count, "path"))"
      }
    var parts = ["TLS on port \(tls.ports.map(String.init).joined(separator: " and "))", "certificates \(source)"]
    if tls.redirects, listener.bind.contains(where: { !tls.ports.contains($0.port) }) {
      parts.append("other ports redirect to HTTPS")
    }
    if let clients = tls.clients { parts.append("client certificates \(clients.isRequired ? "required" : "optional")") }
    if let names = tls.clients?.names { parts[parts.count - 1] += " for \(Words.count(names.count, "name"))" }
    return parts.joined(separator: ", ")
  }

  private static func words(_ service: ServiceConfiguration, _ configuration: Configuration) -> String {
    let databases = configuration.cluster?.leaders.count ?? 0
    let copies = service.synchronousCount(of: databases)
    let what =
      switch service.kind {
      case .postgresql:
        "PostgreSQL \(service.cluster) on \(Words.count(databases, "member")), "
          + "each write reaches \(Words.count(copies, "replica")) before it is acknowledged"
      case .unit: service.units.joined(separator: ", ")
      case .run: "promote hook \(service.programs?.promote ?? "")"
      }
    let ports = service.ports.map(String.init).joined(separator: ", ")
    let isStrictByDefault: Bool = service.postgresql.strict == nil && service.keepsReplica(of: databases)
    let alone: String = service.kind == .postgresql ? " (with `strict: no`, the leader continues alone)" : ""
    return "service \(service.name): \(what)"
      + (ports.isEmpty ? "" : ", port\(service.ports.count == 1 ? "" : "s") \(ports) on the leader only")
      + ", lease \(Quantities.text(service.lease))"
      + (service.isAutomatic ? "" : ", manual failover with afloat move \(service.name) NODE")
      + (isStrictByDefault ? "; commits wait while all replicas are broken\(alone)" : "")
  }

  private static func words(_ failback: Failback) -> String {
    switch failback {
    case .never: "never"
    case .atOnce: "at once"
    case .after(let span): "after \(Quantities.text(span))"
    }
  }

  private static func words(_ target: AccessLogConfiguration.Target) -> String {
    switch target {
    case .standardOutput: "standard output"
    case .syslog: "syslog"
    case .remote(let host, let port): "syslog at \(host), port \(port)"
    case .file(let path): path
    }
  }

  private static func words(_ balance: BalanceAlgorithm) -> String {
    switch balance {
    case .roundRobin: "round robin"
    case .leastConnections: "least connections"
    case .first: "first server with room"
    case .one: "one writer"
    case .randomTwo: "less loaded of two random servers"
    case .hash(.source): "hash of the source address"
    case .hash(.header(let name)): "hash of the header \(name)"
    case .hash(.cookie(let name)): "hash of the cookie \(name)"
    case .hash(.uri): "hash of the URI"
    }
  }

  private static func words(_ affinity: Affinity) -> String {
    switch affinity {
    case .none: "no affinity"
    case .source: "affinity by source"
    case .cookie(let name, _, _, _): "affinity by cookie \(name)"
    }
  }

  private static func words(_ check: HealthCheckConfiguration) -> String {
    switch check.kind {
    case .none: "no health check"
    case .tcp: "checked by tcp every \(Quantities.text(check.every))"
    case .http(let path, let method, _, _): "checked by \(method) \(path) every \(Quantities.text(check.every))"
    case .database(let database, _): "checked by a \(database.rawValue) greeting every \(Quantities.text(check.every))"
    case .login(let login):
      "checked by a \(login.database.rawValue) login\(login.role.map { " for the role \($0.rawValue)" } ?? "") every \(Quantities.text(check.every))"
    case .udp: "checked by udp every \(Quantities.text(check.every))"
    case .dns: "checked by a DNS query every \(Quantities.text(check.every))"
    case .grpc: "checked by gRPC every \(Quantities.text(check.every))"
    case .script(let path): "checked by the script \(path) every \(Quantities.text(check.every))"
    }
  }
}
