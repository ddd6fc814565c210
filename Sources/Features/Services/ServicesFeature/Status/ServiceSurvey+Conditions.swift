// The verdict on stateful services. OK means that clients reach a leader, and that the configured failover would work.

internal import APIModel
internal import AgentKit
internal import Control
internal import Primitives
internal import Settings

extension ServiceSurvey {
  var conditions: [Condition] {
    zip(sources.shown.services, sources.configuration.services).flatMap(conditions)
      + sources.shown.services.flatMap(warnings)
  }

  private func conditions(of service: APIService, _ configured: ServiceConfiguration) -> [Condition] {
    let name = service.name
    var found: [Condition] = []
    func add(
      as severity: Condition.Severity? = nil, _ code: Condition.Code, _ message: String?, remedy: String? = nil,
      nodes: [String] = []
    ) {
      if let message {
        found.append(Condition(as: severity, code, .service(name), message, remedy: remedy, nodes: nodes))
      }
    }
    guard !serviceViews.byNode.isEmpty else {
      return [Condition(.serviceUnknown, .service(name), "the state of service \(name) is not known yet")]
    }
    if let doubt: String = hiddenLeader(of: service) {
      add(.serviceUnknown, "service \(name): \(doubt)")
    } else if service.leader == nil {
      add(.serviceNoLeader, vacancy(of: service, configured))
    }
    add(
      .serviceDataLost, serviceViews.loss(in: name),
      nodes: serviceViews.registeredLeader(of: name).map { [$0.text] } ?? [])
    for (node, message) in serviceViews.ownWrites(in: name) {
      add(.serviceDataLost, message, nodes: [node.text])
    }
    guard let leader = serviceViews.leader(of: name) else { return found }
    add(
      .serviceCommitsBlocked, stalledCommits(service), remedy: remedyForStalledCommits(of: configured, on: leader),
      nodes: [leader.text])
    let leadersTime: Int64 = sources.now.unixNanoseconds + (sources.clocksAhead[leader]?.nanoseconds ?? 0)
    // The replicas' probes from before the leader's start are replaced within seconds.
    if let since = serviceViews[leader, name]?.sinceUnixNanoseconds,
      abs(leadersTime - since) > TimeSpan.seconds(5).nanoseconds,
      !serviceViews.replicasShutOut(in: name).isEmpty
    {
      add(
        as: .critical, .servicePortClosed, "service \(name): no replica can reach the port of the leader \(leader)",
        remedy: "check its firewall", nodes: [leader.text])
    }
    let closed: [String] = serviceViews.closedPorts(of: name).map { String($0) }
    if !closed.isEmpty {
      add(
        .servicePortClosed,
        "service \(name): no member can reach TCP port \(closed.shortList) of the leader \(leader)",
        remedy: "check its firewall", nodes: [leader.text])
    }
    let cutOff: [String] = serviceViews.membersCutOff(from: leader, of: name).map(\.text)
    if !cutOff.isEmpty, !found.contains(where: { $0.code == .servicePortClosed }) {
      add(
        .servicePortClosed,
        "service \(name): on \(cutOff.shortList), the pool with `role: leader` does not reach \(leader) at the VIP",
        remedy: "check the firewall and the route to the VIP, or let the applications list the members' own addresses",
        nodes: cutOff)
    }
    if service.paused {
      add(
        .servicePaused, "service \(name) is paused: no node takes over if the leader fails",
        remedy: "run afloat resume \(name)")
    }
    for words in copies(of: service, configured) { add(.serviceFewReplicas, "service \(name): \(words)") }
    add(
      .serviceFewReplicas, delayAfterFailover(of: service, configured),
      remedy: "add a replica without a delay, or remove `strict: yes`")
    for member in service.members {
      for words in agentProblems(of: member, service) + problems(of: member, service, configured) {
        add(.serviceMemberProblem, "service \(name): \(words)", nodes: [member.name])
      }
    }
    return found
  }

  /// The last leader lives behind a broken link. If it has stopped leading, its own status and the other members' say so.
  private func hiddenLeader(of service: APIService) -> String? {
    // A candidate holds the lease, so the last leader has lost it.
    guard service.leader == nil, service.state != "promoting", serviceViews.node(in: .standing, service.name) == nil
    else { return nil }
    let alive: [NodeName] = sources.view.elector?.members.filter { $0.state != .dead }.map(\.name) ?? []
    return serviceViews.hiddenLeader(of: service.name, from: sources.node, alive: alive)
  }

