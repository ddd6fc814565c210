// Judges a trial on one member, against the member's own state before it. Problems that were there before do not count.

internal import APIModel
internal import AgentKit
internal import Apply
internal import Control
internal import Kernel
internal import Primitives
internal import Settings

struct TrialWatch: Sendable {
  private struct Key: Hashable {
    let code: Condition.Code
    let subject: Condition.Subject

    init(_ condition: Condition) { (code, subject) = (condition.code, condition.subject) }
  }

  /// A new VIP has no holder for a moment, and a host may stall.
  private static let gracePeriod = TimeSpan.seconds(2)
  /// A deferred check without a result, such as a name that waits for its site, prolongs a short trial by this much at most.
  private static let settlingTime: TimeSpan = .seconds(10)
  /// With fewer responses, the usual share of errors in a pool is unknown.
  private static let smallestSample: UInt64 = 20
  /// These degraded conditions mean that clients, or the members, have lost something.
  private static let ofClients: Set<Condition.Code> = [
    .poolOutage, .poolOnFallback, .processDown, .vipNoStandby, .cloudFailing, .bgpFailing,
  ]
  private static let ofMembers: Set<Condition.Code> = [.memberDead, .memberRefused, .linkBroken]

  /// The member tries a committed version alone, so another member's failure says nothing about that version.
  var isCatchingUp = false
  /// The names of the PEM files that differ from the installed version, even if this member had them before the trial.
  var newCertificates: Set<String> = []
  /// Fails the trial.
  var problem: String?
  /// The names of the changed files for TLS that may have failed the trial.
  private(set) var suspects: [String] = []
  private let place: ApplyPlace
  private let changed: Set<String>
  private let known: Set<Key>
  private let lostNames: [String: String]
  private let changesOnlyFiles: Bool
  private let hadPeers: Bool
  private let deferred: DeferredChecks
  private let causes: FirstCauses
  /// The VIPs that need the tunnel from this version on.
  private let newlySteered: [VIPConfiguration]
  private let errors: ErrorRate
  private let staticRoutes: Set<String>
  private let staticErrors: ErrorRate
  /// Of each changed pool, and without a name of all pools together.
  private let poolErrors: [(pool: String?, rate: ErrorRate)]
  /// The author has served its new certificates since it got them, so the last second is no baseline for these.
  private let handshakeErrors: ErrorRate
  private let successes: LostSuccesses
  private var clients: LostClients
  private var servers: UnprovenServers
  private var firstSeen: [Key: Instant] = [:]
  /// The time since which all members run the version.
  private var completeSince: Instant?

