// Another configuration for the running agent: read, compared, refused with what to do where it cannot be had without a
// restart, opened, handed to the children, kept. Whatever fails before the children have it changes nothing.

internal import API
package import APIModel
internal import Control
internal import Kernel
internal import Logging
internal import Primitives
internal import Settings

package actor Reloader: ReloadRequests {
  let options: AgentOptions
  private let directories: Directories
  let board: ConfigurationBoard
  let supervisor: Supervisor
  let cluster: ClusterRequests?
  private let requests: any OperatorRequests
  private let events: EventLog
  private let history: ConfigurationHistory
  private let accessLog: AccessLogKeeper
  private let certificates: CertificateKeeper
  let acme: ACMEKeeper
  private let log: LogSink
  private let network: NetworkAPI
  private let sites: SiteKeeper
  /// The one in force.
  var plan: SupervisorPlan
  /// The file's plan. With `cluster.adopt`, `plan` is only the part of it that `shape` allows.
  private(set) var wholePlan: SupervisorPlan
  var shape: AdoptionShape?
  private(set) var fileInForce: FileContents?
  /// The pools as the file in force says them, without the zone's servers.
  private var written: [PoolConfiguration]
  var isBusy = false
  /// A change of the zone's servers that is on its way to the balancer.
  private var following: Task<Bool, Never>?
  private var followingFault: String?

  init(
    options: AgentOptions, directories: Directories, plan: SupervisorPlan, written: [PoolConfiguration],
    board: ConfigurationBoard,
    supervisor: Supervisor, cluster: ClusterRequests?, requests: any OperatorRequests, events: EventLog,
    accessLog: AccessLogKeeper, certificates: CertificateKeeper, acme: ACMEKeeper, log: LogSink, network: NetworkAPI,
    sites: SiteKeeper
  ) {
    self.requests = requests
    self.accessLog = accessLog
    self.certificates = certificates
    self.acme = acme
    self.log = log
    self.network = network
    self.sites = sites
    self.options = options
    self.directories = directories
    self.plan = plan
    wholePlan = plan
    self.written = written
    self.board = board
    self.supervisor = supervisor
    self.cluster = cluster
    self.events = events
    history = ConfigurationHistory(directory: directories.state)
  }

  /// Keeps what the agent has started with.
  func keepFirst(_ file: FileContents?, whole: SupervisorPlan, shape: AdoptionShape?) {
    (wholePlan, self.shape) = (whole, shape)
    if let file { keep(file) }
  }

  /// Returns a warning where the disk does not take it.
  @discardableResult
  private func keep(_ file: FileContents) -> String? {
    fileInForce = file
    do {
      try history.keep(file.bytes, mode: file.mode & 0o777, unixNanoseconds: Clock.unixNanoseconds)
      return nil
    } catch {
      let words = "the accepted configuration is not kept, and cannot be rolled back to: \(error)"
      events.record("warning", subject: plan.node.text, cause: words, level: .warning)
      return words
    }
  }

  // MARK: Reload

  package func reload(_ request: APIReloadRequest) async throws -> APIReloadAnswer {
    try await begin()
    defer { isBusy = false }
    if board.configuration.isOfBareServer, !Files.exists(options.configurationFile) {
      return APIReloadAnswer(
        applied: request.check != true, changes: [], warnings: [], configuration: APISources.hexadecimal(0))
    }
    do {
      return try await take(
        try contents(), check: request.check ?? false, guardsPools: request.force != true, by: request.by)
    } catch let late as LateReload {
      throw late.complaint
    } catch let refusal as Refusal {
      if request.check != true { noteRefusal(refusal) }
      throw refusal
    }
  }

  func begin() async throws {
    guard !isBusy else { throw Refusal(503, "another reload is under way") }
    isBusy = true
    _ = await following?.value
  }

  func contents() throws -> FileContents {
    do throws(FileFault) {
      return try ConfigurationFiles.read(options.configurationFile)
    } catch {
      throw Refusal(409, "cannot read \(options.configurationFile): \(error.cause)")
    }
  }

  func noteRefusal(_ refusal: Refusal) {
    let first = refusal.body.lines?.first ?? refusal.body.error
    let more = (refusal.body.lines?.count ?? 1) - 1
    let words = first + (more > 0 ? " (and \(more) more; see afloat check)" : "")
    let time = APITime(unixNanoseconds: Clock.unixNanoseconds)
    board.refuse("the configuration was refused at \(time) and the one before is in force: \(words)")
    events.record("reload_refused", subject: plan.node.text, cause: words, level: .warning)
  }

  /// - Parameter guardsPools: refuses a file that takes the last server from a pool in use.
  func take(_ file: FileContents, check: Bool, guardsPools: Bool = false, by: String?) async throws -> APIReloadAnswer {
    let (loaded, prepared, nextCertificates) = try await prepare(file)
    let otherAddresses = await cluster?.otherAddresses.byMember ?? [:]
    var next = prepared
    var configuration = AgentProgram.noting(next, in: loaded.configuration)
    var before = board.configuration
    before.pools = written
    let differences = try await before.changes(to: configuration) + network.check(loaded)
    before = board.configuration
    configuration.pools = ZonePools.fill(
      configuration.pools, from: cluster?.zone.register, next.elector, inUse: serversInUse,
      otherAddresses: otherAddresses)
    if !configuration.listeners.isEmpty { next.balancer?.pools = configuration.pools }
    let whole = next
    next = try shaped(whole, by: configuration)
    let switches = await requests.switches()
    let obstacles = SwitchNotes.obstacles(switches, before, configuration)
    guard obstacles.isEmpty else { throw Refusal(409, obstacles.joined(separator: "; ")) }
    let emptied = EmptiedPools(
      from: before, to: configuration, switches: switches, orders: await requests.serverOrders())
    let unreachable = supervisor.view.elector?.members.filter { $0.state == .dead }.map(\.name) ?? []
    let outage = emptied.refusal ?? RenamedServices.refusal(from: before, to: configuration, unreachable: unreachable)
    if guardsPools, let outage { throw outage }
    let changes =
      differences
      + (plan.elector?.keys == next.elector?.keys ? [] : ["cluster: other keys"])
      + (plan.siteKeys == next.siteKeys || plan.siteKeys.isEmpty || next.siteKeys.isEmpty ? [] : ["dns: other keys"])
      + SwitchNotes.changes(switches, await requests.serverOrders(), before, configuration)
    let inUse = Set(switches.applied(to: configuration.listeners, configuration.pools).flatMap(\.pools))
    var answer = APIReloadAnswer(
      applied: false, changes: changes,
      warnings: configuration.warnings(besides: inUse)
        + configuration.bindWarnings(NetlinkConnection.ownAddresses())
        + configuration.networkWarnings(NetlinkConnection.ownNetworks())
        + SwitchNotes.warnings(switches, configuration),
      configuration: APISources.hexadecimal(configuration.digest))
    answer.warnings += nextCertificates.warnings + emptied.warnings
    if let elector = next.elector, let words = cluster?.zone.lockOut(by: elector) { answer.warnings.append(words) }
    let nextSites = try naming { try sites.prepare(SitePlan(loaded, node: plan.node)) }
    if check {
      // A check refuses the files and ports that a reload could not open. It binds only new addresses.
      try tryLog(configuration)
      _ = try naming { try next.balancer.map { try ListeningSockets.checkAreFree($0, before: supervisor.sockets) } }
      return answer
    }
    let opened = try openLog(configuration)
    let listening = try sockets(next)
    let complaint = try await announcing(configuration.pools) {
      try await certificates.change(to: nextCertificates) { [supervisor, next] in
        try await supervisor.reload(next, sockets: listening)
      }
    }
    accessLog.adopt(configuration.log.access?.target, opened)
    log.style = LogStyle(configuration.log)
    if configuration.api.group != before.api.group {
      try? LocalAPI.grant(directories.socketPath, to: configuration.api.group)
    }
    (plan, wholePlan) = (next, whole)
    written = loaded.configuration.pools
    acme.take(next)
    sites.take(nextSites)
    board.accept(configuration)
    await network.take(loaded)
    if let clusterPlan = AgentProgram.clusterPlan(next, configuration) { await cluster?.take(clusterPlan) }
    if let warning = keep(file) { answer.warnings.append(warning) }
    let who = by.map { ", asked by \($0)" } ?? ""
    let what = changes.isEmpty ? "nothing changes" : changes.joined(separator: "; ")
    events.record("reloaded", subject: plan.node.text, cause: String((what + who).prefix(2_000)))
    if let complaint {
      events.record("warning", subject: plan.node.text, cause: complaint.description, level: .warning)
      throw LateReload(complaint: complaint)
    }
    answer.applied = true
    return answer
  }

  /// Reads and compares. Throws `Refusal` with every error, or with everything that needs a restart.
  private func prepare(_ file: FileContents, forRestart: Bool = false) async throws -> (
    LoadedConfiguration, SupervisorPlan, CertificatePlan
  ) {
    let path = options.configurationFile
    let accepted = await cluster?.keysAccepted() ?? [:]
    do {
      let loaded = try ConfigurationFiles.load(path, text: file)
      let node = try loaded.configuration.nodeName(option: options.node, hostname: Host.name)
      try loaded.configuration.refuseUnusable(
        file: path, program: Files.faultOfProgram, group: Files.faultOfGroup)
      var next = try AgentProgram.makePlan(loaded, node: node, directories: directories)
      try checkInterfaces(next)
      let obstacles = ReloadObstacles.between(
        plan, &next, threadsChange: loaded.configuration.balancer.threads != board.configuration.balancer.threads)
      if let before = plan.elector, let after = next.elector,
        let obstacle = ReloadKeys.obstacle(
          from: before, to: after, members: supervisor.view.elector?.members ?? [], accepted: accepted)
      {
        throw Refusal(409, obstacle)
      }
      if let after = loaded.configuration.dns, let obstacle = board.configuration.dns?.obstacle(to: after) {
        throw Refusal(409, obstacle)
      }
      guard obstacles.isEmpty || forRestart else {
        throw Refusal(
          409, "\(obstacles.joined(separator: "; ")): restart the agent for that, one node after another")
      }
      return (loaded, next, try await certificates.prepare(loaded, file: path))
    } catch let error as SettingsError {
      throw Refusal(409, "\(path) has errors, the configuration stays as it was", lines: error.lines)
    } catch let error as NodeNameFault {
      throw Refusal(409, "\(path): \(error)")
    } catch let error as StartFailure {
      throw Refusal(409, error.description)
    }
  }

  /// The access log's file, opened anew: what was renamed away is left behind by this.
  private func openLog(_ configuration: Configuration) throws -> OpenedLog? {
    do throws(SystemError) {
      return try AccessLogKeeper.open(configuration.log.access?.target)
    } catch {
      throw Refusal(409, "log.access: \(error)")
    }
  }

  /// As `openLog`, but no file is made.
  private func tryLog(_ configuration: Configuration) throws {
    guard case .file(let path) = configuration.log.access?.target, !Files.exists(path) else {
      _ = try openLog(configuration)
      return
    }
    let folder = path.lastIndex(of: "/").map { String(path[...$0]) } ?? "./"
    if let fault = Files.faultOfFolder(folder) {
      throw Refusal(409, "log.access: cannot open \(path): \(folder): \(fault)")
    }
  }

  /// An interface that VIPs name anew must be there: more often than not it is a typing error. One that they have named before
  /// may be away for a while.
  private func checkInterfaces(_ next: SupervisorPlan) throws {
    let before = Set((wholePlan.elector?.vips ?? []).map(\.interface))
    let vips = (next.elector?.vips ?? []).filter { !before.contains($0.interface) }
    guard !vips.isEmpty, let links = try? NetlinkConnection().links() else { return }
    let known = links.sorted { $0.index < $1.index }.map(\.name)
    guard let vip = vips.first(where: { !known.contains($0.interface) }) else { return }
    throw Refusal(
      409,
      "interface \(vip.interface) of VIP \(vip.name) does not exist; this machine has \(known.joined(separator: ", "))")
  }

  func sockets(_ next: SupervisorPlan) throws -> ListeningSockets? {
    try naming { try next.balancer.map { try ListeningSockets(for: $0, before: supervisor.sockets) } }
  }

  /// Makes a refusal of what the system refuses.
  private func naming<Value>(_ work: () throws -> Value) throws -> Value {
    do {
      return try work()
    } catch let error as SystemError {
      throw Refusal(409, "\(error)\(AgentProgram.remedy(for: error))")
    }
  }

  // MARK: The zone's servers

  /// False if it has to be tried again.
  func followZone() async -> Bool {
    let otherAddresses = await cluster?.otherAddresses.byMember ?? [:]
    guard !isBusy else { return false }
    guard let register = cluster?.zone.register else { return true }
    let pools = ZonePools.fill(
      written, from: register, plan.elector, inUse: serversInUse, otherAddresses: otherAddresses)
    let isFinal = !ZonePools.haveLeavers(pools, register)
    guard pools != board.configuration.pools else { return isFinal }
    let task = Task { await take(pools: pools) }
    following = task
    return await task.value && isFinal
  }

  /// By pool with a label. A reload that changes the label lets go at once, as it does of a server that leaves the file.
  private var serversInUse: [ZonePools.Place: Set<String>] {
    let seen = supervisor.view.balancer?.pools ?? []
    return board.configuration.pools.reduce(into: [:]) { all, pool in
      guard let label = pool.labelled?.label, let status = seen.first(where: { $0.name == pool.name }) else { return }
      // The status may be older than the server's drain order, so an empty server counts only once it takes no clients.
      let idle = status.servers.filter { $0.connections == 0 && [.drain, .maint, .down].contains($0.state) }
      all[.init(pool: pool.name, label: label)] = Set(pool.servers.map(\.name)).subtracting(idle.map(\.name))
    }
  }

  /// The orders for these pools reach the balancer before `change` hands it the pools.
  func announcing<Value>(_ pools: [PoolConfiguration], _ change: () async throws -> Value) async throws -> Value {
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
          "warning", subject: "zone", cause: "the pools do not follow the register: \(error)", level: .warning)
      }
      return false
    }
    (plan, followingFault) = (next, nil)
    board.take(pools: pools)
    await cluster?.take(pools: pools)
    return true
  }

  // MARK: What was accepted

  package func accepted() throws -> [APIAcceptedConfiguration] { try history.accepted() }
  package func text(of number: Int) throws -> APIConfigurationText { try history.text(of: number) }

  /// Validates before the file is touched; what the children refuse after that puts the file back.
  package func rollBack(_ request: APIRollbackRequest) async throws -> APIReloadAnswer {
    try await begin()
    defer { isBusy = false }
    let rollback = try Rollback(
      to: request.number, of: options.configurationFile, history, fixesFile: board.refusal != nil)
    do { _ = try await prepare(rollback.text) } catch let refusal as Refusal {
      _ = try await prepare(rollback.text, forRestart: true)
      // The restart reads the file.
      throw Refusal(
        409, "\(options.configurationFile) is rolled back, and not in force yet: \(refusal)",
        lines: try rollback.write())
    }
    let warnings = try rollback.write()
    do {
      var answer = try await take(rollback.text, check: false, by: request.by)
      answer.warnings += warnings
      return answer
    } catch let late as LateReload {
      throw late.complaint
    } catch {
      try rollback.undo()
      throw error
    }
  }
}

