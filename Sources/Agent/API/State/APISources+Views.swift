// What the API shows: the configuration, merged with what elector, balancer and the operators' side report. Values in,
// values out.

package import APIModel
package import AgentKit
internal import Control
internal import Fitness
internal import Primitives
internal import Settings

extension APISources {
  package var members: [APIMember] { configuration.cluster?.members.map(member) ?? [] }

  private func member(_ member: MemberConfiguration) -> APIMember {
    let isSelf = member.name == node
    let status = view.elector?.members.first { $0.name == member.name }
    var shown = APIMember(
      name: member.name.text, address: member.address.description, role: member.role.rawValue,
      state: state(of: member.name, status, isSelf: isSelf), isSelf: isSelf,
      rttMilliseconds: status?.state == .dead ? nil : status?.roundTrip.map(Self.milliseconds), lossIn: status?.lossIn,
      lossOut: status?.lossOut,
      lastHeardMilliseconds: status?.lastHeardAgo.map(Self.milliseconds),
      configuration: (isSelf ? configuration.digest : status?.configurationDigest).map(Self.hexadecimal),
      worstStallMilliseconds: isSelf ? view.elector.map { Self.milliseconds($0.worstStall) } : nil,
      detectionMilliseconds: status?.detectionTime.map(Self.milliseconds),
      version: isSelf ? self.shown.version : status?.softwareVersion, links: links(of: member.name),
      paths: (status?.paths ?? []).map { path in
        APIPath(
          interface: path.interface, heard: path.isHeard,
          lastHeardMilliseconds: path.lastHeardAgo.map(Self.milliseconds), multicast: path.isMulticast)
      }, fault: memberFaults.first { $0.members.contains(member.name) }?.text)
    shown.clockAheadMilliseconds = clocksAhead[member.name].map(Self.milliseconds)
    return shown
  }

  /// Why members are not there although their datagrams arrive.
  var memberFaults: [MemberFault] { view.elector.map { MemberFault.find($0, node: node) } ?? [] }

  private func links(of name: NodeName) -> [APILink] {
    let known = view.links(knownTo: node)
    let own = known.filter { $0.hearer == name }
    return view.links.filter { $0.hearer == name }.map { link in
      let back = known.first { $0.hearer == link.other && $0.other == name }
      return APILink(
        name: link.other.text, hears: own.contains(link) ? link.isHeard : nil, isHeard: back?.isHeard,
        lossIn: link.loss, lossOut: back?.loss,
        rttMilliseconds: link.roundTrip.map(Self.milliseconds))
    }
  }

  private func state(of name: NodeName, _ status: MemberStatus?, isSelf: Bool) -> APIMember.State {
    let drain = drains.first { $0.node == name.text }
    // Without an elector nothing is known of the others, and this node takes no part.
    guard let status else { return .starting }
    switch status.state {
    case .dead: return .dead
    case .suspect where !isSelf: return .suspect
    case .starting: return .starting
    case .alive, .suspect:
      if drain?.phase == .drained { return .drained }
      return drain != nil || status.draining ? .draining : .alive
    }
  }

  package var vips: [APIVIP] {
    configuration.vips.map { vip in
      let status = view.elector?.vips.first { $0.name == vip.name }
      var shown = APIVIP(
        name: vip.name, addresses: vip.addresses.map(\.description), interface: vip.interface,
        holder: status?.holder?.text,
        since: status.flatMap {
          $0.sinceUnixNanoseconds == 0 ? nil : APITime(unixNanoseconds: $0.sinceUnixNanoseconds)
        },
        cause: status?.cause ?? electorDown ?? "the elector has not reported yet",
        quorum: vip.servers != .leaseHolder ? "none" : "majority",
        fence: view.gate?.fence(of: vip.name).rawValue ?? "none",
        ineligible: status == nil ? electorDown : status?.ineligible,
        eligible: status?.eligible.map(\.text) ?? [], claimedBy: status?.claimedBy ?? network.claims[vip.name],
        requires: view.requirements[vip.name] ?? [], holderToldBy: status?.toldBy?.text,
        holders: disputes.first { $0.vip == vip.name }?.holders.map(\.text) ?? status?.holder.map { [$0.text] } ?? [],
        keptForClients: view.keptVIPs.contains(vip.name))
      shown.follows = configuration.services.first { $0.vip == vip.name }?.name
      (shown.reach, shown.shares) = (self[vip: vip.name]?.reach, self[vip: vip.name]?.shares)
      shown.checks = status.flatMap(checks)
      shown.placement =
        self.shown.services.first { $0.vip == vip.name }?.placement ?? status.map { placement(of: vip, $0) }
      if vip.servers == .all { shown.serve = "all" }
      if vip.servers == .standbys { shown.fence = "none" }
      view.adoption?.amend(&shown)
      return shown
    }
  }

  private func placement(of vip: VIPConfiguration, _ status: VIPStatus) -> APIPlacement {
    view.placement(
      of: vip, at: node, among: configuration.cluster?.members ?? [], drained: drains.compactMap { NodeName($0.node) }
    )
    .shown(requires: vip.requires) { $0.name == node && $0.reason != .drained ? status.ineligible : nil }
  }

  private func checks(of vip: VIPStatus) -> [APIMemberChecks]? {
    let voters: [NodeName] = configuration.cluster?.leaders ?? []
    let rows: [APIMemberChecks] = (view.elector?.grades(for: vip) ?? []).filter { voters.contains($0.member) }.map {
      member, grades in
      APIMemberChecks(
        node: member.text, good: Checks.named.filter { grades.good.contains($0.check) }.map(\.name),
        bad: Checks.named.filter { !grades.bad.isDisjoint(with: $0.check) }.map(\.name))
    }
    return rows.isEmpty ? nil : rows
  }

