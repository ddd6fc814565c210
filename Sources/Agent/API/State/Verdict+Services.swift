// The verdict on stateful services. OK means that clients reach a leader, and that the configured failover would work.

internal import APIModel
internal import Control
internal import Primitives
internal import Settings

extension Verdict {
  static func judgeServices(_ sources: APISources, _ critical: inout [String], _ degraded: inout [String]) {
    for (service, configured) in zip(sources.services, sources.configuration.services) {
      guard !sources.serviceViews.byNode.isEmpty else {
        degraded.append("nothing is known of service \(service.name) yet")
        continue
      }
      let loss = sources.serviceViews.loss(in: service.name)
      guard service.leader != nil else {
        critical += [vacancy(of: service, configured, sources), loss].compactMap(\.self)
        continue
      }
      critical += [loss, stalledCommits(service, sources)].compactMap(\.self)
      // The replicas' probes from before the leader's start are replaced within seconds.
      if let leader = sources.serviceViews.leader(of: service.name),
        let since = sources.serviceViews[leader, service.name]?.sinceUnixNanoseconds,
        abs(sources.now.unixNanoseconds - since) > TimeSpan.seconds(5).nanoseconds,
        !sources.serviceViews.replicasShutOut(in: service.name).isEmpty
      {
        critical.append(
          "service \(service.name): no replica reaches the port of the leader \(leader) (look at its firewall)")
      }
      if service.paused {
        degraded.append(
          "service \(service.name) is paused: nobody takes over (afloat resume \(service.name) ends that)")
      }
      var found = copies(of: service, configured, sources)
      for member in service.members {
        found += agentProblems(of: member, service, sources) + problems(of: member, service, configured)
      }
      degraded += found.map { "service \(service.name): \($0)" }
    }
  }

  /// `service db has no leader for 12 s (n1: has to hear 1 more of the copies on n2, n3; n2: not heard)`.
  private static func vacancy(of service: APIService, _ configured: ServiceConfiguration, _ sources: APISources)
    -> String
  {
    let span = sources.serviceViews.leaderless[service.name].map { " for \(ago(APISources.milliseconds($0)))" } ?? ""
    if service.state == "promoting", let node = sources.serviceViews.node(in: .promoting, service.name) {
      return "service \(service.name) has no leader\(span): \(node) takes over\(aside(node.text, service, sources))"
    }
    var causes = service.members.filter { $0.role != "witness" }.map { "\($0.name): \($0.reason)" }
    if !configured.isAutomatic { causes.insert("failover is manual: afloat move \(service.name) NODE", at: 0) }
    if service.paused { causes.insert("paused until afloat resume \(service.name)", at: 0) }
    return "service \(service.name) has no leader\(span) (\(causes.joined(separator: "; ")))"
  }

  /// The node's own reason in brackets, if it gives one.
  private static func aside(_ node: String?, _ service: APIService, _ sources: APISources) -> String {
    let reason = node.flatMap { NodeName($0) }.flatMap { sources.serviceViews[$0, service.name] }?.reason ?? ""
    return reason.isEmpty ? "" : " (\(reason))"
  }

  /// Without strict mode this lasts a few seconds, until the leader goes on with fewer replicas.
  private static func stalledCommits(_ service: APIService, _ sources: APISources) -> String? {
    guard let leader = service.leader.flatMap({ NodeName($0) }), let view = sources.serviceViews[leader, service.name],
      let connected = view.connected, view.copies.count(where: { connected[$0.text] != nil }) < view.acknowledgements
    else { return nil }
    let missing = view.copies.filter { $0 != leader && connected[$0.text] == nil }.map(\.text).joined(separator: ", ")
    return "service \(service.name): commits wait for a synchronous replica (not connected: \(missing))"
  }

  private static func copies(of service: APIService, _ configured: ServiceConfiguration, _ sources: APISources)
    -> [String]
  {
    let wanted = configured.synchronousCount(of: sources.configuration.cluster?.leaders.count ?? 0)
    guard configured.hasCopies, let have = service.acknowledgements, have < wanted else { return [] }
    let copies = have == 0 ? "no other copy" : have == 1 ? "1 other copy" : "\(have) other copies"
    return [
      "\(copies) has each write before it is acknowledged, instead of \(wanted)"
        + aside(service.leader, service, sources)
    ]
  }

  /// Votes travel between the agents, on another port than the heartbeats.
  private static func agentProblems(of member: APIServiceMember, _ service: APIService, _ sources: APISources)
    -> [String]
  {
    guard let node = NodeName(member.name) else { return [] }
    guard let view = sources.serviceViews[node, service.name] else {
      let isAlive = sources.view.elector?.members.contains { $0.name == node && $0.state != .dead } ?? false
      return member.role == "witness" && isAlive
        ? ["the agent on \(node) does not report, so its vote may be missing"] : []
    }
    let unheard = (view.unheard ?? []).filter {
      sources.serviceViews[$0, service.name] != nil && member.role != "witness"
    }
    return (view.problems ?? []).filter { member.fit != false || $0 != member.reason }.map { "\(node): \($0)" }
      + unheard.map { "\(node) gets no reports from the agent on \($0), and would miss its vote" }
  }

