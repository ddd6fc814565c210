// The agent from start to end: read and validate, take the run folder, open what needs power, start everything, stop it in
// order.

internal import API
internal import APIModel
internal import Certificates
internal import Control
internal import Cryptography
internal import DNSClient
internal import Kernel
internal import Logging
internal import Primitives
internal import ServiceLifecycle
internal import Settings
internal import UnixSignals

/// The options of `afloat agent`.
package struct AgentOptions: Sendable {
  package var configurationFile: String
  package var node: String?
  package var stateDirectory: String
  package var runDirectory: String
  /// Only say whether the configuration is good.
  package var checkOnly: Bool
  /// Only remove what an agent that was killed has left.
  package var removeLeftovers: Bool
  /// A file with errors gives way to the last accepted one.
  package var fallsBack: Bool

  package init(
    configurationFile: String, node: String? = nil, stateDirectory: String = "/var/lib/afloat",
    runDirectory: String = "/run/afloat", checkOnly: Bool = false, removeLeftovers: Bool = false,
    fallsBack: Bool = false
  ) {
    self.fallsBack = fallsBack
    self.configurationFile = configurationFile
    self.node = node
    self.stateDirectory = stateDirectory
    self.runDirectory = runDirectory
    self.checkOnly = checkOnly
    self.removeLeftovers = removeLeftovers
  }
}