  package var pools: [APIPool] { configuration.pools.map(described(pool:)) }

  func described(pool: PoolConfiguration) -> APIPool {
    let status = view.balancer?.pools.first { $0.name == pool.name }
    let byName = status?.byName ?? [:]
    var shown = APIPool(
      name: pool.name,
      // Those that the balancer has found, where the file names none.
      servers: (pool.discovery == nil ? pool.servers : status?.servers.map(\.configuration) ?? []).map { server in
        guard let seen = byName[server.name] else {
          return APIServer(
            name: server.name, address: server.authority, hostName: server.hostName,
            state: balancerDown == nil ? .starting : .down,
            weight: server.weight, connections: 0, requests: 0, failures: 0, lastCheck: balancerDown ?? "",
            member: server.member?.text)
        }
        var shown = APIServer(
          name: server.name,
          address: seen.endpoint.address.isUnspecified ? server.authority : seen.endpoint.description,
          hostName: server.hostName,
          state: APIServer.State(rawValue: seen.state.rawValue) ?? .down, weight: seen.weight,
          connections: seen.connections, requests: seen.requests, failures: seen.failures, lastCheck: seen.lastCheck,
          member: server.member?.text, requestsPerSecond: (seen.requestsPerSecond * 100).rounded() / 100)
        (shown.exclusion, shown.abandoned) = (seen.exclusion, seen.abandoned)
        return shown
      })
    (shown.label, shown.expectUp) = (pool.labelled?.label, pool.expectUp)
    shown.writer = self.shown.pools.first { $0.name == pool.name }?.writer
    if let writer: String = shown.writer?.server {
      for (place, server) in shown.servers.enumerated() where [.up, .backup].contains(server.state) {
        shown.servers[place].state = server.name == writer ? .up : .backup
      }
    }
    // The link is the check of a way to another site.
    if let site = configuration.dns?.detours.first(where: { $0.via == pool.name })?.site,
      let absence = self.shown.dns?.sites.first(where: { $0.name == site })?.absence
    {
      (shown.servers[0].state, shown.servers[0].lastCheck) = (.down, absence)
    }
    return shown
  }

  package var listeners: [APIListener] {
    let direct = configuration.directListeners.map { listener in
      let status = view.balancer?.listeners.first { $0.name == listener.name }
      return APIListener(
        name: listener.name, bind: listener.bind.map(\.description), mode: "direct", pool: listener.pool,
        connections: status?.connections ?? 0, accepted: status?.accepted ?? 0, requests: status?.requests ?? 0,
        refused: 0, switched: [:])
    }
    return proxiedListeners + direct
  }

  private var proxiedListeners: [APIListener] {
    let inForce = switches.inForce(configuration.listeners, configuration.pools)
    let byRoute: [String: [RouteSwitch]] = Dictionary(grouping: inForce, by: \.route)
    return zip(configuration.listeners, inForce.applied(to: configuration.listeners, configuration.pools)).map {
      listener, now in
      let status = view.balancer?.listeners.first { $0.name == listener.name }
      let own: [RouteSwitch] = byRoute.isEmpty ? [] : listener.poolsByRoute.keys.flatMap { byRoute[$0] ?? [] }
      let moved = own.filter { $0.share == nil }.map { ($0.route, $0.pool) }
      let switched = Dictionary(moved, uniquingKeysWith: { first, _ in first })
      var shown = APIListener(
        name: listener.name, bind: listener.bind.map(\.description), mode: listener.mode.rawValue, pool: listener.pool,
        connections: status?.connections ?? 0, accepted: status?.accepted ?? 0, requests: status?.requests ?? 0,
        refused: status?.refused ?? 0, switched: switched)
      let splits = now.routes.compactMap { route in
        route.split.map {
          APISplit(route: route.name, shares: $0.shown, switched: byRoute[route.name] != nil)
        }
      }
      shown.splits = splits.isEmpty ? nil : splits
      return shown
    }
  }

  package var status: APIStatus {
    let conditions = Verdict.conditions(self)
    var status: APIStatus = shown
    (status.verdict, status.conditions) = (conditions.verdict, conditions)
    status.reasons = conditions.filter { $0.severity != .warning }.map(\.text)
    status.warnings = conditions.filter { $0.severity == .warning }.map(\.text)
    (status.members, status.vips, status.pools, status.listeners) = (members, vips, pools, listeners)
    (status.drains, status.processes) = (drains, view.processes)
    return status
  }

  /// Why the child does not work, in words; nil while it does, is still starting for the first time, or is not needed.
  package var electorDown: String? { down("elector") }
  package var balancerDown: String? { down("balancer") }

  private func down(_ name: String) -> String? {
    guard let process = view.processes.first(where: { $0.name == name }) else { return nil }
    switch process.state {
    case "running": return nil
    case "starting": return process.restarts == 0 ? nil : "the \(name) is restarting"
    default: return "the \(name) is down: \(process.state)"
    }
  }
}

extension APIAdoption {
  fileprivate func amend(_ shown: inout APIVIP) {
    guard phase == .watching, let vip = vips.first(where: { $0.name == shown.name }) else { return }
    let place = vip.keepalived.isEmpty ? "no reachable member" : vip.keepalived.joined(separator: " and ")
    shown.cause = "keepalived holds it on \(place); Afloat would choose \(vip.afloat ?? "no node")"
    shown.fence = "none"
    shown.keepalived = vip.keepalived
  }
}

extension [PoolShare] {
  var shown: [APIShare] {
    // Rounding the running total keeps the sum at 100.
    var total = 50
    return map { share in
      defer { total += share.weight }
      return APIShare(pool: share.pool, percent: (total + share.weight) / 100 - total / 100)
    }
  }
}