  /// `service db has no leader for 12 s (n1: has to hear 1 more of the copies on n2, n3; n2: not heard)`.
  private func vacancy(of service: APIService, _ configured: ServiceConfiguration)
    -> String
  {
    let span = serviceViews.leaderless[service.name].map { " for \(Elapsed.words(APISources.milliseconds($0)))" } ?? ""
    if let node: NodeName = serviceViews.nodes(in: service.name, where: { $0.isStoppingUnits == true }).first {
      return "service \(service.name) has no leader\(span): its units are stopping on \(node)"
    }
    if service.state == "promoting", let node = serviceViews.node(in: .promoting, service.name) {
      return "service \(service.name) has no leader\(span): \(node) is taking over\(aside(node.text, service))"
    }
    var causes = service.members.filter { $0.role != "witness" }.map { "\($0.name): \($0.reason)" }
    if !configured.isAutomatic { causes.insert("failover is manual: run afloat move \(service.name) NODE", at: 0) }
    if let node: NodeName = serviceViews.nodes(in: service.name, where: { $0.isResuming == true }).first {
      causes.insert("paused until \(node) leads", at: 0)
    } else if service.paused {
      causes.insert("paused until you run afloat resume \(service.name)", at: 0)
    }
    return "service \(service.name) has no leader\(span) (\(causes.joined(separator: "; ")))"
  }

  /// The node's own reason in brackets, if it gives one.
  private func aside(_ node: String?, _ service: APIService) -> String {
    let reason = node.flatMap { NodeName($0) }.flatMap { serviceViews[$0, service.name] }?.reason ?? ""
    return reason.isEmpty ? "" : " (\(reason))"
  }

  /// Without strict mode this lasts a few seconds, until the leader goes on with fewer replicas.
  private func stalledCommits(_ service: APIService) -> String? {
    guard let leader = service.leader.flatMap({ NodeName($0) }), let view = serviceViews[leader, service.name],
      let connected = view.connected, view.copies.count(where: { connected[$0.text] != nil }) < view.acknowledgements
    else { return nil }
    let missing = view.copies.filter { $0 != leader && connected[$0.text] == nil }.map(\.text).joined(separator: ", ")
    return "service \(service.name): commits are blocked, waiting for a synchronous replica (not connected: \(missing))"
  }

  private func remedyForStalledCommits(of service: ServiceConfiguration, on leader: NodeName) -> String? {
    guard service.keepsReplica(of: sources.configuration.cluster?.leaders.count ?? 0) else { return nil }
    let step: String =
      service.postgresql.strict == true
      ? "set `strict: no`" : "run afloat resume \(service.name) --from \(leader) --accept-loss"
    return "repair a replica; to commit on \(leader) alone, \(step)"
  }

  private func copies(of service: APIService, _ configured: ServiceConfiguration)
    -> [String]
  {
    let wanted = configured.synchronousCount(of: sources.configuration.cluster?.leaders.count ?? 0)
    guard configured.hasCopies, let have = service.acknowledgements, have < wanted else { return [] }
    let copies = have == 0 ? "no replica" : have == 1 ? "1 replica" : "\(have) replicas"
    return [
      "each write reaches \(copies) before it is acknowledged, but the configuration asks for \(wanted)"
        + aside(service.leader, service)
    ]
  }

  /// With `strict: yes` a successor needs a second replica, and a delayed one streams from it only once its delay has passed.
  private func delayAfterFailover(of service: APIService, _ configured: ServiceConfiguration) -> String? {
    let leaders: [String] = sources.configuration.leaders(of: configured).map(\.text)
    let replicas: [APIServiceMember] = service.members.filter { leaders.contains($0.name) && $0.name != service.leader }
    let delayed: [String] = replicas.filter { $0.database?.delaysReplay == true }.map(\.name)
    guard configured.postgresql.strict == true, !delayed.isEmpty,
      replicas.count - delayed.count < 2
    else { return nil }
    return
      "service \(service.name): after a failover, commits would wait for the delayed replay on \(delayed.shortList)"
  }

  /// Votes travel between the agents, on another port than the heartbeats.
  private func agentProblems(of member: APIServiceMember, _ service: APIService)
    -> [String]
  {
    guard let node = NodeName(member.name) else { return [] }
    guard let view = serviceViews[node, service.name] else {
      let isAlive = sources.view.elector?.members.contains { $0.name == node && $0.state != .dead } ?? false
      return member.role == "witness" && isAlive
        ? ["the agent on \(node) is not reporting, so it may be unable to vote in a failover"] : []
    }
    let unheard = (view.unheard ?? []).filter {
      serviceViews[$0, service.name] != nil && member.role != "witness"
    }
    return (view.problems ?? []).filter { member.fit != false || $0 != member.reason }.map { "\(node): \($0)" }
      + unheard.map { "\(node) gets no reports from the agent on \($0), and would not get its vote in a failover" }
  }

