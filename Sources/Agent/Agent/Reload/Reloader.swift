// Another configuration for the running agent: read, compared, refused with what to do where it cannot be had without a
// restart, prepared by the parts, handed to the children, kept. Whatever fails before the children have it changes nothing.

internal import API
internal import APIModel
internal import AgentKit
internal import Control
internal import Kernel
internal import Logging
internal import Primitives
internal import Settings

actor Reloader: AgentPart, PlanControl, ConfigurationControl {
  /// With many VIPs the elector reports once a second.
  private static let longestStatusDelay: TimeSpan = .milliseconds(1_500)

  nonisolated let options: AgentOptions
  nonisolated let board: ConfigurationBoard
  nonisolated let history: ConfigurationHistory
  nonisolated let addressLists = ParsedFiles<AddressFile> { AddressFile(path: $0, read: $1) }
  nonisolated let passwords = ParsedFiles<Result<PasswordFile, FileFault>> { PasswordFile.current(at: $0, read: $1) }
  private let directories: Directories
  private let supervisor: Supervisor
  private let cluster: Cluster?
  private let events: EventLog
  private let logger: Logger
  private let parts: [any AgentPart]
  private let overrides: any PoolOverrides
  private let registry: (any ServerRegistry)?
  /// The one in force.
  private var plan: SupervisorPlan
  private var fileInForce: FileContents?
  /// The pools as the file in force says them, without the zone's servers.
  private var written: [PoolConfiguration]
  private var isBusy = false
  /// The agent changes its own plan. That takes a moment, so a reload waits for it.
  private var isReplanning: Bool = false
  /// A change of the zone's servers that is on its way to the balancer.
  private var following: Task<Bool, Never>?
  private var followingFault: String?

  init(
    _ options: AgentOptions, _ directories: Directories, _ context: FeatureContext, supervisor: Supervisor,
    written: [PoolConfiguration], parts: [any AgentPart]
  ) {
    guard let overrides = parts.first(offering: (any PoolOverrides).self) else {
      preconditionFailure("every agent has overrides")
    }
    self.options = options
    self.directories = directories
    self.supervisor = supervisor
    self.written = written
    self.parts = parts
    self.overrides = overrides
    plan = context.plan
    board = context.board
    cluster = context.cluster
    (events, logger) = (context.events, context.logger)
    registry = parts.first(offering: (any ServerRegistry).self)
    history = ConfigurationHistory(directory: directories.state)
  }

  /// Returns a warning where the disk does not take it.
  @discardableResult
  func keep(_ file: FileContents, evenIfSame: Bool = false) -> String? {
    fileInForce = file
    keepFilePrivate()
    do {
      try EarlierDefaults(stateDirectory: directories.state).note(file.bytes, hasThem: !plan.earlierDefaults.isEmpty)
      try ExemptPrograms(stateDirectory: directories.state).note(plan.programEnvironment.exempt)
      try history.keep(
        file.bytes, mode: file.mode & 0o777, unixNanoseconds: Clock.unixNanoseconds, evenIfSame: evenIfSame)
      try SavedBlocklists(stateDirectory: directories.state).save(board.configuration)
      return nil
    } catch {
      let words = "cannot save the accepted configuration for later rollbacks: \(error)"
      events.record("warning", subject: plan.node.text, cause: words, level: .warning)
      return words
    }
  }

  private func keepFilePrivate() {
    for message in ConfigurationPrivacy(file: options.configurationFile).enforce() { logger.notice("\(message)") }
  }

  // MARK: Reload

  func reload(_ request: APIReloadRequest) async throws -> APIReloadAnswer {
    try await begin()
    defer { isBusy = false }
    if board.configuration.isOfBareServer, !Files.exists(options.configurationFile) {
      return APIReloadAnswer(
        applied: request.check != true, changes: [], warnings: [], configuration: APISources.hexadecimal(0))
    }
    let outcome: ReloadOutcome
    do {
      let terms = ReloadTerms(
        request.check == true ? .check : .keep, judge: RiskJudge(.reload, isForced: request.force == true),
        by: request.by)
      outcome = try await take(try contents(), terms)
      if case .needsRestart(let refusal) = outcome { throw refusal }
    } catch let refusal as Refusal {
      if request.check != true { noteRefusal(refusal) }
      throw refusal
    }
    return try outcome.answer()
  }

  func load(_ file: FileContents, _ terms: ReloadTerms) async throws -> ReloadOutcome {
    try await begin()
    defer { isBusy = false }
    return try await take(file, terms)
  }

  func acceptedFile() -> FileContents? { fileInForce }
  nonisolated func acceptedNumbers() -> [Int] { ((try? history.entries()) ?? []).map(\.number) }
  nonisolated func acceptedFile(number: Int) throws -> FileContents { try history.contents(of: history.entry(number)) }

  private func begin() async throws {
    let deadline: Instant = Clock.monotonic + PendingReload.patience
    while isReplanning, Clock.monotonic < deadline { try await Task.sleep(for: .milliseconds(10)) }
    guard !isBusy else { throw Refusal(.unavailable, "another reload is under way") }
    isBusy = true
    _ = await following?.value
  }

  private func contents() throws -> FileContents {
    do throws(FileFault) {
      return try ConfigurationFiles.read(options.configurationFile)
    } catch {
      throw Refusal(.conflict, "cannot read \(options.configurationFile): \(error.cause)")
    }
  }

  func noteRefusal(_ refusal: Refusal) {
    keepFilePrivate()
    // The lines quote the file, which a reader of the status and the events may not see.
    let words = refusal.body.error + (refusal.body.lines == nil ? "" : " (see afloat check)")
    let time = APITime(unixNanoseconds: Clock.unixNanoseconds)
    board.refuse("the configuration was refused at \(time) and the previous one stays in effect: \(words)")
    events.record("reload_refused", subject: plan.node.text, cause: words, level: .warning)
  }

  private func take(_ file: FileContents, _ terms: ReloadTerms) async throws -> ReloadOutcome {
    var (reload, restart) = try read(file, others: terms.files)
    try await ReloadKeys.awaitAcceptance(from: plan, to: reload.plan, supervisor, cluster)
    reload.isCheck = terms.mode == .check || restart != nil
    let risks = restart == nil ? try await compare(&reload) : []
    if let judge = terms.judge {
      let warnings = try judge.judge(await risks + self.risks(of: reload, judge))
      reload.warnings += warnings.filter { !reload.warnings.contains($0) }
    }
    let prepared = try await prepareParts(&reload)
    reload.warnings += try terms.judge?.judge(terms.examine?(reload) ?? []) ?? []
    if let restart = restart.take() { return .needsRestart(restart) }
    let (configuration, next) = (reload.configuration, reload.plan)
    var answer = APIReloadAnswer(
      applied: false, changes: reload.changes, warnings: reload.warnings,
      configuration: APISources.hexadecimal(configuration.digest))
    if terms.mode == .check {
      // A check binds only new addresses.
      try refusing { try next.balancer.map { try ListeningSockets.checkAreFree($0, before: supervisor.sockets) } }
      return .taken(answer)
    }
    let complaint = try await handOver(next, pools: configuration.pools, prepared)
    if configuration.api.group != reload.before.api.group {
      try? LocalAPI.grant(directories.socketPath, to: configuration.api.group)
    }
    written = reload.loaded.configuration.pools
    board.accept(configuration)
    for part in prepared { await part.commit() }
    await follow(next, configuration)
    if terms.mode == .keep, let warning = keep(file, evenIfSame: terms.needsOwnNumber) {
      answer.warnings.append(warning)
    }
    let who = terms.by.map { ", asked by \($0)" } ?? ""
    let what =
      answer.changes.isEmpty ? "nothing changes" : answer.changes.joined(separator: "; ")
    events.record("reloaded", subject: plan.node.text, cause: String((what + who).prefix(2_000)))
    if let complaint {
      events.record("warning", subject: plan.node.text, cause: complaint.description, level: .warning)
      return .late(complaint)
    }
    answer.applied = true
    return .taken(answer)
  }

  /// Throws `Refusal` with every error of the file. The result's refusal names everything that needs a restart.
  private func read(_ file: FileContents, others: [String: FileContents]) throws -> (reload: Reload, restart: Refusal?)
  {
    try refusing {
      let path = options.configurationFile
      var loaded = try ConfigurationFiles.load(path, text: file, others: others) { _ in plan.node }
      let node = try loaded.configuration.nodeName(option: options.node, hostname: Host.name, former: plan.node)
      loaded.configuration.localize(for: node)
      loaded.configuration.bondSilence = Bond.longestSilence(of: loaded.configuration.cluster?.interfaces ?? [])
      try loaded.configuration.refuseUnusable(file: path, program: Files.faultOfProgram, group: Files.faultOfGroup)
      var next = try SupervisorPlan(loaded, node: node, directories: directories)
      try checkInterfaces(next)
      let obstacles = ReloadObstacles.between(
        plan, &next, threadsChange: loaded.configuration.balancer.threads != board.configuration.balancer.threads)
      var configuration = next.noted(in: loaded.configuration)
      configuration.pools = filled(configuration.pools, next.elector)
      if configuration.hasListeners { next.balancer?.pools = configuration.pools }
      var reload = Reload(loaded, path: path, before: board.configuration, configuration: configuration, plan: next)
      reload.needsRestart = !obstacles.isEmpty
      let restart = "\(obstacles.joined(separator: "; ")): \(ReloadObstacles.restart(from: plan, to: next))"
      return (reload, obstacles.isEmpty ? nil : Refusal(.conflict, restart))
    }
  }

  private func risks(of reload: Reload, _ judge: RiskJudge) async -> [Risk] {
    var own: [Risk] = reload.configuration.voidAccessRules(since: reload.before).map { Risk(.accessRuleVoid, $0) }
    own += reload.configuration.refusedPrograms(
      since: reload.before, exempt: reload.plan.programEnvironment.exempt, ProgramOwnership.exposure
    ).map { Risk(.programExposed, $0) }
    own += await parts.risks(of: .load(reload))
    guard judge.command == .reload, !reload.needsRestart else { return own }
    if let reader = parts.first(offering: (any TLSFileReader).self) { own += await reload.risksOfRevocations(reader) }
    var change: ConfigurationChange = ConfigurationChange(from: reload.before, to: reload.configuration)
    change.keys = reload.plan.elector?.keys
    // A member that has reloaded first may already have the new addresses.
    if !judge.isForced, runningDigests == [reload.before.digest] {
      change.probedVIPs = reload.plan.elector?.vips ?? []
    }
    var found: [Risk] = await parts.risks(of: .configuration(change))
    if found.contains(where: { $0.kind == .addressInUse }), await isRunningElsewhere(reload) {
      found.removeAll { $0.kind == .addressInUse }
    }
    return own + found
  }

  private var runningDigests: Set<UInt64> {
    Set((supervisor.view.elector?.members ?? []).filter { $0.state != .dead }.compactMap(\.configurationDigest))
  }

  /// Another member responds for a new address at once, but its reload shows only after a heartbeat and the elector's next status.
  private func isRunningElsewhere(_ reload: Reload) async -> Bool {
    let deadline: Instant = Clock.monotonic + (reload.before.cluster?.heartbeat ?? .zero) + Self.longestStatusDelay
    repeat {
      if runningDigests.contains(reload.configuration.digest) { return true }
      try? await Task.sleep(for: .milliseconds(50))
    } while Clock.monotonic < deadline && !Task.isCancelled
    return false
  }

  /// Lists the changes. Returns the risks for pools and for the operators' overrides.
  private func compare(_ reload: inout Reload) async throws -> [Risk] {
    let (before, after, next) = (reload.before, reload.configuration, reload.plan)
    let (switches, orders) = await (overrides.switches(), overrides.serverOrders())
    let obstacles = SwitchNotes.obstacles(switches, before, after)
    guard obstacles.isEmpty else { throw Refusal(.conflict, obstacles.joined(separator: "; ")) }
    let drained: Set<NodeName> = cluster.map { Set(DrainView($0, registry: registry).all.keys) } ?? []
    let emptied = EmptiedPools(from: before, to: after, switches: switches, orders: orders, drained: drained)
    let renamed = RenamedServers(from: before, to: after, orders: orders)
    var asWritten = before
    asWritten.pools = written
    reload.changes = asWritten.changes(to: reload.loaded.configuration)
    if plan.elector?.keys != next.elector?.keys { reload.changes.append("cluster: keys changed") }
    if plan.siteKeys != next.siteKeys, !plan.siteKeys.isEmpty, !next.siteKeys.isEmpty {
      reload.changes.append("dns: keys changed")
    }
    reload.changes += SwitchNotes.changes(switches, orders, before, after)
    let inUse = Set(switches.applied(to: after.listeners, after.pools).flatMap(\.pools))
    reload.warnings = after.warnings(besides: inUse) + after.bindWarnings(NetlinkConnection.ownAddresses())
    reload.warnings += after.networkWarnings(NetlinkConnection.ownNetworks())
    reload.warnings += SwitchNotes.warnings(switches, after) + emptied.warnings
    return emptied.risks + renamed.risks + [SwitchNotes.riskOfRenames(switches, before, after)].compactMap(\.self)
  }

  private func prepareParts(_ reload: inout Reload) async throws -> [PreparedReload] {
    var prepared: [PreparedReload] = []
    do {
      for part in parts { if let one = try await part.prepare(&reload) { prepared.append(one) } }
    } catch { try refusing { throw error } }
    return prepared
  }

  /// Returns a refusal where a child has not confirmed the plan, which is in force all the same.
  private func handOver(_ next: SupervisorPlan, pools: [PoolConfiguration], _ prepared: [PreparedReload]) async throws
    -> Refusal?
  {
    let listening = try refusing { try next.balancer.map { try ListeningSockets(for: $0, before: supervisor.sockets) } }
    return try await announcing(pools) {
      for part in prepared { await part.stage() }
      do { return try await supervisor.reload(next, sockets: listening) } catch {
        for part in prepared { await part.cancel() }
        throw error
      }
    }
  }

  private func follow(_ next: SupervisorPlan, _ configuration: Configuration) async {
    plan = next
    if let clusterPlan = ClusterPlan(next, configuration) { cluster?.take(clusterPlan) }
    for part in parts { await part.follow(next) }
    await cluster?.steps.perform()
  }

  func replan(_ make: @Sendable () -> SupervisorPlan, done: @Sendable () -> Void) async throws {
    try await begin()
    isReplanning = true
    defer { (isBusy, isReplanning) = (false, false) }
    var next = make()
    let configuration = board.configuration
    next.balancer?.pools = configuration.pools
    let complaint = try await handOver(next, pools: configuration.pools, [])
    await follow(next, configuration)
    if let complaint { throw complaint }
    // Another program may take the VIPs next, perhaps before the gate's own thread has let their addresses go.
    if next.elector?.vips.isEmpty == true { supervisor.gate?.exempt(Set(configuration.vips.map(\.name))) }
    done()
  }

  /// An interface that VIPs name anew must be there: more often than not it is a typing error. One that they have named before
  /// may be away for a while.
  private func checkInterfaces(_ next: SupervisorPlan) throws {
    let before = Set(board.configuration.vips.map(\.interface))
    let vips = (next.elector?.vips ?? []).filter { !before.contains($0.interface) }
    guard !vips.isEmpty, let links = try? NetlinkConnection().links() else { return }
    let known = links.sorted { $0.index < $1.index }.map(\.name)
    guard let vip = vips.first(where: { !known.contains($0.interface) }) else { return }
    throw Refusal(
      .conflict,
      "interface \(vip.interface) of VIP \(vip.name) does not exist; this machine has \(known.joined(separator: ", "))")
  }

  /// Makes a refusal of the errors of a file, and of what the system refuses.
  @discardableResult
  private func refusing<Value>(_ work: () throws -> Value) throws -> Value {
    do { return try work() } catch let error as SettingsError {
      throw Refusal(
        .conflict, "\(options.configurationFile) has errors; the running configuration is kept", lines: error.lines)
    } catch let error as NodeNameFault {
      throw Refusal(.conflict, "\(options.configurationFile): \(error)")
    } catch let error as StartFailure {
      throw Refusal(.conflict, error.description)
    } catch let error as SystemError {
      throw Refusal(.conflict, error.explained)
    }
  }

  /// Validates before the file is touched; what the children refuse after that puts the file back.
  func rollBack(_ request: APIRollbackRequest) async throws -> APIReloadAnswer {
    try await begin()
    defer { isBusy = false }
    // A refusal by `afloat apply` leaves no trace here.
    let fixesFile = board.refusal != nil || board.configuration.cluster?.apply == true
    let rollback = try Rollback(
      to: request.number, of: options.configurationFile, history, fixesFile: fixesFile)
    if case .needsRestart(let restart) = try await take(rollback.text, ReloadTerms(.check)) {
      // The restart reads the file.
      throw Refusal(
        .conflict, "\(options.configurationFile) is rolled back, but not applied yet: \(restart)",
        lines: try rollback.write())
    }
    let warnings = try rollback.write() + self.warnings(ofRestoring: rollback.text.bytes)
    let outcome: ReloadOutcome
    do {
      outcome = try await take(
        rollback.text, ReloadTerms(.keep, judge: RiskJudge(.reload, isForced: true), by: request.by))
    } catch {
      try rollback.undo()
      throw error
    }
    var answer = try outcome.answer()
    answer.warnings += warnings
    if let members = board.configuration.cluster, members.apply, members.members.count > 1 {
      answer.warnings.append(
        "only this member's configuration file was rolled back (use --all to include all members and referenced files)")
    }
    return answer
  }

  // MARK: The servers of pools

  /// Has the pools follow the zone and the members' addresses. False if it has to be tried again.
  func refillPools() async -> Bool {
    guard !isBusy else { return false }
    let pools = filled(written, plan.elector)
    let isFinal = registry?.hasLeavers(in: pools) != true
    guard pools != board.configuration.pools else { return isFinal }
    let task = Task { await take(pools: pools) }
    following = task
    return await task.value && isFinal
  }

  private func filled(_ pools: [PoolConfiguration], _ elector: ElectorConfiguration?) -> [PoolConfiguration] {
    let owned = pools.owned(by: elector?.members ?? [], otherAddresses: cluster?.state.otherAddresses ?? [:])
    return registry?.fill(owned, elector, inUse: serversInUse) ?? owned
  }

  /// By pool with a label. A reload that changes the label lets go at once, as it does of a server that leaves the file.
  private var serversInUse: [LabelledPool: Set<String>] {
    let seen = supervisor.view.balancer?.pools ?? []
    let direct: DirectFigures? = parts.first(offering: (any FlowCounting).self)?.counts
    return board.configuration.pools.reduce(into: [:]) { all, pool in
      guard let label = pool.labelled?.label else { return }
      let (status, flows) = (seen.first { $0.name == pool.name }, direct?.flows[pool.name] ?? [:])
      // The status may be older than the server's drain order, so an empty server counts only once it takes no clients.
      let idle = status?.servers.filter { $0.connections == 0 && [.drain, .maint, .down].contains($0.state) }
      let names = Set(pool.servers.map(\.name))
      let used = names.subtracting((idle?.map(\.name) ?? Array(names)).filter { flows[$0] == nil })
      all[.init(pool: pool.name, label: label)] = used.union(direct?.awaitedServers[pool.name] ?? [])
    }
  }

  /// The orders for these pools reach the balancer before `change` hands it the pools.
  private func announcing<Value>(_ pools: [PoolConfiguration], _ change: () async throws -> Value) async throws -> Value
  {
    await cluster?.expect(pools: pools)
    do { return try await change() } catch {
      await cluster?.expect(pools: [])
      throw error
    }
  }

  private func take(pools: [PoolConfiguration]) async -> Bool {
    var next = plan
    next.balancer?.pools = pools
    do { try await announcing(pools) { try await supervisor.changeServers(next) } } catch {
      if !(error is CancellationError), exchange(&followingFault, with: "\(error)") != "\(error)" {
        events.record(
          "warning", subject: "zone", cause: "cannot update the pools' joined servers: \(error)", level: .warning)
      }
      return false
    }
    (plan, followingFault) = (next, nil)
    board.take(pools: pools)
    await cluster?.take(pools: pools)
    return true
  }
}
