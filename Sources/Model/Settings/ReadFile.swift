// The top level of the file, `node`, `balancer` and `log`, and what the parts demand of each other.

import Control
import Primitives

extension Reader {
  private static let topLevel = Keys(
    [
      "node", "cluster", "balancer", "vips", "services", "listeners", "pools", "log", "api", "defaults", "alerts",
      "sites", "dns", "cloud", "bgp", "haproxy",
    ])

  func read(_ root: YAMLValue, into configuration: inout Configuration) {
    let defaults = self.defaults(in: root)
    let merged = defaults?.applied(to: root)
    if merged?.root.textByteCount ?? 0 > Document.maximumTextByteCount { return refuseInheritedText(of: root) }
    remarks += merged?.remarks ?? []
    let file = Field(path: "", keyPosition: root.position, value: merged?.root ?? root)
    guard
      let fields = self.fields(file, Self.topLevel, shape: "the keys cluster, vips, listeners, pools at the top level")
    else {
      return
    }
    var references = References()
    if let field = fields["node"], let text = name(field, "node") {
      configuration.node = NodeName(text)
      configuration.nodePosition = field.position
    }
    if let field = fields["cluster"] {
      references.hasCluster = true
      configuration.cluster = self.cluster(field, &references)
    }
    if let field = fields["balancer"] { configuration.balancer = balancer(field) }
    if let field = fields["cloud"] { configuration.cloud = cloud(field, references) }
    if let field = fields["bgp"] { configuration.bgp = bgp(field) }
    if let field = fields["alerts"] { configuration.alerts = alerts(field) }
    if let field = fields["log"] { configuration.log = log(field) }
    if let field = fields["pools"] { configuration.pools = pools(field, &references) }
    configuration.checkScripts = references.checkScripts
    if let field = fields["listeners"] {
      configuration.listeners = listeners(
        field, pools: configuration.pools, hasPools: fields["pools"] != nil, &references)
      configuration.directListeners = references.direct.map(\.listener)
    }
    if let defaults { reportOnce(defaults, references) }
    if case .mapping(let pairs)? = fields["vips"]?.value.content { references.vips = pairs.map(\.key) }
    if let field = fields["services"] { services(field, &configuration, &references) }
    if let field = fields["vips"] {
      if references.hasCluster {
        configuration.vips = vips(field, configuration.cluster, references)
      } else {
        add(field.keyPosition, "vips need a cluster", "add a `cluster:` section with the members, or remove `vips:`")
      }
    }
    configuration.defaultLeases = defaultLeases(of: configuration, fields)
    fillServicePools(&configuration, references)
    if configuration.cluster?.adopt != nil, let field = fields["services"],
      let service = configuration.services.first(where: { $0.vip != nil })
    {
      add(
        field.keyPosition, "service \"\(service.name)\" has a VIP, which cannot be adopted from keepalived",
        "finish the adoption from keepalived first; then remove cluster.adopt and add the service")
    }
    // `*` means the VIPs too; without one of IPv6 a host need not have IPv6 at all.
    if configuration.vips.contains(where: { $0.addresses.contains { $0.address.family == .v6 } }) {
      addIPv6(to: &configuration.listeners)
    }
    if !references.hasCluster, !references.hasListeners, fields["dns"] == nil, fields["sites"] == nil, problems.isEmpty
    {
      add(file.position, "there is nothing to do: no cluster and no listeners", "add listeners and pools, or a cluster")
    }
    if let node = configuration.node, let position = configuration.nodePosition, references.hasCluster,
      !references.members.isEmpty, references.members[node.text] == nil
    {
      add(position, "node: \"\(node)\" is not among the members", nearestMember(node.text, references))
    }
    if let field = fields["api"] { api(field, &configuration, hasCluster: references.hasCluster) }
    if let field = fields["haproxy"] { configuration.haproxy = haproxy(field, configuration) }
    remarkOnDoubleTLS(configuration.listeners, configuration.pools)
    checkSpan(fields, configuration)
    sitesAndDNSOfMembers(fields, &configuration, references)
    checkChallengeSites(configuration, fields)
    if let field = fields["vips"] { checkReach(field, configuration, hasCloud: fields["cloud"] != nil) }
    checkBGP(fields["vips"], &configuration, hasSection: fields["bgp"] != nil)
    checkSteering(fields, &configuration, references)
    checkGroups(fields["vips"], &configuration)
    configuration.locatePorts()
    requireBalancer(fields["vips"], &configuration)
    configuration.exemptRoutes = references.exemptRoutes
    configuration.tlsPositions = tlsPositions
    configuration.errorPagePositions = errorPagePositions
    configuration.passwordPositions = passwordPositions
    configuration.checkPasswordPositions = checkPasswordPositions
    configuration.addressListPositions = addressListPositions
    configuration.impliedClients = references.impliedClients
    configuration.routePositions = references.routePositions
    addWarnings(to: &configuration, references)
    configuration.fenceBackups(of: references.unsetEndings)
  }