  /// Takes a second on a node with clients. `changed` names the files that the trial replaces.
  /// `edited` names those that the version changes or removes, even if this member has that change already.
  init(
    _ place: ApplyPlace, from running: FileContents, trying next: Configuration?, changed: [String], edited: [String],
    isRollback stated: Bool?, _ agent: any RunningAgent
  ) async {
    // The loaded configuration holds the contents of password files and error pages, so it never equals a parsed one.
    let before = (try? place.parsed.configuration(running.bytes)) ?? place.board.configuration
    let first = try? await place.controls.figures()
    if ErrorRate.Count(first).total > 0 { try? await Task.sleep(for: .seconds(1)) }
    let second = try? await place.controls.figures()
    let mayRefuse = !changed.isEmpty || next?.listeners != before.listeners
    errors = ErrorRate(from: ErrorRate.Count(first), to: ErrorRate.Count(second), countsRefusals: mayRefuse)
    let routes = Self.changedStaticRoutes(place, before, next, files: changed + edited)
    staticRoutes = routes
    staticErrors = ErrorRate(
      from: .init(edited.allSatisfy(changed.contains) ? first : nil, staticRoutes: routes),
      to: .init(second, staticRoutes: routes), countsRefusals: true)
    // A member that has had no real clients may see nothing but scanners and probes.
    let hadClients = second?.listeners.contains { $0.handshakes?["full"] ?? 0 >= 10 } == true
    handshakeErrors = ErrorRate(
      from: .init(nil), to: .init(handshakesOf: second), countsRefusals: true, highestShare: hadClients ? 0.3 : 1)
    changesOnlyFiles = next?.pools == before.pools && next?.listeners == before.listeners
    let isPrevious = place.store.installed?.replaces.first == next?.digest
    let isRollback = stated ?? isPrevious
    let steered = before.vips.filter(\.servers.areSteered).map(\.name)
    newlySteered = (next?.vips ?? []).filter { stated != true && $0.servers.areSteered && !steered.contains($0.name) }
    // A changed address list changes the listeners that use it.
    let relisted = (next?.listeners ?? []).filter {
      $0.addressFiles.compactMap(place.directory.name).contains(where: (changed + edited).contains)
    }
    // A rollback is meant to bring the earlier responses back.
    let watched = isRollback ? [] : Self.watchedPools(before, next ?? before, hasNewLists: !relisted.isEmpty)
    // The pool behind a new sign-in is meant to respond with 401.
    let keepsAuth =
      before.listeners.flatMap(\.routes).compactMap(\.auth) == next?.listeners.flatMap(\.routes).compactMap(\.auth)
    poolErrors = watched.filter { keepsAuth && ErrorRate.Count(second, pool: $0).total >= Self.smallestSample }.map {
      pool in
      (pool, ErrorRate(from: .init(first, pool: pool), to: .init(second, pool: pool), countsRefusals: true))
    }
    successes = LostSuccesses(
      from: first, to: second, pools: Set(watched.compactMap(\.self)),
      listeners: Set(watched.isEmpty ? [] : next?.listeners.filter { $0.mode == .http }.map(\.name) ?? []),
      signIns: isRollback ? [] : Self.changedSignIns(before, next ?? before),
      tunnels: Set(watched.isEmpty ? [] : next?.listeners.filter { $0.mode != .http }.map(\.name) ?? []),
      guarded: isRollback || !keepsAuth ? [] : Self.changedAccessRules(before, next ?? before, relisted: relisted))
    // The previous file is meant to close the ports that the last version has opened.
    let moved = (isRollback || isPrevious ? nil : next).map {
      Self.movedListeners(from: place.board.configuration, to: $0)
    }
    clients = LostClients(from: first, to: second, moved: moved ?? [], now: Clock.monotonic)
    let sources = await agent.sources()
    servers = UnprovenServers(from: before.pools, to: next?.pools ?? [], sources.view.balancer, allowsDown: isRollback)
    lostNames = agent.lostCertificateNames
    known = Set(agent.status(of: sources).conditions.map(Key.init))
    deferred = DeferredChecks(from: before, to: next ?? before)
    causes = FirstCauses(before: sources.view)
    (self.place, self.changed, hadPeers) = (place, Set(changed), !place.reachable.isEmpty)
  }

  /// Scanners may be a static route's only clients, and their 404s must not undo an unrelated change.
  private static func changedStaticRoutes(
    _ place: ApplyPlace, _ before: Configuration, _ next: Configuration?, files: [String]
  ) -> Set<String> {
    let old = Dictionary(grouping: before.listeners.flatMap(\.routes), by: \.name)
    let new = Dictionary(grouping: next?.listeners.flatMap(\.routes) ?? [], by: \.name)
    let changed = (next?.staticRoutes ?? []).filter { name, root in
      let prefix = place.directory.name(of: root).map { $0 + "/" }
      let (earlier, route) = (old[name]?.first, new[name]?.first)
      // A route's statistics do not tell a 404 from the 401 that a new sign-in or password is meant to cause.
      if let auth = route?.auth {
        let passwords = auth.passwords.flatMap { place.directory.name(of: $0.path) }
        if auth != earlier?.auth || files.contains(where: { $0 == passwords }) { return false }
      }
      return earlier != route || files.contains { prefix.map($0.hasPrefix) ?? false }
    }
    return Set(before.staticRoutes.map(\.name)).intersection(changed.map(\.name))
  }

  private static func watchedPools(_ before: Configuration, _ next: Configuration, hasNewLists: Bool) -> [String?] {
    let changed: [String?] = before.pools.filter { !next.pools.contains($0) }.map { $0.name }
    return changed.isEmpty && before.listeners == next.listeners && !hasNewLists ? [] : changed + [nil]
  }

  /// The listeners whose forward authentication differs, but covers no more routes than before.
  private static func changedSignIns(_ before: Configuration, _ next: Configuration) -> Set<String> {
    let changed = next.listeners.filter { listener in
      let old = before.listeners.first { $0.name == listener.name }?.routes.compactMap(\.auth) ?? []
      let new = listener.routes.compactMap(\.auth)
      return new.count <= old.count && new.contains { $0.pool != nil && !old.contains($0) }
    }
    return Set(changed.map(\.name))
  }

  /// The changed listeners with a route that responds with an error. The balancer does not count those responses as refusals.
  private static func changedAccessRules(
    _ before: Configuration, _ next: Configuration, relisted: [ListenerConfiguration]
  ) -> Set<String> {
    let changed = next.listeners.filter { listener in
      (!before.listeners.contains(listener) || relisted.contains(listener))
        && listener.routes.contains { if case .respond(let status, _, _) = $0.action { status >= 400 } else { false } }
    }
    return Set(changed.map(\.name))
  }

