// The members' balancers and reports. A member may act late on a drain, and its reports may be lost. Every machine serves in two
// pools: it passes the check of `app` while it works, and always fails that of `primary`, which selects a role.

internal import Control
internal import Drains
internal import Intents
internal import Primitives

extension DrainSimulation {
  /// One member's balancer, as far as it concerns one machine.
  struct Use {
    /// The start of the drain on which the member has acted.
    var followed: Int64?
    var connections: Int = 2
    var report: DrainProgress.Report?
  }

  static let program: Requirement = Requirement(.process("nginx"))

  func lacksProgram(_ index: Int) -> Bool { machines[index].neverRunsProgram || machines[index].damage == .program }

  func isEmpty(_ index: Int) -> Bool { progress(index)?.blockers.isEmpty ?? false }
  func hasClients(_ index: Int) -> Bool { progress(index)?.blockers.contains { $0.connections > 0 } ?? false }

  private func progress(_ index: Int) -> Observed? {
    machines[index].observed.flatMap { $0.since == drains[machines[index].name]?.sinceUnixNanoseconds ? $0 : nil }
  }

  mutating func stepProgress(_ index: Int) {
    let drain: DrainIntent? = drains[machines[index].name]
    guard drain != nil || machines[index].uses.contains(where: { $0.followed != nil || $0.report != nil }) else {
      return
    }
    for member in members where isUp(member) {
      if !(hasFaults && chance(8)) { act(member, on: index, drain) }
      let isMuted: Bool = now < machines[member].mutedUntil
      if !(hasFaults && (chance(5) || isMuted)) { machines[index].uses[member].report = report(of: member, on: index) }
    }
    guard let since: Int64 = drain?.sinceUnixNanoseconds else { return }
    let all: [DrainProgress.Member] = members.map { member in
      var report: DrainProgress.Report? = machines[index].uses[member].report
      if fault == .believesOldReports {
        // A report from before the drain lists no server.
        if report == nil { report = DrainProgress.Report(at: now, followsDrain: true, servers: []) }
        report?.at = now
        report?.sinceUnixNanoseconds = nil
      }
      return DrainProgress.Member(machines[member].name, isAlive: isUp(member), report: report)
    }
    let progress: DrainProgress = DrainProgress(
      of: machines[index].name, sinceUnixNanoseconds: since, members: all, now: now)
    machines[index].observed = Observed(since: since, progress: progress, blockers: progress.blockers)
    guard isEmpty(index), isUp(index) else { return }
    let hasOwn: Bool = machines[index].serial == nil && machines[index].ownClients > 0
    if hasOwn || members.contains(where: { isUp($0) && machines[index].uses[$0].connections > 0 }) {
      fail("\(machines[index].name) is called drained, but has clients")
    }
  }

  private mutating func act(_ member: Int, on index: Int, _ drain: DrainIntent?) {
    machines[index].uses[member].followed = drain?.sinceUnixNanoseconds
    let isCut: Bool = !isUp(index) || drain.map { $0.onDeadline == .force && isPastDeadline($0) } == true
    let (ending, lasting): (Int, Int) = (Int(random.below(2)) + 1, machines[index].hasClient ? 1 : 0)
    func next(_ count: Int) -> Int { drain == nil ? 2 : isCut ? 0 : max(count - ending, min(count, lasting)) }
    let (before, own): (Int, Int) = (machines[index].uses[member].connections, machines[index].ownClients)
    let (after, ownAfter): (Int, Int) = (next(before), drain == nil ? 5 : next(own))
    machines[index].uses[member].connections = after
    if member == index { machines[index].ownClients = ownAfter }
  }

  /// Nil stands for a report that names no drain of this machine.
  private func report(of member: Int, on index: Int) -> DrainProgress.Report? {
    let (machine, use): (Machine, Use) = (machines[index], machines[index].uses[member])
    guard let followed: Int64 = use.followed else { return nil }
    var app: ServerUse = ServerUse(
      pool: "app", server: machine.name.text, member: machine.name, state: .drain,
      connections: fault == .hidesConnections ? 0 : use.connections)
    app.passedAgo = isUp(index) && machine.damage != .application || fault == .ignoresChecks ? .zero : nil
    let primary: ServerUse = ServerUse(
      pool: "primary", server: machine.name.text, member: machine.name, state: .drain, connections: 0)
    var report: DrainProgress.Report = DrainProgress.Report(at: now, followsDrain: true, servers: [app, primary])
    (report.sinceUnixNanoseconds, report.clientCount) = (followed, fault == .hidesOwnClients ? 0 : machine.ownClients)
    return report
  }

  // MARK: Health

  func health(_ index: Int) -> DrainHealth {
    var health: DrainHealth = DrainHealth()
    let name: NodeName = machines[index].name
    health.heardAt = isUp(index) ? now : nil
    guard let observed: Observed = progress(index), let drain: DrainIntent = drains[name] else {
      health.ailment = "no member has reported on it"
      return health
    }
    let isExcused: Bool = Self.rolePool.excuses(name.text, in: Self.roles) && fault != .demandsRole
    health.demandChecks(
      by: observed.progress, excused: isExcused ? [ServerName(pool: "primary", server: name.text)] : [])
    if machines[index].serial == nil, drain.demands(Self.program), fault != .ignoresRequirements {
      health.demand(Self.program, of: "web", isFailing: lacksProgram(index))
    }
    return health
  }

  /// As `HealthyDrains` does it.
  mutating func awaitHealth(_ index: Int) {
    guard drains[machines[index].name]?.awaitsHealth == true, members.contains(where: isUp) else {
      return machines[index].healthWait = nil
    }
    var wait: HealthWait = machines[index].healthWait ?? HealthWait(since: now)
    let state: HealthWait.State = wait.observe(health(index), now: now)
    machines[index].healthWait = state == .healthy ? nil : wait
    guard state == .healthy else { return }
    note("\(machines[index].name) is healthy again", as: "healthy returns")
    if isWorseThanBefore(index) { fail("\(machines[index].name) is called healthy, but is broken") }
    record(nil, index)
  }

  func isWorseThanBefore(_ index: Int) -> Bool {
    machines[index].damage == .application || lacksProgram(index) && machines[index].hadProgram
  }

  private static var rolePool: PoolConfiguration {
    var pool: PoolConfiguration = PoolConfiguration(
      name: "primary", balance: .roundRobin, affinity: .none, servers: [], check: HealthCheckConfiguration(kind: .none))
    pool.expectUp = 1
    return pool
  }

  /// The primary runs on a further machine.
  private static var roles: PoolStatus {
    var server: ServerStatus = ServerStatus(
      name: "db", endpoint: Endpoint(address: address(9), port: 5_432), state: .up, weight: 1, connections: 0,
      requests: 0, failures: 0, lastCheck: "")
    server.passedAt = Instant(nanoseconds: 1)
    return PoolStatus(name: "primary", servers: [server])
  }
}
