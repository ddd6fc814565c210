// Builds the agent from the core's parts and the features', and runs it. Each layer gets the ones before it as arguments.

internal import API
internal import APIModel
internal import AgentKit
internal import Control
internal import Kernel
internal import Logging
internal import Primitives
internal import ServiceLifecycle
internal import Settings
internal import UnixSignals

struct Assembly {
  private let directories: Directories
  private let context: FeatureContext
  private let supervisor: Supervisor
  private let member: ClusterParts?
  private let reloader: Reloader
  private let network: NetworkAPI
  private let sidePorts: SidePortKeeper
  /// The parts that are built from the reloader. They take no share in reloads and steps.
  private let lateParts: [any AgentPart]
  private let agent: APIEnvironment
  private let file: StartingFile

  init(_ file: StartingFile, _ options: AgentOptions, _ features: [any Feature.Type], sink: LogSink) async throws {
    let started = APITime(unixNanoseconds: Clock.unixNanoseconds)
    Host.setFileCreationMask(0o027)
    Host.ignoreBrokenPipes()
    let descriptorLimit: Int = Int(clamping: Privileges.raiseOpenFiles(to: ConnectionBudget.wantedDescriptors))
    sink.style = LogStyle(file.loaded.configuration.log)
    let logger = Logger(label: "agent") { LineLogHandler(label: $0, sink: sink) }
    let certificates = APICertificates()
    self.file = file
    directories = try Directories(run: options.runDirectory, state: options.stateDirectory)
    var parts: [any AgentPart]
    (context, supervisor, parts) = try await Self.makeFeatures(
      features, file, options, directories, certificates, logger)
    parts.append(CacheController(context, supervisor: supervisor))
    parts.append(DeletionRelay(context, supervisor: supervisor))
    parts.append(TrafficRecorder(context))
    parts.append(RecentRequestCollector(context, supervisor: supervisor))
    parts.append(LoopbackServers(context))
    parts.append(BusyPortKeeper(supervisor, features: parts))
    parts.append(DescriptorCheck(descriptorLimit: descriptorLimit))

    member = context.cluster.map { [context] in
      ClusterParts(
        $0, features: parts + [BalancerWatch($0)], directory: context.stateDirectory, events: context.events,
        isFallback: { context.board.isFallback })
    }
    parts = try member?.parts ?? [StandaloneOverrides(controls: supervisor, directory: directories.state)] + parts
    let accessLog = AccessLogKeeper(logger: logger) { [supervisor] in supervisor.post(.accessLog($0)) }
    accessLog.begin(context.board.configuration.log.access?.target)
    network = NetworkAPI(certificates: certificates, logger: logger)
    sidePorts = SidePortKeeper(context)
    // The access log comes last, so that a reload that another part refuses creates no file.
    parts += [network, sidePorts, LogPart(sink: sink, events: context.events), accessLog]

    reloader = Reloader(
      options, directories, context, supervisor: supervisor, written: file.loaded.configuration.pools, parts: parts)
    var late: [any AgentPart] = [reloader]
    if let cluster = context.cluster { late.append(PoolFollower(cluster: cluster, reloader: reloader)) }
    lateParts = late
    agent = APIEnvironment(context, started: started, parts: parts + late)
  }

  /// The builders, which may hold thousands of certificates, live no longer than this call.
  private static func makeFeatures(
    _ features: [any Feature.Type], _ file: StartingFile, _ options: AgentOptions, _ directories: Directories,
    _ certificates: APICertificates, _ logger: Logger
  ) async throws -> (FeatureContext, Supervisor, [any AgentPart]) {
    let manager = ServiceManager.fromEnvironment()
    let programs = try HelperPrograms()
    var plan = try SupervisorPlan(file.loaded, node: file.node, directories: directories)
    var configuration = plan.noted(in: file.loaded.configuration)
    configuration.pools = configuration.pools.owned(by: plan.elector?.members ?? [])
    plan.balancer?.pools = configuration.pools
    let builders: [Feature.Builder]
    let supervisor: Supervisor
    // The inherited sockets that no listener needs close at the end of this block.
    do {
      var start = PlannedStart(
        file.loaded, path: options.configurationFile, stateDirectory: directories.state,
        inherited: InheritedSockets(count: manager.inheritedCount), configuration: configuration, plan: plan)
      builders = try features.map { try $0.prepare(&start) }
      (plan, configuration) = (start.plan, start.configuration)
      let events = EventLog(directory: directories.state, node: file.node.text, logger: logger)
      events.record("agent_started", subject: file.node.text, cause: "version \(Software.version)")
      for warning in configuration.warnings + configuration.bindWarnings(NetlinkConnection.ownAddresses()) {
        logger.warning("\(warning)")
      }
      supervisor = try await makeSupervisor(plan, programs, start.inherited, events, manager, logger)
    }
    let context = FeatureContext(
      plan: plan, stateDirectory: directories.state, runDirectory: directories.run,
      board: ConfigurationBoard(configuration),
      controls: supervisor, events: supervisor.events, logger: logger,
      cluster: try ClusterPlan(plan, configuration).map {
        try Cluster($0, controls: supervisor, directory: directories.state)
      },
      serveAPI: certificates.serve)
    var parts: [any AgentPart] = []
    for build in builders { parts += try await build(context) }
    return (context, supervisor, parts)
  }