  private static func movedListeners(from before: Configuration, to after: Configuration) -> Set<String> {
    func addresses(_ one: Configuration) -> Set<IPAddress> { Set(one.vips.flatMap(\.addresses).map(\.address)) }
    let (lost, binds) = (addresses(before).subtracting(addresses(after)), Set(after.listeners.flatMap(\.bind)))
    let direct = after.directTCPEndpoints
    func isLost(_ bind: Endpoint) -> Bool {
      // The balancer does not see the clients that a direct listener takes over.
      if direct.contains(where: { $0.port == bind.port && bind.address.receives(at: $0.address) }) { return false }
      return !binds.contains(bind) || lost.contains(bind.address) || bind.address.isUnspecified && !lost.isEmpty
    }
    return Set(before.listeners.filter { $0.bind.contains(where: isLost) }.map(\.name))
  }

  static func isStarting(_ agent: any RunningAgent) async -> Bool {
    agent.status(of: await agent.sources()).conditions.contains { [.poolStarting, .processStarting].contains($0.code) }
  }

  /// The check has judged a pool whose label no server has yet.
  private func excusedSubjects(_ sources: APISources) -> Set<Condition.Subject> {
    Set(sources.configuration.pools.filter { $0.labelled != nil && $0.servers.isEmpty }.map { .pool($0.name) })
  }

  /// Heartbeats also show members that take no part in the run. A dead one would defer the checks beyond the trial's end.
  private static func hasPeerWithOtherFile(_ sources: APISources) -> Bool {
    let digest: UInt64 = sources.configuration.digest
    return (sources.view.elector?.members ?? []).contains {
      $0.name != sources.node && $0.state != .dead && $0.configurationDigest ?? digest != digest
    }
  }

  /// Once this member has loaded the fix of a dead pool, it sees the old outage on the others: they reach no server, and may
  /// be ineligible for that reason.
  private func followsFromRepair(_ condition: Condition, among all: [Condition]) -> Bool {
    let dead = known.filter { $0.code == .poolOutage || $0.code == .poolOnFallback }
    switch condition.code {
    case .poolUnreachable, .poolOnFallback: return dead.contains { $0.subject == condition.subject }
    case .vipNoStandby: return !dead.isSubset(of: all.map(Key.init))
    default: return false
    }
  }

  /// A closed port shows only after some probes, so even a short trial waits for their responses.
  private func tunnelDoubt(_ elector: ElectorStatus?) -> String? {
    for vip in elector?.vips ?? [] where newlySteered.contains(where: { $0.name == vip.name && $0.servers == .all }) {
      guard let ready = elector?.steering?.vips[vip.name]?.ready, let node = Set(vip.eligible).subtracting(ready).min()
      else { continue }
      return "\(node) does not respond on UDP port \(SteeringTunnel.port)"
    }
    return nil
  }

  private func isChanged(_ path: String) -> Bool { place.directory.name(of: path).map(changed.contains) ?? false }

