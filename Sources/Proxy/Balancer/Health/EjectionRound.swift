// The results of one round of `EjectionWatch`: changes for the workers, events, and the findings for the status.

internal import Control
internal import Health
internal import Primitives

struct EjectionRound {
  /// A status leaves further findings out.
  private static let mostFindings: Int = 64

  let now: Instant
  private(set) var changes: [ServerChange] = []
  private(set) var reports: [BalancerReport] = []
  /// See `BalancerStatus.failingServers`.
  private(set) var failingServers: [String: String] = [:]
  /// By pool.
  private(set) var warnings: [String: String] = [:]
  /// Pools that have lost a server in this round. Their errors so far say nothing about the rest.
  private(set) var relieved: Set<String> = []
  /// The end of the first server's ejection.
  private(set) var nextReturn: Instant = .distantFuture
  private var allFindings: [ErrorFinding] = []

  init(now: Instant) { self.now = now }

  /// The finding about a side says more than the one about its pool.
  var findings: [ErrorFinding] {
    let sides: Set<String> = Set(allFindings.filter { $0.subject == .side }.map(\.pool))
    return Array(allFindings.filter { $0.subject != .pool || !sides.contains($0.pool) }.prefix(Self.mostFindings))
  }

  mutating func add(_ subject: ErrorFinding.Subject, of pool: String, _ message: String) {
    allFindings.append(ErrorFinding(pool: pool, subject: subject, message: message))
  }

  mutating func carryOut(
    _ group: EjectionGroup, _ member: EjectionGroup.Member, on slot: Int, _ plane: DataPlane,
    _ registry: inout ServerRegistry
  ) {
    let (ruling, breadth): (EjectionGroup.Finding?, EjectionGroup.Breadth?) = (
      group.findings[member.identity], group.failing(member)
    )
    let before: ServerTraffic.Finding? = registry.servers[slot]?.traffic.finding
    if ruling == nil && before == nil && breadth == nil { return }
    guard let controlPath = registry.servers[slot]?.pool.controlPath else { return }
    registry.servers[slot]?.traffic.adopt(ruling, controlPath: controlPath)
    guard let server = registry.servers[slot] else { return }
    let (old, new): (ServerTraffic.Finding?, ServerTraffic.Finding?) = (
      before?.ruling.state == .ejected ? before : nil, server.traffic.ejection
    )
    // An overdue ejection ends with its proof, which hurries a round by itself.
    if let until = new?.ruling.until { nextReturn = min(nextReturn, until > now ? until : now + .seconds(1)) }
    if let changed = new ?? old, (old == nil) != (new == nil) {
      let cause: String = new?.cause ?? ending(of: changed.ruling)
      changes.append(ServerChange(index: slot, cause: cause, isTold: changed.isDown && member.role != .absent))
      if new != nil { relieved.insert(server.pool.name) }
      if !changed.isDown { tell(old?.ruling, new?.ruling, of: server.path, countedAt: server.poolPlace, plane) }
    }
    show(server, failingFor: breadth, in: group)
  }

  /// The start and the end of an outlier's ejection are events. `place` is the pool's.
  mutating func tell(
    _ before: EjectionGroup.Finding?, _ after: EjectionGroup.Finding?, of subject: String, scope: String = "",
    countedAt place: Int, _ plane: DataPlane
  ) {
    if let after, after.state == .ejected {
      if after == before { return }
      plane.counters[0].pools[plane.layout.pools[place]].outlierEjections.increase()
      let words: String = after.cause.words(plane.configuration.pools[place].controlPath)
      let cause: String = "\(scope)it \(words); ejected for \(after.secondsLeft(now)) s"
      reports.append(.outlier(subject: subject, isEjected: true, cause: cause))
    } else if let before, before.state == .ejected {
      reports.append(.outlier(subject: subject, isEjected: false, cause: scope + ending(of: before)))
    }
  }

  private func ending(of ejection: EjectionGroup.Finding) -> String {
    now >= ejection.until
      ? "its ejection has ended" : "its ejection has ended early, because it or its peers have changed"
  }

  private mutating func show(
    _ server: RegisteredServer, failingFor breadth: EjectionGroup.Breadth?, in group: EjectionGroup
  ) {
    let (pool, traffic): (PoolConfiguration, ServerTraffic) = (server.pool, server.traffic)
    let isSpared: Bool = traffic.finding?.ruling.state == .spared && traffic.finding?.isDown == true
    if isSpared || breadth == .several && traffic.isUnanswering && traffic.settings != nil {
      // The way to another site has no row among the servers.
      if pool.isDetour {
        warnings[pool.name] =
          "forwarding to site \(server.configuration.name) fails (pool \(pool.name)): \(traffic.lastFailure.words)"
      } else {
        failingServers[server.path] = traffic.lastFailure.words
      }
    } else if let finding = traffic.finding, !finding.isDown {
      add(
        .server(server.configuration.name), of: pool.name,
        "server \(server.path) \(finding.ruling.words(pool.controlPath))")
    } else if breadth == .few, warnings[pool.name] == nil, group.hasFewClients {
      warnings[pool.name] =
        "server \(server.path) fails every request, but too few addresses use it to rule out bad requests "
        + "(name a page that fails with it in passive.path; behind a proxy, set forwarded.trust; "
        + "to eject it anyway, set passive.require_proof to no)"
    }
  }
}

extension RegisteredServer {
  fileprivate var path: String { "\(pool.name)/\(configuration.name)" }
}