  /// Nobody but the supervisor holds the sockets, so that a stop closes them.
  private static func makeSupervisor(
    _ plan: SupervisorPlan, _ programs: HelperPrograms, _ inherited: InheritedSockets, _ events: EventLog,
    _ manager: ServiceManager,
    _ logger: Logger
  ) async throws -> Supervisor {
    // The sockets come first: an agent that finds another one at work must not touch the other's gate.
    let sockets = try await openingPorts(logger) { isLastTry in
      try plan.balancer.map { try ListeningSockets(for: $0, inherited: inherited, skipsBusy: isLastTry) }
    }
    try SecondAgent.refuse(sockets?.busy ?? [], plan.elector)
    let gate = try plan.elector.map { elector in
      let gate = try GateWarden()
      gate.exempt(plan.ungatedVIPs)
      gate.guardVIPs(of: elector)
      return gate
    }
    for warning in gate?.view.warnings ?? [] { logger.warning("\(warning)") }
    return try Supervisor(
      plan: plan, programs: programs, sockets: sockets, events: events, manager: manager, logger: logger, gate: gate)
  }

  // MARK: Running

  /// Until SIGTERM or SIGINT.
  func run() async throws {
    let (events, node) = (context.events, file.node.text)
    try directories.notePorts(shut: false)
    if member != nil { StoredName(in: directories.state).store(file.node) }
    await noteFile()
    await network.serve(agent, file.loaded)
    await sidePorts.serve(agent)
    for part in agent.parts { part.start(agent) }
    // The framework's everyday lines are of no use to operators.
    var quiet = context.logger
    quiet.logLevel = .warning
    // Without a name, the framework describes each service by reflection, and so walks the agent's whole state.
    let named: [ServiceGroupConfiguration.ServiceConfiguration] = services.map {
      .init(service: $0, serviceName: "\(type(of: $0))")
    }
    let group = ServiceGroupConfiguration(
      services: named, gracefulShutdownSignals: [.sigterm, .sigint], logger: quiet)
    try await ServiceGroup(configuration: group).run()
    events.record("agent_stopped", subject: node, cause: "asked to stop")
    events.flush(milliseconds: 1_000)
    try? Files.remove(directories.socketPath)
    if let error: String = agent.parts.compactMap(\.stopError).first { throw StartFailure(error) }
  }

  private func noteFile() async {
    let switches = await agent.parts.first(offering: (any PoolOverrides).self)?.switches() ?? []
    for warning in SwitchNotes.warnings(switches, context.board.configuration) { context.logger.warning("\(warning)") }
    if let warning = file.warning {
      context.board.fallBack(warning)
      for line in file.errors { context.logger.error("\(line)") }
      context.events.record("reload_refused", subject: file.node.text, cause: warning, level: .error)
    }
    if let contents = file.contents { await reloader.keep(contents) }
  }

  /// They stop from the last to the first. So the children hand over while the channel and the API still answer.
  private var services: [any Service] {
    let (agent, directories, member, supervisor, lateParts) = (agent, directories, member, supervisor, lateParts)
    let api = LocalAPI(
      path: directories.socketPath, group: agent.configuration.api.group, environment: agent, logger: context.logger,
      onListening: supervisor.notice.noteAPI)
    let lifetime = Work {
      if let member {
        try await cancelWhenGracefulShutdown { try await member.run(with: lateParts) }
      } else {
        try await gracefulShutdown()
      }
      for part in agent.parts.reversed() { await part.stop() }
      member?.closeChannel()
    }
    let children = Work {
      try await supervisor.run(listeners: agent.parts, stateDirectory: directories.state) {
        var isFree = true
        for part in agent.parts.reversed() where await !part.prepareStop() { isFree = false }
        if !isFree { try? directories.notePorts(shut: true) }
        return isFree
      }
    }
    func work(_ part: any AgentPart) -> Work {
      Work {
        try await part.run(agent)
        // The group takes a service that returns early for a failure.
        try await gracefulShutdown()
      }
    }
    let (longer, shorter) = (agent.parts.filter(\.outlastsChildren), agent.parts.filter { !$0.outlastsChildren })
    let around: [any Service] = [api, HangupService(reloader: reloader), lifetime]
    return around + (longer.map(work) + [children] + shorter.map(work))
  }

  private struct Work: Service {
    let body: @Sendable () async throws -> Void
    func run() async throws { try await body() }
  }
}
