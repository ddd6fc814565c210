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
  /// These degraded conditions mean that clients, or the members, have lost something.
  private static let ofClients: Set<Condition.Code> = [.poolOnFallback, .processDown, .vipNoStandby]
  private static let ofMembers: Set<Condition.Code> = [.memberDead, .memberRefused, .linkBroken]

  /// The member tries a committed version alone, so another member's failure says nothing about that version.
  var isCatchingUp = false
  /// Fails the trial.
  var problem: String?
  private let place: ApplyPlace
  private let changed: Set<String>
  private let known: Set<Key>
  private let lostNames: [String: String]
  private let hadPeers: Bool
  private let vips: Set<String>
  private let errors: ErrorRate
  private let staticRoutes: Set<String>
  private let staticErrors: ErrorRate
  private var clients: LostClients
  private var firstSeen: [Key: Instant] = [:]

  /// Takes a second on a node with clients. `changed` names the files that the trial replaces.
  init(
    _ place: ApplyPlace, from running: FileContents, trying next: Configuration?, changed: [String],
    _ agent: any RunningAgent
  ) async {
    // The loaded configuration holds the contents of password files and error pages, so it never equals a parsed one.
    let before = (try? Configuration.parse(running.bytes, file: place.directory.file)) ?? place.board.configuration
    let first = try? await place.controls.figures()
    if ErrorRate.Count(first).total > 0 { try? await Task.sleep(for: .seconds(1)) }
    let second = try? await place.controls.figures()
    let mayRefuse = !changed.isEmpty || next?.listeners != before.listeners
    errors = ErrorRate(from: ErrorRate.Count(first), to: ErrorRate.Count(second), countsRefusals: mayRefuse)
    let routes = Self.changedStaticRoutes(place, before, next, files: changed)
    staticRoutes = routes
    staticErrors = ErrorRate(
      from: .init(first, staticRoutes: routes), to: .init(second, staticRoutes: routes), countsRefusals: mayRefuse)
    let moved = next.map { Self.movedListeners(from: place.board.configuration, to: $0) }
    clients = LostClients(from: first, to: second, moved: moved ?? [], now: Clock.monotonic)
    let sources = await agent.sources()
    lostNames = sources.lostCertificateNames
    known = Set(agent.status(of: sources).conditions.map(Key.init))
    vips = Set(place.board.configuration.vips.map(\.name))
    (self.place, self.changed, hadPeers) = (place, Set(changed), !place.reachable.isEmpty)
  }

  /// Scanners may be a static route's only clients, and their 404s must not undo an unrelated change.
  private static func changedStaticRoutes(
    _ place: ApplyPlace, _ before: Configuration, _ next: Configuration?, files: [String]
  ) -> Set<String> {
    let (old, new) = (before.listeners.flatMap(\.routes), next?.listeners.flatMap(\.routes) ?? [])
    let changed = (next?.staticRoutes ?? []).filter { name, root in
      let prefix = place.directory.name(of: root).map { $0 + "/" }
      let (earlier, route) = (old.first { $0.name == name }, new.first { $0.name == name })
      // A route's statistics do not tell a 404 from the 401 that a new sign-in or password is meant to cause.
      if let auth = route?.auth {
        let passwords = auth.passwords.flatMap { place.directory.name(of: $0.path) }
        if auth != earlier?.auth || files.contains(where: { $0 == passwords }) { return false }
      }
      return earlier != route || files.contains { prefix.map($0.hasPrefix) ?? false }
    }
    return Set(before.staticRoutes.map(\.name)).intersection(changed.map(\.name))
  }

  private static func movedListeners(from before: Configuration, to after: Configuration) -> Set<String> {
    func addresses(_ one: Configuration) -> Set<IPAddress> { Set(one.vips.flatMap(\.addresses).map(\.address)) }
    let (lost, binds) = (addresses(before).subtracting(addresses(after)), Set(after.listeners.flatMap(\.bind)))
    func isLost(_ bind: Endpoint) -> Bool {
      !binds.contains(bind) || lost.contains(bind.address) || bind.address.isUnspecified && !lost.isEmpty
    }
    return Set(before.listeners.filter { $0.bind.contains(where: isLost) }.map(\.name))
  }

  static func isStarting(_ agent: any RunningAgent) async -> Bool {
    agent.status(of: await agent.sources()).conditions.contains { [.poolStarting, .processStarting].contains($0.code) }
  }

  /// A new VIP lacks standbys until all members know it. The check has judged a pool whose label no server has yet.
  private func excusedSubjects(_ sources: APISources, isStaged: Bool) -> Set<Condition.Subject> {
    let newVIPs = sources.configuration.vips.map(\.name).filter { isStaged && !vips.contains($0) }
    let waiting = sources.configuration.pools.filter { $0.labelled != nil && $0.servers.isEmpty }.map(\.name)
    return Set(newVIPs.map(Condition.Subject.vip) + waiting.map(Condition.Subject.pool))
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

  private func isChanged(_ path: String) -> Bool { place.directory.name(of: path).map(changed.contains) ?? false }

  mutating func judge(_ agent: any RunningAgent) async -> ApplyJob.Result {
    let sources = await agent.sources()
    let (all, now) = (agent.status(of: sources).conditions, Clock.monotonic)
    let excused = excusedSubjects(sources, isStaged: all.contains { $0.code == .configurationDiffers })
    let new = all.filter {
      !known.contains(Key($0)) && !excused.contains($0.subject) && !followsFromRepair($0, among: all)
    }
    var bad = new.filter {
      $0.severity == .critical || Self.ofClients.contains($0.code) || !isCatchingUp && Self.ofMembers.contains($0.code)
    }
    let others = sources.view.elector?.members.filter { $0.name != sources.node } ?? []
    if hadPeers, place.reachable.isEmpty || !others.isEmpty && others.allSatisfy({ $0.state == .dead }) {
      bad.append(Condition(.critical, .agentUnreachable, .cluster, "it is cut off from the other members"))
    }
    firstSeen = Dictionary(bad.map { (Key($0), firstSeen[Key($0)] ?? now) }, uniquingKeysWith: { $1 })
    var problems = bad.filter { now - firstSeen[Key($0), default: now] >= Self.gracePeriod }.map(\.message)
    // The balancer keeps the earlier content of a broken certificate, which a restart would lose.
    problems += sources.certificates.filter { isChanged($0.file) }
      .compactMap(\.fault)
    problems += sources.lostCertificateNames.filter {
      !isCatchingUp && isChanged($0.key) && lostNames[$0.key] != $0.value
    }.map {
      $0.value + " (if this is expected, skip the trial with --watch 0)"
    }
    let figures = try? await place.controls.figures()
    problems += [
      problem, errors.jump(to: ErrorRate.Count(figures)),
      staticErrors.jump(to: .init(figures, staticRoutes: staticRoutes)),
    ].compactMap(\.self)
    let arrivals = clients.judge(figures, now: now)
    if case .lost(let message) = arrivals { problems.append(message) }
    guard problems.isEmpty else { return .failed(problems.fittingFrame) }
    if case .quiet(let message) = arrivals { return .later(message) }
    return (bad.first ?? new.first { $0.code == .poolStarting }).map { .later($0.message) } ?? .done
  }
}