/// The new configuration is in force, but a child has not said in time that it goes by it.
struct LateReload: Error {
  let complaint: Refusal
}

/// What cannot change while the agent runs.
enum ReloadObstacles {
  /// In words, and `next` made such that the rest can be taken over.
  static func between(_ plan: SupervisorPlan, _ next: inout SupervisorPlan, threadsChange: Bool) -> [String] {
    var found: [String] = []
    func compare<Value: Equatable>(_ name: String, _ before: Value, _ after: Value) {
      if before != after { found.append("\(name) changes from \(before) to \(after)") }
    }
    compare("the node's name", plan.node, next.node)
    if let before = plan.elector, let after = next.elector {
      compare("cluster.name", before.clusterName, after.clusterName)
      compare("cluster.interface", before.interfaces, after.interfaces)
      compare("cluster.transport", before.transport, after.transport)
      compare("cluster.group", before.group, after.group)
      let own = { (elector: ElectorConfiguration) in elector.members.first { $0.name == elector.node }?.addresses }
      if let old = own(before), let new = own(after) { compare("this node's address", old, new) }
    } else if plan.elector != nil || next.elector != nil {
      found.append(plan.elector == nil ? "a lone balancer becomes a cluster" : "the cluster becomes a lone balancer")
    }
    guard let before = plan.balancer else { return found }
    // It goes on without listeners, so that what is connected can finish.
    var after = next.balancer ?? before
    if next.balancer == nil { (after.listeners, after.dns) = ([], nil) }
    if threadsChange { found.append("balancer.threads changes") }
    after.threads = before.threads
    let sockets = after.threads * after.listeners.reduce(0) { $0 + $1.bind.count }
    if sockets > AgentProgram.maximumSockets {
      found.append("\(sockets) listening sockets are more than \(AgentProgram.maximumSockets)")
    }
    next.balancer = after
    return found
  }
}