  /// Settings do not replicate, and a replica goes by its own once it leads.
  private static func settingsLacking(on member: APIServiceMember, _ service: APIService) -> [String] {
    guard let own = member.database, let leaders = service.members.first(where: { $0.role == "leader" })?.database
    else { return [] }
    let lacking = [
      leaders.archiveBacklog != nil && own.archiveBacklog == nil ? "archive_mode" : nil,
      leaders.walLevel == "logical" && own.walLevel == "replica" ? "wal_level = logical" : nil,
      leaders.hasTLS == true && own.hasTLS == false ? "ssl = on" : nil,
      leaders.archiveBacklog != nil && leaders.hasArchiveCommand == true && own.hasArchiveCommand == false
        ? "archive_command" : nil,
      leaders.preloadedLibraries?.first { own.preloadedLibraries?.contains($0) == false }.map {
        "preloaded library \($0)"
      },
    ]
    return lacking.compactMap {
      $0.map { "\(member.name) lacks the leader's \($0), so a failover would turn that off" }
    }
  }

  /// Everything about one member that would matter at the next failure.
  private static func problems(of member: APIServiceMember, _ service: APIService, _ configured: ServiceConfiguration)
    -> [String]
  {
    var found = (member.database?.problems ?? []).filter { !member.reason.contains($0) }.map { "\(member.name): \($0)" }
    if member.role == "witness" { return found }
    let mayLead = !configured.postgresql.neverPromoted.contains { $0.text == member.name }
    if member.role == "leader" {
      if member.fit == false { found.append("\(member.name) leads, and is not healthy (\(member.reason))") }
    } else if member.fit == false {
      found.append("\(member.name) could not lead (\(member.reason))")
    } else if member.role == "unknown" {
      // A dead member has its own line.
      if member.reason != APIServiceMember.unreachable { found.append("\(member.name): \(member.reason)") }
    } else if configured.hasCopies {
      let isReady = member.streaming == true && (member.counts == true || !mayLead)
      if !isReady || !member.signInErrors(in: service).isEmpty {
        found.append("\(member.name) is not ready (\(member.reason))")
      }
      if mayLead { found += settingsLacking(on: member, service) }
    }
    return found
  }

  /// Facts for operators that do not keep a failover from working.
  static func serviceWarnings(_ sources: APISources) -> [String] {
    sources.services.flatMap { service in
      var notes: [(text: String, nodes: [String])] = []
      for member in service.members {
        guard let database = member.database else { continue }
        let restart =
          "a restart is pending for \(database.pendingRestart.joined(separator: ", ")) (afloat service \(service.name) restart)"
        for note in database.notes + (database.pendingRestart.isEmpty ? [] : [restart]) + otherRules(database, service)
          + otherSettings(database, service)
        {
          if let index = notes.firstIndex(where: { $0.text == note }) {
            notes[index].nodes.append(member.name)
          } else {
            notes.append((note, [member.name]))
          }
        }
      }
      return notes.map { "service \(service.name) on \($0.nodes.joined(separator: ", ")): \($0.text)" }
    }
  }

  private static func otherSettings(_ database: DatabaseDetails, _ service: APIService) -> [String] {
    guard let leader = service.members.first(where: { $0.role == "leader" }), let own = database.alteredSettings,
      let lacking = leader.database?.alteredSettings?.filter({ !own.contains($0) }), !lacking.isEmpty
    else { return [] }
    return [
      "ALTER SYSTEM has set \(lacking.shortList) on \(leader.name) and not here (postgresql.settings applies to all nodes)"
    ]
  }

  /// pg_hba.conf does not replicate. The difference may be intended, so it is only a warning.
  private static func otherRules(_ database: DatabaseDetails, _ service: APIService) -> [String] {
    guard let leader = service.members.first(where: { $0.role == "leader" }), let own = database.accessRulesDigest,
      own != leader.database?.accessRulesDigest ?? own
    else { return [] }
    return [
      "pg_hba.conf differs from that of \(leader.name), so a failover may lock clients out (postgresql.hba sets rules on all nodes)"
    ]
  }
}

extension APIServiceMember {
  static let unreachable = "not heard"

  /// The errors of fresh connections to the peers whose databases run. A peer that is down has its own reason.
  func signInErrors(in service: APIService) -> [String] {
    guard role != "leader" else { return [] }
    let own = service.members.filter { $0.fit == true }.compactMap { peer in
      database?.signInErrors[peer.name].map { "it cannot sign in at \(peer.name): \($0)" }
    }
    let ofLeader = service.members.filter { $0.role == "leader" && streaming == true }.compactMap { leader in
      leader.database?.signInErrors[name].map { "\(leader.name) cannot sign in at it: \($0)" }
    }
    return own + ofLeader
  }
}

extension APIService {
  /// A warning for each logical slot of the leader that a move to `target` would lose.
  package func slotsLost(byMoveTo target: String) -> [String] {
    guard let there = members.first(where: { $0.name == target }) else { return [] }
    let slots = members.first { $0.name == leader }?.database?.slots.filter(\.isLogical) ?? []
    return slots.compactMap { slot in
      guard let database = there.database else {
        return "the logical slot \(slot.name) is lost: \(target) runs an older Afloat"
      }
      if database.slots.contains(where: { $0.name == slot.name }) { return nil }
      if let needed = slot.restartPosition, needed >= database.oldestPosition ?? .max { return nil }
      return "the logical slot \(slot.name) is lost: \(target) no longer has its WAL"
    }
  }
}