  mutating func judge(_ agent: any RunningAgent, isSpreading: Bool) async -> ApplyJob.Result {
    let sources = await agent.sources()
    let (all, now) = (agent.status(of: sources).conditions, Clock.monotonic)
    let isStaged: Bool = isSpreading || Self.hasPeerWithOtherFile(sources)
    completeSince = isStaged ? nil : completeSince ?? now
    let excused = excusedSubjects(sources)
    let new = all.filter {
      !known.contains(Key($0)) && !excused.contains($0.subject) && !followsFromRepair($0, among: all)
        && !(isStaged && deferred.covers($0))
    }
    var bad = new.filter {
      $0.severity == .critical || Self.ofClients.contains($0.code) || !isCatchingUp && Self.ofMembers.contains($0.code)
    }
    // This member loses clients. With a VIP as its subject, the same code only means that the others serve them.
    bad += new.filter { $0.code == .steeringNoShare && $0.subject == .node(sources.node.text) }
    let provesTunnel = !newlySteered.isEmpty && !isStaged && !isCatchingUp
    if provesTunnel { bad += all.filter { $0.code == .steeringFailing } }
    let others = sources.view.elector?.members.filter { $0.name != sources.node } ?? []
    if hadPeers, place.reachable.isEmpty || !others.isEmpty && others.allSatisfy({ $0.state == .dead }) {
      bad.append(Condition(as: .critical, .agentUnreachable, .cluster, "it is cut off from the other members"))
    }
    let figures = try? await place.controls.figures()
    // Slow responses get the grace period too.
    if !isCatchingUp, let message = successes.problem(figures) {
      bad.append(Condition(.poolOutage, .cluster, message))
    }
    firstSeen = Dictionary(bad.map { (Key($0), firstSeen[Key($0)] ?? now) }, uniquingKeysWith: { $1 })
    var problems = bad.filter { now - firstSeen[Key($0), default: now] >= Self.gracePeriod }.map {
      $0.code == .steeringFailing ? $0.text : $0.message
    }
    problems += certificateProblems(agent)
    problems += [
      problem, errors.jump(to: ErrorRate.Count(figures)),
      staticErrors.jump(to: .init(figures, staticRoutes: staticRoutes)),
    ].compactMap(\.self)
    for (pool, rate) in poolErrors where problems.isEmpty && !isCatchingUp {
      let subject = "with status 4xx or 5xx, " + (pool.map { "pool \($0)" } ?? "the application")
      if let jump = rate.jump(to: .init(figures, pool: pool), subject: subject) { problems.append(jump) }
    }
    let handshakes = ErrorRate.Count(handshakesOf: figures)
    let served = agent.certificates.filter { $0.use == .listener }.compactMap { place.directory.name(of: $0.file) }
    var untrusted: [String] = []
    if !isCatchingUp, handshakeErrors.jump(to: handshakes) != nil,
      !problems.isEmpty || handshakeErrors.refusesMost(handshakes)
    {
      untrusted = newCertificates.intersection(served).sorted()
    }
    if !untrusted.isEmpty {
      problems.append(
        "TLS handshakes fail, so clients may not trust \(untrusted.shortList) (if this is expected, skip the trial with --watch 0)"
      )
    }
    let arrivals = clients.judge(figures, blocked: sources.view.balancer?.blocked ?? [:], now: now)
    if case .lost(let message) = arrivals { problems.append(message) }
    let checks: ApplyJob.Result = isCatchingUp ? .done : servers.judge(sources.view.balancer, now: now)
    if case .failed(let messages) = checks { problems += messages }
    guard problems.isEmpty else {
      // A wrong authority is a valid file, and shows only in failed handshakes.
      let authorities = agent.certificates.filter {
        changesOnlyFiles && [.clientAuthorities, .serverAuthorities].contains($0.use)
      }
      suspects = (agent.wrongCertificates + authorities.map(\.file)).filter(isChanged).compactMap(
        place.directory.name)
      suspects += untrusted
      if let advice: String = deferred.advice(after: bad) { problems.append(advice) }
      return .failed((causes.lines(sources.view, node: sources.node) + problems).fittingFrame)
    }
    if case .quiet(let message) = arrivals { return .later(message) }
    if provesTunnel, let doubt = tunnelDoubt(sources.view.elector) { return .later(doubt) }
    if let doubt: String = doubt(about: figures, sources) { return .later(doubt) }
    if bad.isEmpty, !isStaged,
      let open = sources.shown.reach.values.first(where: { $0.kind == "bgp" && $0.targets == nil })
    {
      return .later(open.summary)
    }
    // A wrong probe port becomes an outage only after a while.
    let moving = new.first { $0.code == .cloudMoving && !isStaged }
    let isSettling: Bool = now - (completeSince ?? now) < Self.settlingTime
    let undecided: Condition? = new.first { isSettling && $0.code.row.needsAllMembers }
    return (bad.first ?? moving ?? undecided ?? new.first { $0.code == .poolStarting }).map { .later($0.message) }
      ?? checks
  }

  /// The balancer keeps the earlier content of a broken certificate, which a restart would lose.
  private func certificateProblems(_ agent: any RunningAgent) -> [String] {
    let lost: [String] = agent.lostCertificateNames.filter {
      !isCatchingUp && isChanged($0.key) && lostNames[$0.key] != $0.value
    }.map { $0.value + " (if this is expected, skip the trial with --watch 0)" }
    return agent.certificates.filter { isChanged($0.file) }.compactMap(\.fault) + lost
  }

  /// Errors that are still too few for a verdict. Those of a standby do not count, because scanners may be its only clients.
  private func doubt(about figures: BalancerFigures?, _ sources: APISources) -> String? {
    let hasShare = sources.shown.shares.values.joined().contains { $0.node == sources.node.text && $0.ready }
    guard !isCatchingUp, hasShare || sources.view.elector?.vips.contains(where: { $0.role == .holder }) == true else {
      return nil
    }
    let ofPools = poolErrors.compactMap { $0.rate.doubt(about: .init(figures, pool: $0.pool)) }
    return errors.doubt(about: .init(figures)) ?? ofPools.first
  }
}

extension RunningAgent {
  /// The paths of the files that are refused, or that have lost a name.
  var wrongCertificates: [String] {
    certificates.filter { $0.fault != nil }.map(\.file) + Array(lostCertificateNames.keys)
  }
}
