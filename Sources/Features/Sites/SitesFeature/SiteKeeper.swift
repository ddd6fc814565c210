// The agent's handle on sites. `SiteLoop` works on a thread of its own, which starts with the first plan.

internal import APIModel
internal import AgentKit
internal import Control
internal import Kernel
internal import Logging
internal import Primitives
internal import Settings
internal import Synchronization

final class SiteKeeper: AgentPart, PortOpening {
  /// A plan with its open sockets.
  struct Setup: Sendable {
    var plan: SitePlan
    let sockets: SiteSockets
  }

  let controls: any ChildControls
  let events: EventLog
  let cluster: Cluster?
  private let board: ConfigurationBoard
  let wakeUp: WakeUp
  /// Signalled when the other sites should be asked ahead of time.
  let hurry: WakeUp
  let updater: ZoneUpdater
  let auditor: RecordAuditor
  let tenures: TenureStore
  let portWarnings = Mutex<[String]>([])
  let certificateGap: Mutex<Condition?> = Mutex(nil)
  let mover = NameMover()
  let challenges: ChallengeLink
  let stateDirectory: String
  let programEnvironment: ProgramEnvironment
  private let listing = Mutex<(any CertificateListing)?>(nil)
  private let setup = Mutex<Setup?>(nil)
  /// The setup of the start, until the agent runs.
  private let first: Mutex<Setup?>
  private let hasThread = Atomic(false)
  private let answers = Mutex<[Requirement.Kind: RequirementAnswer]>([:])
  private let failure = Mutex<String?>(nil)
  private let drained = Mutex<Set<String>>([])
  private let published = Mutex<APIDNS?>(nil)

  init(_ context: FeatureContext, first: Setup?) throws {
    tenures = TenureStore(directory: context.stateDirectory)
    (controls, events, board) = (context.controls, context.events, context.board)
    challenges = ChallengeLink(peers: context.cluster?.peers)
    cluster = context.cluster
    (stateDirectory, programEnvironment) = (context.stateDirectory, context.plan.programEnvironment)
    wakeUp = try WakeUp()
    hurry = try WakeUp()
    updater = ZoneUpdater(user: context.plan.user, events: context.events)
    auditor = RecordAuditor(user: context.plan.user)
    self.first = Mutex(first)
  }

  /// Nil without `dns`.
  var shown: APIDNS? {
    get { published.withLock { $0 } }
    set { published.withLock { $0 = newValue } }
  }

  /// The site's only member is drained, and another site can serve these names.
  var drainedNames: Set<String> {
    get { drained.withLock { $0 } }
    set { drained.withLock { $0 = newValue } }
  }

  var certificates: [APICertificate] { listing.withLock { $0 }?.certificates ?? [] }
  var current: Setup? { setup.withLock { $0 } }

  func start(_ agent: any RunningAgent) {
    if let damage = tenures.damage { events.record("warning", subject: "sites", cause: damage, level: .warning) }
    listing.withLock { $0 = agent.parts.first(offering: (any CertificateListing).self) }
    take(first.withLock { $0.take() })
  }

  var busyPorts: [BusyPort] {
    (current?.sockets.busy ?? []).map { BusyPort($0, setting: "the name server", needsUDP: true) }
  }

  func openFreePorts() {
    guard let before: Setup = current, !before.sockets.busy.isEmpty,
      let sockets: SiteSockets = try? SiteSockets(before.plan, before: before.sockets),
      sockets.busy != before.sockets.busy
    else { return }
    take(Setup(plan: before.plan, sockets: sockets))
  }

  func stop() { take(nil) }
  func hear(_ notice: ChildNotice) { if case .proofWanted = notice { hurry.signal() } }

  func prepare(_ reload: inout Reload) throws -> PreparedReload? {
    if let after = reload.configuration.dns, let obstacle = reload.before.dns?.obstacle(to: after) {
      throw Refusal(.conflict, obstacle)
    }
    try refuseJoinAcrossSites(reload.configuration.dns?.names ?? [])
    guard !reload.needsRestart else { return nil }
    let warnings = reload.configuration.updateKeyWarnings
    reload.configuration.warnings += warnings
    reload.warnings += warnings + (try auditor.review(from: reload.before, to: reload.configuration))
    let next = try SitePlan(reload.loaded, node: reload.plan.node).map {
      Setup(plan: $0, sockets: try SiteSockets($0, before: current?.sockets))
    }
    return PreparedReload(commit: { self.take(next) })
  }