package enum AgentProgram {
  /// Of listening sockets; each thread has one for each address. systemd keeps as many over a restart.
  static let maximumSockets = 4_096

  /// Runs until SIGTERM or SIGINT. Returns the exit status: 0 after a graceful stop, 2 for a bad configuration, else 1.
  package static func run(_ options: AgentOptions) async -> Int32 {
    let sink = LogSink()
    defer { sink.flush(milliseconds: 500) }
    do {
      if options.removeLeftovers {
        for line in try Leftovers.remove(runDirectory: options.runDirectory) { sink.write(line) }
        return 0
      }
      var options = options
      let hasJoined = Files.exists(ServerCredentials.path(in: options.stateDirectory))
      let isBare = hasJoined && !Files.exists(options.configurationFile)
      if isBare { options.node = ServerCredentials.name(in: options.stateDirectory)?.text ?? options.node }
      let file = try StartingFile(options, isBare: isBare)
      let (loaded, node) = (file.loaded, file.node)
      if options.checkOnly {
        try loaded.configuration.refuseUnusable(
          file: options.configurationFile, program: Files.faultOfProgram, group: Files.faultOfGroup)
        let ofCertificates = try loaded.configuration.checkCertificates(
          file: options.configurationFile, mayLackFiles: false)
        sink.write("\(options.configurationFile) is good for node \(node)")
        let warnings =
          loaded.configuration.warnings
          + loaded.configuration.machineWarnings(
            program: Files.faultOfProgram, folder: Files.faultOfServedFolder, group: Files.faultOfGroup,
            exists: Files.exists)
          + loaded.configuration.bindWarnings(NetlinkConnection.ownAddresses())
        for warning in warnings + ofCertificates { sink.write("warning: \(warning)") }
        return 0
      }
      try await run(file, options: options, sink: sink)
      return 0
    } catch let error as SettingsError {
      for line in error.lines { sink.write(line) }
      return 2
    } catch let error as NodeNameFault {
      sink.write("\(options.configurationFile): \(error)")
      return 2
    } catch let error as StartFailure {
      sink.write("afloat agent: \(error)")
      return error.exitStatus
    } catch {
      sink.write("afloat agent: \(error)")
      return 1
    }
  }

  private static func run(
    _ file: StartingFile, options: AgentOptions, sink: LogSink
  ) async throws {
    let (loaded, node) = (file.loaded, file.node)
    let started = APITime(unixNanoseconds: Clock.unixNanoseconds)
    let manager = ServiceManager.fromEnvironment()
    Host.setFileCreationMask(0o027)
    Host.ignoreBrokenPipes()
    _ = Privileges.raiseOpenFiles(to: 1 << 20)
    sink.style = LogStyle(loaded.configuration.log)
    let logger = Logger(label: "agent") { LineLogHandler(label: $0, sink: sink) }
    let directories = try Directories(run: options.runDirectory, state: options.stateDirectory)
    var plan = try makePlan(loaded, node: node, directories: directories)
    var configuration = noting(plan, in: loaded.configuration)
    let zoneStore = plan.elector.map { _ in ZoneStore(directory: directories.state) }
    configuration.pools = ZonePools.fill(configuration.pools, from: zoneStore?.first.register, plan.elector)
    plan.balancer?.pools = configuration.pools
    let firstCertificates = try CertificatePlan(
      starting: loaded, file: options.configurationFile, stateDirectory: directories.state)
    let events = EventLog(directory: directories.state, node: node.text, logger: logger)
    events.record("agent_started", subject: node.text, cause: "version \(Software.version)")
    for warning in configuration.warnings + configuration.bindWarnings(NetlinkConnection.ownAddresses()) {
      logger.warning("\(warning)")
    }

    // First: an agent that finds another one at work must not touch the other's gate.
    if configuration.cluster?.adopt == nil { AdoptionRecord.removeFinished(directory: directories.state) }
    let (record, wholePlan) = (
      try configuration.cluster?.adopt.map { _ in try AdoptionRecord(directory: directories.state) }, plan
    )
    var (shape, sockets) = try await openSockets(&plan, record, InheritedSockets(count: manager.inheritedCount), logger)
    let gate = try plan.elector.map { elector in
      let gate = try GateWarden()
      gate.exempt(plan.ungatedVIPs)
      gate.guardVIPs(of: elector)
      return gate
    }
    for warning in gate?.view.warnings ?? [] { logger.warning("\(warning)") }
    // Nobody but the supervisor holds the sockets: a stop closes them.
    let supervisor = try Supervisor(
      plan: plan, sockets: sockets.take(), events: events, manager: manager, logger: logger, gate: gate)
    let sites = try SiteKeeper(supervisor: supervisor, directory: directories.state)
    let firstSites = try await patiently(logger) { try sites.prepare(SitePlan(loaded, node: node)) }
    let certificates = CertificateKeeper(
      plan: consume firstCertificates, supervisor: supervisor, stateDirectory: directories.state)
    let cluster = try makeClusterRequests(plan, configuration, controls: supervisor, directories, zoneStore, logger)
    let requests: any OperatorRequests =
      try cluster ?? LoneRequests(controls: supervisor, directory: directories.state)
    for warning in SwitchNotes.warnings(await requests.switches(), configuration) { logger.warning("\(warning)") }
    await (requests as? LoneRequests)?.membership.begin()
    try directories.notePorts(shut: false)
    if let cluster {
      supervisor.beforeStop {
        let isFree = await cluster.services.handOver()
        if !isFree { try? directories.notePorts(shut: true) }
        return isFree
      }
    }
    let acme = ACMEKeeper(
      plan, stateDirectory: directories.state,
      .init(link: cluster?.link, certificates: certificates, supervisor: supervisor))
    let board = ConfigurationBoard(configuration)
    await cluster?.share(events, board)
    await cluster?.pass(to: acme)
    if let warning = file.warning {
      board.fallBack(warning)
      for line in file.errors { logger.error("\(line)") }
      events.record("reload_refused", subject: node.text, cause: warning, level: .error)
    }
    let accessLog = AccessLogKeeper(logger: logger) { supervisor.post(.accessLog($0)) }
    accessLog.begin(configuration.log.access?.target)
    let network = NetworkAPI(certificates: certificates.ofAPI, logger: logger)
    let reloader = Reloader(
      options: options, directories: directories, plan: plan, written: loaded.configuration.pools, board: board,
      supervisor: supervisor, cluster: cluster,
      requests: requests, events: events, accessLog: accessLog, certificates: certificates, acme: acme, log: sink,
      network: network, sites: sites)
    await reloader.keepFirst(file.contents, whole: wholePlan, shape: shape.take())
    var environment = APIEnvironment(
      node: node, board: board, reloads: reloader, started: started, controls: supervisor, requests: requests,
      events: events, certificates: certificates, stateDirectory: directories.state)
    let rollingKeeper = cluster.map { RollingKeeper(core: $0, node: node, directory: directories.state) }
    environment.rolling = rollingKeeper
    var adopting: [any Service] = []
    if let cluster {
      let jointReload = JointReload(node: node, reloader: reloader, cluster: cluster)
      let adoption = record.map {
        AdoptionKeeper(
          $0, directory: directories.state, board: board, supervisor: supervisor, reloader: reloader, link: cluster.link
        )
      }
      await cluster.pass(to: jointReload, adoption)
      environment.jointReloads = jointReload
      environment.adoption = adoption
      if let adoption { adopting = [adoption] }
    }
    environment.dns = { sites.shown }
    environment.zone = cluster.map { CoreZone(core: $0) }
    environment.membership = (requests as? LoneRequests)?.membership
    environment.warners.append {
      acme.warnings + sites.warnings + [events.failure, accessLog.failure].compactMap { $0 }
    }
    environment.warners.append { await network.warnings }
    environment.startErrors = { [file = options.configurationFile] in
      LoadedConfiguration.faultsOfSecrets(of: board.configuration, file: file, read: ConfigurationFiles.read)
        .map { "the agent would not start again: \($0)" }
    }
    let alerts = AlertKeeper(environment, plan: plan, link: cluster?.link, events: events)
    await cluster?.pass(to: alerts)
    environment.alerts = alerts
    environment.warners.append { alerts.warnings }
    let api = LocalAPI(
      path: directories.socketPath, group: configuration.api.group, environment: environment, logger: logger)
    let ofCluster: [any Service] = cluster.map { [$0, PoolFollower(zone: $0.zone, reloader: reloader)] } ?? []
    let rolling: [any Service] = rollingKeeper.map { [$0] } ?? []
    let ofServer: [any Service] = plan.elector == nil && plan.balancer == nil ? [CodePageRelease()] : []
    let workers: [any Service] = ofCluster + ofServer + [supervisor, alerts] + rolling + adopting
    // Stopped from the last to the first: the supervisor hands over while the API still answers.
    let group = ServiceGroupConfiguration(
      services: [api, HangupService(reloader: reloader), accessLog] + workers,
      gracefulShutdownSignals: [.sigterm, .sigint],
      logger: quiet(logger))
    await network.start(environment, loaded)
    sites.take(consume firstSites)
    try await ServiceGroup(configuration: group).run()
    sites.take(nil)
    events.record("agent_stopped", subject: node.text, cause: "asked to stop")
    events.flush(milliseconds: 1_000)
    try? Files.remove(directories.socketPath)
  }

  /// Nil for a lone balancer.
  private static func makeClusterRequests(
    _ plan: SupervisorPlan, _ configuration: Configuration, controls: any NodeControls,
    _ directories: Directories, _ zoneStore: ZoneStore?, _ logger: Logger
  ) throws -> ClusterRequests? {
    try clusterPlan(plan, configuration).map {
      try ClusterRequests(plan: $0, controls: controls, directory: directories.state, zoneStore: zoneStore) {
        service, members in
        LoggedHooks(service: service.name, hooks: try makeHooks(service, members, plan, directories), logger: logger)
      }
    }
  }

  private static func makeHooks(
    _ service: ServiceConfiguration, _ members: [MemberConfiguration], _ plan: SupervisorPlan,
    _ directories: Directories
  ) throws -> any ServiceHooks {
    if service.kind == .unit { return try UnitHooks(service, runFolder: directories.run) }
    // PostgreSQL keeps its log for each member that it knows.
    let members = members.filter { service.kind != .postgresql || $0.role == .voter }
    return try ProgramHooks(
      service,
      .init(
        environment: plan.programEnvironment,
        members: Dictionary(uniqueKeysWithValues: members.map { ($0.name, "\($0.address)") }),
        postgresql: service.kind == .postgresql ? directories.linkToOwnProgram(named: "afloat-postgresql") : "",
        runFolder: directories.run))
  }

  static func clusterPlan(_ plan: SupervisorPlan, _ configuration: Configuration) -> ClusterPlan? {
    plan.elector.map {
      var cluster = ClusterPlan(
        cluster: $0, balancer: plan.balancer, drainTimeout: configuration.balancer.drainTimeout,
        maximumDraining: configuration.cluster?.maximumDraining ?? 1, services: configuration.services,
        version: Software.version)
      if plan.balancer == nil { cluster.waitingListeners = configuration.listeners }
      cluster.drainShares = configuration.cluster?.drainShares ?? [:]
      cluster.zonePort = configuration.cluster?.zonePort ?? ZoneTerms.usualPort
      return cluster
    }
  }

  /// The configuration with what should be known of the plan.
  static func noting(_ plan: SupervisorPlan, in configuration: Configuration) -> Configuration {
    var configuration = configuration
    configuration.warnings += configuration.machineWarnings(
      program: Files.faultOfProgram, folder: Files.faultOfServedFolder, group: Files.faultOfGroup, exists: Files.exists)
    if let path = configuration.dns?.update?.keyFile, let fault = ZoneUpdate.faultOfKey(at: path) {
      configuration.warnings.append("dns.update: \(fault)")
    }
    if plan.user == Privileges.standInUser, plan.elector != nil || plan.balancer != nil {
      configuration.warnings.append("there is no user afloat: elector and balancer run as \(plan.user)")
    }
    return configuration
  }

  /// For frameworks, whose everyday lines are of no use to operators.
  private static func quiet(_ logger: Logger) -> Logger {
    var logger = logger
    logger.logLevel = .warning
    return logger
  }

  static func makePlan(
    _ loaded: LoadedConfiguration, node: NodeName, directories: Directories
  ) throws -> SupervisorPlan {
    let configuration = loaded.configuration
    let cookieKeys =
      loaded.keys.isEmpty
      ? [try directories.loneCookieKey()]
      : loaded.keys.map { KeyDerivation.derive(.cookie, from: $0, byteCount: 16) }
    var balancer: BalancerConfiguration?
    if configuration.needsBalancer {
      var settings = configuration.balancer(
        node: node, cores: Threads.allowedCores().count, cookieKeys: cookieKeys)
      let binds = configuration.listeners.reduce(0) { $0 + $1.bind.count }
      guard binds <= maximumSockets else {
        throw StartFailure("\(binds) addresses to listen on are more than \(maximumSockets)", exitStatus: 2)
      }
      settings.threads = min(settings.threads, maximumSockets / max(1, binds))
      balancer = settings
    }
    var plan = SupervisorPlan(
      node: node, elector: configuration.elector(node: node, keys: loaded.keys), balancer: balancer,
      electorPath: try helper("afloat-elector"), balancerPath: try helper("afloat-balancer"),
      user: Privileges.serviceUser(), drainOnStop: configuration.balancer.stopTimeout)
    if let dns = configuration.dns, !dns.isWitness { plan.farewellToSites = min(dns.deadAfter * 3 / 10, .seconds(1)) }
    plan.siteKeys = loaded.siteKeys
    plan.programEnvironment = [
      "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin", "AFLOAT_NODE=\(node)",
      "AFLOAT_SOCKET=\(directories.socketPath)",
    ]
    return plan
  }

  /// A helper executable: beside our own in a build folder, in ../libexec/afloat when installed.
  private static func helper(_ name: String) throws -> String {
    let own = try Files.ownExecutable()
    let folder = own.lastIndex(of: "/").map { String(own[..<$0]) } ?? "."
    let places = ["\(folder)/\(name)", "\(folder)/../libexec/afloat/\(name)"]
    guard let found = places.first(where: Files.isExecutable) else {
      throw StartFailure("\(name) is missing: it is neither \(places[0]) nor \(places[1])")
    }
    return found
  }

  /// Beside keepalived the plan first shrinks to the part that the adoption's phase allows.
  private static func openSockets(
    _ plan: inout SupervisorPlan, _ record: AdoptionRecord?, _ inherited: InheritedSockets, _ logger: Logger
  ) async throws -> (AdoptionShape?, ListeningSockets?) {
    let shape = record.map { AdoptionShape($0, plan, inherited) }
    plan = shape?.applied(to: plan) ?? plan
    return (shape, try await openSockets(plan.balancer, inherited, logger))
  }

  /// Nil where nothing is listened on.
  private static func openSockets(
    _ balancer: BalancerConfiguration?, _ inherited: InheritedSockets, _ logger: Logger
  ) async throws -> ListeningSockets? {
    guard let balancer else { return nil }
    return try await patiently(logger) { try ListeningSockets(for: balancer, inherited: inherited) }
  }

  /// A predecessor that was killed may still be letting go of its ports.
  private static func patiently<Sockets>(_ logger: Logger, _ open: () throws -> Sockets) async throws -> Sockets {
    let deadline = Clock.monotonic + .seconds(3)
    var said = false
    while true {
      do { return try open() } catch let error as SystemError {
        guard error.code == SystemError.addressInUse, Clock.monotonic < deadline else {
          throw StartFailure("\(error)\(remedy(for: error))")
        }
        if !said { logger.warning("\(error), trying again") }
        said = true
        try await Task.sleep(for: .milliseconds(100))
      }
    }
  }

  static func remedy(for error: SystemError) -> String {
    switch error.code {
    case SystemError.addressInUse where error.operation.contains("UDP"): " (ss -lunp shows the program that has it)"
    case SystemError.addressInUse: " (see ss -ltnp for who has it)"
    case SystemError.accessDenied: " (ports below 1024 need root or CAP_NET_BIND_SERVICE)"
    default: ""
    }
  }
}