  /// Settings do not replicate, and a replica goes by its own once it leads.
  private func settingsLacking(on member: APIServiceMember, _ service: APIService) -> [String] {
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
      $0.map { "\(member.name) lacks the leader's \($0), which would be unavailable after a failover to that node" }
    }
  }

  /// Everything about one member that would matter at the next failure.
  private func problems(of member: APIServiceMember, _ service: APIService, _ configured: ServiceConfiguration)
    -> [String]
  {
    var found = (member.database?.problems ?? []).filter { !member.reason.contains($0) }.map { "\(member.name): \($0)" }
    if member.role == "witness" { return found }
    let mayLead = !configured.postgresql.neverPromoted.contains { $0.text == member.name }
    if member.role == "leader" {
      if member.fit == false { found.append("\(member.name) is the leader, but is not healthy (\(member.reason))") }
    } else if member.fit == false {
      found.append("\(member.name) is not eligible to lead (\(member.reason))")
    } else if member.role == "unknown" {
      // A dead member has its own line.
      if !isDead(member.name) { found.append("\(member.name): \(member.reason)") }
    } else if configured.hasCopies {
      let isReady = member.streaming == true && (member.counts == true || !mayLead)
      if !isReady || !member.signInErrors(in: service).isEmpty {
        found.append("\(member.name) is not ready as a replica (\(member.reason))")
      }
      if mayLead { found += settingsLacking(on: member, service) }
    }
    return found
  }

  /// Facts for operators that do not keep a failover from working.
  private func warnings(of service: APIService) -> [Condition] {
    var notes: [(text: String, nodes: [String])] = []
    for member in service.members {
      guard let database = member.database else { continue }
      let pending = database.pendingRestart.map { $0 == "program" ? "the updated PostgreSQL binary" : $0 }
      let restart =
        "a restart is needed to apply \(pending.joined(separator: ", ")) (run afloat service \(service.name) restart)"
      for note in database.notes + (database.pendingRestart.isEmpty ? [] : [restart]) + otherRules(database, service)
        + otherSettings(database, service) + missingExtensions(database, service)
      {
        if let index = notes.firstIndex(where: { $0.text == note }) {
          notes[index].nodes.append(member.name)
        } else {
          notes.append((note, [member.name]))
        }
      }
    }
    return notes.map {
      Condition(
        .serviceWarning, .service(service.name),
        "service \(service.name) on \($0.nodes.joined(separator: ", ")): \($0.text)", nodes: $0.nodes)
    }
  }

  /// The extensions may be unused, so it is only a warning.
  private func missingExtensions(_ database: DatabaseDetails, _ service: APIService) -> [String] {
    guard let leader: APIServiceMember = service.members.first(where: { $0.role == "leader" }),
      let own: [String] = database.extensions,
      case let missing = Set(leader.database?.extensions ?? []).subtracting(own), !missing.isEmpty
    else { return [] }
    return [
      "the extension \(missing.sorted().shortList) is not installed, so queries that use it would fail after a failover "
        + "(install the same packages as on \(leader.name))"
    ]
  }

  private func otherSettings(_ database: DatabaseDetails, _ service: APIService) -> [String] {
    guard let leader = service.members.first(where: { $0.role == "leader" }), let own = database.alteredSettings,
      let lacking = leader.database?.alteredSettings?.filter({ !own.contains($0) }), !lacking.isEmpty
    else { return [] }
    return [
      "ALTER SYSTEM has set \(lacking.shortList) on \(leader.name), but ALTER SYSTEM is not replicated "
        + "(use `postgresql.settings` to configure all nodes)"
    ]
  }

  /// pg_hba.conf does not replicate. The difference may be intended, so it is only a warning.
  private func otherRules(_ database: DatabaseDetails, _ service: APIService) -> [String] {
    guard let leader = service.members.first(where: { $0.role == "leader" }), let own = database.accessRulesDigest,
      own != leader.database?.accessRulesDigest ?? own
    else { return [] }
    return [
      "pg_hba.conf differs from that of \(leader.name), so a failover may lock clients out "
        + "(use `postgresql.hba_last` to set rules on all nodes)"
    ]
  }
}

extension APIServiceMember {
  /// A replica refuses a new password until it has replayed it, which a delay puts off. A promotion sets the password.
  private var awaitsPassword: Bool { role != "leader" && database?.access.hasPassword == false }

  /// The errors of fresh connections to the peers whose databases run. A peer that is down has its own reason.
  func signInErrors(in service: APIService) -> [String] {
    guard role != "leader" else { return [] }
    let own = service.members.filter { $0.fit == true && !$0.awaitsPassword }.compactMap { peer in
      database?.signInErrors[peer.name].map { "it cannot log in to the database on \(peer.name): \($0)" }
    }
    let ofLeader = service.members.filter { $0.role == "leader" && streaming == true && !awaitsPassword }.compactMap {
      leader in
      leader.database?.signInErrors[name].map { "\(leader.name) cannot log in to the database on \(name): \($0)" }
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
        return "the logical slot \(slot.name) may be lost: the database on \(target) is not ready"
      }
      if database.slots.contains(where: { $0.name == slot.name }) { return nil }
      if let needed = slot.restartPosition, needed >= database.oldestPosition ?? .max { return nil }
      return "the logical slot \(slot.name) will be lost: \(target) no longer has the WAL that the slot needs"
    }
  }
}