  /// A spanning cluster has no NAT, and its names follow the leader even to an address that nothing responds on.
  func risks(of change: ProposedChange) -> [Risk] {
    guard case .load(let reload) = change, let dns = reload.configuration.dns, dns.isOneCluster else {
      return []
    }
    let (own, before) = (NetlinkConnection.ownAddresses(), reload.before.dns?.localAddresses ?? [])
    guard !own.isEmpty, let foreign = dns.localAddresses.first(where: { !(own + before).contains($0) }) else {
      return []
    }
    return [
      Risk(
        .addressMissing,
        "\(reload.plan.node) does not have the address \(foreign), so clients would not reach site \(dns.site)",
        remedy: "correct `sites`, add the address to the machine first")
    ]
  }

  /// Manual names that share a pool have one active site, and only a command may move them there.
  private func refuseJoinAcrossSites(_ names: [DNSConfiguration.Name]) throws(Refusal) {
    let states = Dictionary((shown?.names ?? []).map { ($0.fullName, $0) }) { first, _ in first }
    var groups: [String: (name: String, site: String)] = [:]
    for name in names where name.failover == .manual {
      guard let state = states[name.fullName],
        let site = state.manual?.site ?? state.candidates.first(where: \.active)?.site
      else { continue }
      let group = name.leader ?? name.fullName
      if let other = groups[group], other.site != site {
        throw Refusal(
          .conflict, "DNS names \(other.name) at \(other.site) and \(name.name) at \(site) would share a pool",
          advice: "first bring them to one site with `afloat dns move`")
      }
      groups[group] = (name.name, site)
    }
  }

  func addRoutes(to table: any RouteTable, _ agent: any RunningAgent) {
    table.get(Endpoints.dns) { _ in try self.running().shown }
    table.post(Endpoints.moveDNS) { request, _ in try await self.mover.move(request, self) }
  }

  func running() throws(Refusal) -> (plan: SitePlan, shown: APIDNS) {
    if let shown, let current { return (current.plan, shown) }
    if board.configuration.dns == nil, !board.configuration.siteKeyFiles.isEmpty {
      throw Refusal(.notFound, "the witness has no DNS names", advice: "run the command at one of the sites")
    }
    if board.configuration.hostedNames != nil {
      throw Refusal(.notFound, "the DNS names have no site", advice: "check them with `afloat dns setup --audit`")
    }
    guard board.configuration.dns != nil else {
      throw Refusal(.notFound, "the configuration has no `sites:` and `dns:` sections (see docs/guides/sites.md)")
    }
    throw Refusal(.unavailable, "the link to the other sites is not running (see afloat status)")
  }

  func contribute(to sources: inout APISources) {
    sources.shown.dns = shown
    sources.conditions += sources.shown.dns?.conditions ?? []
    if sources.shown.dns != nil, let gap = certificateGap.withLock({ $0 }) { sources.conditions.append(gap) }
    sources.warn(.sitesWarning, .dns, failure.withLock { $0 })
    sources.warn(.sitesWarning, .dns, updater.warning)
    sources.warn(.sitesWarning, .dns, auditor.warnings)
    if sources.shown.dns != nil { sources.warn(.sitesWarning, .dns, portWarnings.withLock { $0 }) }
    sources.warn(.stateNotStored, .dns, tenures.warning)
  }

  func addMetrics(to metrics: inout MetricsText, _ sources: APISources) { metrics.sites(sources.shown.dns) }

  private func take(_ next: Setup?) {
    let before = setup.withLock { exchange(&$0, with: next) }
    let served = next?.sockets.ofNameServer
    if before?.sockets.ofNameServer.raws != served?.raws { controls.setNameServer(served) }
    wakeUp.signal()
    guard next != nil, !hasThread.exchange(true, ordering: .relaxed) else { return }
    failure.withLock { $0 = nil }
    let fail: @Sendable (any Error) -> Void = { [self] error in
      let words = "the link to the other sites has stopped: \(error); run `afloat reload` to restart the link"
      events.record("warning", subject: "sites", cause: words, level: .warning)
      failure.withLock { $0 = words }
      shown = nil
      hasThread.store(false, ordering: .relaxed)
    }
    do {
      try Threads.start("sites") { [self] in
        do { try SiteLoop(keeper: self).run() } catch { fail(error) }
      }
    } catch { fail(error) }
  }

  /// The latest results of scripts, files, processes and interfaces.
  var outside: [Requirement.Kind: RequirementAnswer] { answers.withLock { $0 } }

  func note(_ kind: Requirement.Kind, _ answer: RequirementAnswer) { answers.withLock { $0[kind] = answer } }
  func keepAnswers(of kinds: Set<Requirement.Kind>) { answers.withLock { $0 = $0.filter { kinds.contains($0.key) } } }
}