  private func refuseInheritedText(of root: YAMLValue) {
    addExcess(
      root.pairs.first { $0.key == "defaults" }?.keyPosition ?? root.position,
      "the file has more than 16 MiB of text once its listeners and pools have inherited the defaults",
      "move long values from defaults to the entries that need them")
  }

  private func addWarnings(to configuration: inout Configuration, _ references: References) {
    configuration.pathPositions = pathPositions
    if problems.isEmpty { Lint.addWarnings(to: &configuration, references) }
    let advice: [String] = configuration.cacheAdvice + configuration.backupAdvice + configuration.writerAdvice
    configuration.advice += advice
    configuration.warnings += advice + remarks
    for pool in references.pools where !references.usedPools.contains(pool) {
      // One that a route can be switched to waits for that.
      if configuration.canBeSwitchedTo(pool) { continue }
      configuration.warnings.append(Configuration.unusedWarning(pool))
    }
    for name in Set(configuration.log.access?.capture.map(\.listener) ?? []).subtracting(
      configuration.listeners.map(\.name)
    ).sorted() {
      configuration.warnings.append("log.access.capture.\(name) has no effect, because there is no such listener")
    }
    for listener in configuration.listeners {
      let used = Set(listener.pools)
      for pool in configuration.pools where listener.mode == .http && used.contains(pool.name) {
        guard case .grpc = pool.check.kind, pool.check.port == nil, pool.protocol == .http1 else { continue }
        configuration.warnings.append(
          "pool \"\(pool.name)\" is checked by gRPC, but listener \"\(listener.name)\" sends it HTTP/1.1 "
            + "(add `protocol: h2` to the pool)"
        )
      }
    }
  }

  func addIPv6(to listeners: inout [ListenerConfiguration]) {
    var bound = Set(listeners.flatMap(\.bind))
    for index in listeners.indices {
      for (place, endpoint) in listeners[index].bind.enumerated() where endpoint.address == .anyV4 {
        let both = Endpoint(address: .anyV6, port: endpoint.port)
        if bound.insert(both).inserted { listeners[index].addImpliedBind(both, beside: place) }
      }
    }
  }

  /// A remedy for a name that is no member.
  func nearestMember(_ name: String, _ references: References) -> String {
    if let nearest = Spelling.nearest(to: name, among: references.members.keys.sorted()) {
      return "did you mean \"\(nearest)\"?"
    }
    return "members are \(references.members.keys.sorted().joined(separator: ", "))"
  }

  private func balancer(_ field: Field) -> Configuration.Balancer {
    var balancer = Configuration.Balancer()
    guard
      let fields = self.fields(
        field, Keys(["threads", "drain_timeout", "stop_timeout", "cache"]),
        shape: "{threads: auto, drain_timeout: 10m, stop_timeout: 5s}")
    else {
      return balancer
    }
    if let threads = fields["threads"], threads.word != "auto" { balancer.threads = integer(threads, 1...64) }
    if let span = duration(fields["drain_timeout"], .zero ... .seconds(24 * 3600), example: "10m") {
      balancer.drainTimeout = span
    }
    if let span = duration(fields["stop_timeout"], .zero ... .seconds(3600), example: "5s") {
      balancer.stopTimeout = span
    }
    if let cache = fields["cache"] { balancer.cache = cacheLimits(cache) }
    return balancer
  }

  private func log(_ field: Field) -> Configuration.Log {
    var log = Configuration.Log()
    guard
      let fields = self.fields(
        field, Keys(["level", "format", "access"]), shape: "{level: info, format: text}")
    else {
      return log
    }
    let levels: KeyValuePairs<String, Configuration.Log.Level> = [
      "trace": .trace, "debug": .debug, "info": .info, "notice": .notice, "warning": .warning, "error": .error,
      "critical": .critical,
    ]
    if let level = choice(fields["level"], levels) { log.level = level }
    if let format = choice(fields["format"], ["text": Configuration.Log.Format.text, "json": .json]) {
      log.format = format
    }
    log.access = fields["access"].flatMap(accessLog)
    return log
  }
}
