// Explains a member, a server of the zone, or a lone balancer.

package import APIModel
internal import Control

extension Explainer {
  package func node(_ name: String, inZone: APIZoneServer? = nil, kept: APIKeptKey? = nil) throws -> Explanation {
    var result: Explanation
    if let member = member(name) {
      result = explain(member)
    } else if let inZone {
      result = explain(inZone)
    } else if let kept {
      result = explain(kept, as: "node", name)
    } else if name == status.node || name == status.membership?.name {
      result = begin(
        "node", name, state: "alive",
        "\(name) is " + (status.membership == nil ? "a standalone balancer" : "a server of a zone"))
      result.why = ["its status is \(status.verdict.rawValue)"] + status.reasons
      if let dns = status.dns {
        result.changes = [
          dns.names.isEmpty
            ? "if it fails, the sites still have a majority as long as they can reach each other"
            : "if it fails, another site takes over its DNS names (see afloat dns)"
        ]
      } else if status.membership == nil {
        result.changes = ["if it fails, no node takes over; configure `cluster:` and `vips:` for failover"]
      }
    } else {
      throw unknown("node", name, among: status.members.isEmpty ? [status.node] : status.members.map(\.name))
    }
    for process in status.processes where name == status.node && (process.state != "running" || process.restarts > 0) {
      result.why.append("its \(process.name): \(process.state), restarted \(Words.count(process.restarts, "time"))")
    }
    for pool in status.pools {
      result.why += pool.servers.filter { $0.member == name }.map {
        "its server \(pool.name)/\($0.name) is \(words($0.state))"
      }
    }
    if let drain = drain(of: name) {
      result.why.insert(
        contentsOf: [words(drain)]
          + drain.blocking.map { "the drain waits for \($0.text)" },
        at: 0)
      result.changes.insert(
        "`afloat undrain \(name)`\(drain.untilReboot ? " or a reboot" : "") puts it back into service", at: 0)
    } else if member(name).map(isHeard) ?? inZone?.heard ?? false {
      result.changes.append("`afloat drain \(name)` moves all work off it; --check shows the steps first")
    }
    return result
  }

  func explain(_ kept: APIKeptKey, as kind: String, _ name: String) -> Explanation {
    var result: Explanation = begin(
      kind, name, state: "removed", "\(kept.name) is cut off or terminated, and has only a kept key")
    result.why = ["cluster.forget_after has removed it"] + (kept.drained ? ["it would return drained"] : [])
    result.changes = [
      "it returns if it calls from \(kept.address) before \(kept.expires)",
      "`afloat forget \(kept.name)` revokes its key",
    ]
    return result
  }

  private func explain(_ member: APIMember) -> Explanation {
    let name = member.name
    var result = begin(
      "node", name, state: member.state.rawValue,
      "\(member.role) \(name) (\(member.address)) is \(member.state.rawValue)")
    result.why = hearing(of: member)
    // The summary has the member's state.
    let states: [Condition.Code] = [.memberDead, .memberDrained]
    result.why += result.conditions.filter { !states.contains($0.code) && !result.why.contains($0.text) }.map(\.text)
    if let version = member.version, version != status.version {
      result.why.append("it runs afloat \(version), but this node runs \(status.version)")
    }
    guard isHeard(member) else {
      result.changes = [
        "it rejoins once its heartbeats are accepted (run `systemctl status afloat` and `afloat doctor` on \(name))"
      ]
      return result
    }
    let held = status.vips.filter { $0.holder == name }
    if !status.vips.isEmpty {
      let more = status.vips.filter { $0.holder != name && $0.eligible.contains(name) }
      result.why.append("VIPs that it holds: \(list(held.map(\.name))); also eligible for: \(list(more.map(\.name)))")
    }
    for service in status.services {
      result.why += service.members.filter { $0.name == name }.map { "service \(service.name) on \(part($0))" }
    }
    var fates =
      held.filter { $0.follows == nil }.map { fate(of: $0) }
      + status.services.filter { $0.leader == name }.map { fate(of: $0) }
    for vip in status.vips {
      guard let own = vip.shares?.first(where: { $0.node == name }), own.ready || own.connections > 0 else { continue }
      result.why.append("it serves \(own.percent) of VIP \(vip.name)")
      fates.append("its connections at VIP \(vip.name) are lost")
    }
    let needsVotes = !status.services.isEmpty || status.vips.contains { $0.quorum == "majority" }
    if needsVotes, hasMajority(without: nil), !hasMajority(without: name) {
      fates.insert("the voters lose their majority", at: 0)
    }
    result.changes = (fates.isEmpty ? ["no VIP or service has to move"] : fates).map { "if it fails, \($0)" }
    return result
  }

  private func hearing(of member: APIMember) -> [String] {
    var lines = member.fault.map { [$0] } ?? []
    if member.isSelf {
      lines.append(
        "this is the local node; its longest scheduling stall was \(Words.milliseconds(member.worstStallMilliseconds))")
    } else if let silence = member.lastHeardMilliseconds {
      let limit =
        member.detectionMilliseconds.map { "; it counts as dead after \(Words.milliseconds($0)) without a heartbeat" }
        ?? ""
      lines.append("it was last seen \(Words.milliseconds(silence)) ago\(limit)")
    } else if member.state == .dead, member.configuration != nil {
      lines.append("it was reachable until its agent or its heartbeat process (elector) stopped")
    } else {
      lines.append("it has been unreachable since this agent started")
    }
    guard isHeard(member) else { return lines }
    let (unheard, deaf) = (member.links.filter { $0.hears == false }, member.links.filter { $0.isHeard == false })
    if !unheard.isEmpty { lines.append("it receives no heartbeats from \(list(unheard.map(\.name)))") }
    if !deaf.isEmpty { lines.append("its heartbeats do not reach \(list(deaf.map(\.name)))") }
    if (member.lossIn ?? 0) + (member.lossOut ?? 0) > 0 {
      lines.append("lost heartbeats: \(Words.percent(member.lossIn)) from it, \(Words.percent(member.lossOut)) to it")
    }
    return lines
  }

  private func explain(_ server: APIZoneServer) -> Explanation {
    var result = begin(
      "node", server.name, state: server.state.rawValue,
      "server \(server.name) (\(server.address ?? "no address")) is \(server.state.shown)")
    result.why = [
      server.lastHeardMilliseconds.map { "its agent last reported \(Words.milliseconds($0)) ago" }
        ?? "its agent has not reported yet",
      "it joined \(Words.ago(server.joined, now: now)); labels: \(list(server.labels)); pools: \(list(server.pools.keys.sorted()))",
    ]
    if server.address == nil { result.why.append("another server has taken over its address") }
    result.changes = [
      server.heard
        ? "`afloat label` changes its labels, which determine its pools"
        : "it returns once its agent reconnects (run `afloat status` on that server); "
          + "`afloat forget \(server.name)` removes it from the zone"
    ]
    return result
  }
}
