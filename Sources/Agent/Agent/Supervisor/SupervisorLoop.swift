// The supervisor's thread: one epoll loop over both children's control sockets, the balancer's pidfd, commands and one timer.
// It makes no call that can block: log lines and events are written elsewhere, a dead elector's addresses are the guardian's.

internal import APIModel
internal import AgentKit
internal import Control
internal import Glibc
internal import Kernel
internal import Logging
internal import Primitives
internal import Quorum

enum SupervisorPhase: Equatable {
  case running
  /// VIPs go to other nodes, as for a drain: what is connected through them goes on here. Until the instant at the latest;
  /// there may be nobody to take them.
  case partingWithVIPs(Instant)
  /// The balancer finishes what is in flight, until the instant at the latest; then it is killed.
  case draining(Instant)
  /// The kernel delivers what the balancer has left to it, until the first instant at the latest. See `LastDeliveries`.
  case delivering(Instant, nextLook: Instant)
  /// The elector gives up what is left, until the instant at the latest; then it is killed and the guardian cleans up.
  case ending(Instant, killed: Bool)
  case stopped
}

final class SupervisorLoop {
  static let socketsPerMessage = 190
  private static let timeToReset = TimeSpan.seconds(2)
  private static let timeToPart = TimeSpan.seconds(1)
  private enum Token: UInt64 { case commands, timer, electorSocket, balancerSocket, balancerProcess }

  let supervisor: Supervisor
  let guardian: Guardian?
  /// They hear the children's notices.
  let listeners: [any AgentPart]
  let poller: Poller
  let timer: Timer
  let progress: ProgressPage
  var plan: SupervisorPlan
  var events: EventLog { supervisor.events }
  var logger: Logger { supervisor.logger }

  var elector: Child
  var balancer: Child
  var stuckBalancers: StuckBalancers = StuckBalancers()
  var phase = SupervisorPhase.running
  var orders: [ServerOrder] = []
  var switches: [RouteSwitch] = []
  /// As the balancer has reported them last, this one or the one before it.
  var knownPools: [PoolStatus] = []
  /// Of the servers in pools by label.
  var serverEvents = EventSummary<ServerEvent>()
  private var drainReasons: Set<DrainReason> = []
  var draining: Bool { !drainReasons.isEmpty }
  /// 0 until it is known.
  var intentsDigest: UInt64 = 0
  var otherAddresses: [NodeName: [IPAddress]]?
  /// Nil until the voters have agreed on a document.
  var voters: VoterStanding?
  /// The last wishes that the elector was told, by service.
  var serviceWishes: [String: ServiceWish] = [:]
  var handovers = Handovers()
  var moves = PendingMoves()
  var requirements = RequirementBook()
  var drainedServers: DrainedServers = DrainedServers()
  var hooks: VIPHooks
  /// What the elector was last told of the kernel gate, and under which revision.
  var gateSlotsTold: (slots: [String: Int], revision: UInt64)?
  /// None where nothing is required that others than the children know of.
  var requirementWatch: RequirementWatch?
  var reload: PendingReload?
  var lastRevision: UInt64 = 0
  var questions: BalancerQuestions = BalancerQuestions()
  /// What every balancer gets.
  var accessLog: OpenedLog?
  var siteSockets: (any SharedSockets)?
  var nameOrders: [NameOrder] = []
  /// Every balancer gets these before its `start`.
  var tls: [TLSUpdate] = []
  private var earliestEnd = Instant(nanoseconds: 0)
  private var saidReady = false
  private let readyAtLatest: Instant
  private var nextKeepAlive: Instant

  init(supervisor: Supervisor, guardian: Guardian?, listeners: [any AgentPart], stateDirectory: String) throws {
    self.supervisor = supervisor
    self.guardian = guardian
    plan = supervisor.plan
    self.listeners = listeners
    hooks = VIPHooks(
      environment: supervisor.plan.programEnvironment, events: supervisor.events, logger: supervisor.logger,
      store: HookStore(directory: stateDirectory, logger: supervisor.logger), board: supervisor.board)
    poller = try Poller(capacity: 64)
    timer = try Timer()
    progress = try ProgressPage()
    elector = Child(name: "elector", program: supervisor.programs.elector)
    balancer = Child(name: "balancer", program: supervisor.programs.balancer)
    let now = Clock.monotonic
    readyAtLatest = now + .seconds(10)
    nextKeepAlive = supervisor.manager.watchdogInterval == nil ? .distantFuture : now
  }

  func run() throws {
    // A handover must not wait behind busy processes; whoever refuses is named by the guardian's own warning.
    _ = Privileges.becomeRealTime(priority: 1)
    try poller.add(supervisor.wakeUp.descriptor.raw, .read, token: Token.commands.rawValue)
    try poller.add(timer.descriptor.raw, .read, token: Token.timer.rawValue)
    supervisor.listen(on: supervisor.sockets)
    // The first balancer must know the stored orders before its first client.
    for command in supervisor.waitingCommands {
      if case .orders(let stored) = command { orders = stored }
      if case .switches(let stored) = command { switches = stored }
      if case .tls(let changes, let whole) = command, changes.isEmpty { tls = whole }
    }
    supervisor.board.update { $0.switches = switches }
    hooks.loseStored(plan)
    configureRequirements()
    startBalancer()
    startElector()
    publishProcesses()
    while phase != .stopped {
      timer.arm(at: nextDeadline)
      let count = poller.wait(timeout: nil)
      for index in 0..<count { handle(Token(rawValue: poller.token(index))) }
      handleTime(Clock.monotonic)
    }
    requirementWatch?.stop()
    hooks.stop()
    moves.refuseAll("the agent is stopping")
    if let reload { refuse(reload, "the agent is stopping", kind: .unavailable) }
    questions.refuseAll("the agent is stopping")
    for command in supervisor.takeCommands() { command.refuseAfterStop() }
  }

  private func handle(_ token: Token?) {
    switch token {
    case .commands: for command in supervisor.takeCommands() { handle(command) }
    case .timer: timer.clear()
    case .electorSocket:
      settle(elector.flush(), ofElector: true)
      readElector()
    case .balancerSocket:
      settle(balancer.flush(), ofElector: false)
      readBalancer()
    case .balancerProcess: balancerEnded()
    case nil: break
    }
  }

  private func handle(_ command: Supervisor.Command) {
    switch command {
    case .orders(let new):
      guard new != orders else { return }
      orders = new
      tellBalancer(.orders(new))
    case .switches(let new):
      guard new != switches else { return }
      switches = new
      tellBalancer(.switches(new))
      supervisor.board.update { $0.switches = new }
      // VIPs may require the pool that is left, or the one that is gone to.
      if balancer.isReady, let status = supervisor.board.view.balancer { poolsAre(status.pools) }
    case .draining(let new, let reason):
      let before: Bool = draining
      if new { drainReasons.insert(reason) } else { drainReasons.remove(reason) }
      guard draining != before else { return }
      // A stop drains the node whatever operators say.
      if phase == .running { tellElector(.draining(new)) }
      if phase == .running, new { partWithKeptConnections() }
    case .otherAddresses(let addresses):
      otherAddresses = addresses
      tellElector(.otherAddresses(addresses))
    case .intentsDigest(let new):
      guard new != intentsDigest else { return }
      intentsDigest = new
      tellElector(.intentsDigest(new))
    case .voters(let new):
      guard new != voters else { return }
      voters = new
      tellElector(.voters(new))
    case .service(let wish):
      serviceWishes[wish.service] = wish
      tellElector(.service(wish))
    case .move(let request, let reply): startMove(PendingMove(request: request, reply: reply))
    case .reload(let plan, let sockets, let reply): startReload(plan, sockets, reply)
    case .servers(let plan, let reply): startReload(plan, supervisor.sockets, reply, onlyServers: true)
    case .figures(let scope, let reply):
      questions.ask(scope, reply, isPlanned: plan.balancer != nil, isServing: balancer.isReady).map { tellBalancer($0) }
    case .recent(let query, let reply):
      questions.ask(query, reply, isPlanned: plan.balancer != nil, isServing: balancer.isReady).map { tellBalancer($0) }
    case .cache(let request, let reply):
      questions.ask(request, reply, isRunning: balancer.isRunning, isServing: balancer.isReady).map { tellBalancer($0) }
    case .blocks(let change, let reply):
      questions.ask(change, reply, isRunning: balancer.isRunning).map { tellBalancer($0) }
    case .accessLog(let opened):
      accessLog = opened
      handAccessLog()
    case .nameServer(let sockets):
      siteSockets = sockets
      handNameServer()
    case .pulse(let pulse): if elector.isReady { tellElector(pulse) }
    case .names(let orders):
      nameOrders = orders
      // Orders are repeated, so a slow balancer is spared a backlog of old ones.
      if balancer.isReady, !balancer.hasWaiting { tellBalancer(.names(orders)) }
    case .writers(let orders, let serial):
      if balancer.isReady, !balancer.hasWaiting { tellBalancer(.writers(orders, serial: serial)) }
    case .tls(let changes, let whole):
      Privileges.atNormalPriority { tls = whole }
      for update in changes { balancer.queue(large: BalancerCommand.tls(update)) }
      settle(balancer.flush(), ofElector: false)
    case .gateChanged(let view):
      supervisor.board.update { $0.gate = view }
      tellGateSlots()
    case .electorGone(let report): electorEnded(report)
    case .warning(let text): supervisor.board.update { if !$0.warnings.contains(text) { $0.warnings.append(text) } }
    case .facts(let facts, let source):
      if requirements.facts.take(facts, from: source) { tellStandings(isNews: true) } else { tellChecks() }
    case .endKeepAlive(let addresses): if balancer.isReady { tellBalancer(.endKeepAlive(addresses: addresses)) }
    case .resetTunnels(let pool, let server):
      if balancer.isReady { tellBalancer(.resetTunnels(pool: pool, server: server)) }
    case .requirement(let kind, let answer): requirementAnswered(kind, answer)
    case .stop: beginStop()
    }
  }

  // MARK: Time

  private var nextDeadline: Instant {
    var next = min(nextKeepAlive, handovers.nextExpiry, elector.nextDeadline, balancer.nextDeadline)
    if !saidReady { next = min(next, readyAtLatest) }
    next = min(next, moves.nextDeadline, questions.nextDeadline, stuckBalancers.nextCheck(of: balancer))
    if let reload { next = min(next, reload.deadline) }
    switch phase {
    case .partingWithVIPs(let deadline), .draining(let deadline), .delivering(_, nextLook: let deadline),
      .ending(let deadline, _):
      next = min(next, deadline)
    case .running, .stopped: break
    }
    return next
  }

  private func handleTime(_ now: Instant) {
    if now >= nextKeepAlive, let interval = supervisor.manager.watchdogInterval {
      supervisor.manager.keepAlive()
      nextKeepAlive = now + interval
    }
    if let killAt = elector.killAt, now >= killAt { elector.kill() }
    if let killAt = balancer.killAt, now >= killAt { balancer.kill() }
    // This thread may have been held up itself, with the children's reports unread.
    if now >= elector.silentAt { readElector() }
    if now >= balancer.silentAt { readBalancer() }
    if now >= elector.silentAt { elector.giveUp(now) }
    if now >= balancer.silentAt { balancer.giveUp(now) }
    replaceStuckBalancer(now)
    if let restartAt = balancer.restartAt, now >= restartAt { startBalancer() }
    if let restartAt = elector.restartAt, now >= restartAt { startElector() }
    for vip in handovers.expire(now) { resume(vip) }
    moves.expire(now)
    expireReload(now)
    questions.expire(now)
    sayReadyIfSo(now)
    advanceStop(now)
  }

  /// READY=1 once every child that should run is ready, or after ten seconds: the API is there to say what is wrong.
  private func sayReadyIfSo(_ now: Instant) {
    guard !saidReady, phase == .running else { return }
    let complete = (plan.elector == nil || elector.isReady) && (plan.balancer == nil || balancer.isReady)
    guard complete || now >= readyAtLatest else { return }
    saidReady = true
    supervisor.notice.noteChildren("serving as \(plan.node)" + (complete ? "" : ", but not fully started"))
  }

  // MARK: Stopping

  private func beginStop() {
    guard phase == .running else { return }
    let steps = Self.timeToPart + plan.drainOnStop + Self.timeToReset + plan.handoverOnStop
    supervisor.manager.stopping(within: steps + .seconds(10))
    events.record("agent_stopping", subject: plan.node.text, cause: "asked to stop")
    if let reload { refuse(reload, "the agent is stopping", kind: .unavailable) }
    elector.restartAt = nil
    balancer.restartAt = nil
    phase = .partingWithVIPs(Clock.monotonic + Self.timeToPart)
    tellElector(.draining(true))
    hooks.noteStop()
  }

  private func advanceStop(_ now: Instant) {
    if case .partingWithVIPs(let deadline) = phase, hooks.held.isEmpty || !elector.isRunning || now >= deadline {
      // The balancer resets what is left by then, and says so in the log: only one that hangs is killed.
      phase = .draining(now + plan.drainOnStop + Self.timeToReset)
      supervisor.board.update { $0.isStopping = true }
      earliestEnd = plan.elector == nil || !hooks.held.isEmpty ? now + plan.farewellToSites : now
      tellBalancer(.shutdown(within: plan.drainOnStop))
      // It closes its own: nobody is to wait at a door that nobody opens any more.
      supervisor.sockets = nil
    }
    if case .draining(let deadline) = phase {
      if balancer.isRunning && now >= deadline {
        logger.warning("the balancer did not stop in time and was killed: its open connections are dropped")
        balancer.kill()
      }
      if !balancer.isRunning || now >= deadline {
        phase = .delivering(deadline - Self.timeToReset, nextLook: max(now, earliestEnd))
      }
    }
    if case .delivering(let deadline, let nextLook) = phase, now >= nextLook {
      let kept = supervisor.board.view.keptVIPs
      let deliveries = LastDeliveries(plan, held: Set(hooks.held.keys), kept: kept, logger: logger)
      if elector.isRunning, let next = deliveries.nextCheck(now, deadline: deadline) {
        phase = .delivering(deadline, nextLook: next)
      } else {
        phase = .ending(now + plan.handoverOnStop, killed: false)
        tellElector(.shutdown)
      }
    }
    if case .ending(let deadline, let killed) = phase {
      if !elector.isRunning || killed && now >= deadline {
        phase = .stopped
      } else if now >= deadline {
        logger.warning("the elector did not stop in time and was killed")
        elector.kill()
        phase = .ending(now + .seconds(1), killed: true)
      }
    }
  }

  // MARK: Children's descriptors

  func watch(_ raw: Int32?, electorSocket: Bool) { add(raw, electorSocket ? .electorSocket : .balancerSocket) }
  func watchBalancerProcess() { add(balancer.processDescriptor, .balancerProcess) }

  private func add(_ raw: Int32?, _ token: Token) {
    guard let raw else { return }
    do { try poller.add(raw, .read, token: token.rawValue) } catch { logger.critical("\(error)") }
  }

  /// Takes care of what a send left: wait until the child reads, or kill one that does not.
  func settle(_ result: Child.SendResult, ofElector: Bool) {
    let (raw, waits) =
      ofElector
      ? (elector.socketDescriptor, elector.hasWaiting) : (balancer.socketDescriptor, balancer.hasWaiting)
    if result == .hung {
      logger.error("the \(ofElector ? "elector" : "balancer") stopped reading commands and was killed")
      if ofElector { elector.kill() } else { balancer.kill() }
    }
    guard let raw else { return }
    let token: Token = ofElector ? .electorSocket : .balancerSocket
    try? poller.modify(raw, waits ? [.read, .write] : .read, token: token.rawValue)
  }

  func tellElector(_ command: ElectorCommand) { settle(elector.send(command), ofElector: true) }
  func tellBalancer(
    _ command: BalancerCommand, descriptors: [Int32] = [], owner: (any AnyObject & Sendable)? = nil
  ) {
    settle(balancer.send(command, descriptors: descriptors, owner: owner), ofElector: false)
  }

  /// Sends all but the last of many listening sockets. Returns those that go with the message itself.
  func sendAhead(_ raws: [Int32], of sockets: ListeningSockets) -> [Int32] {
    var rest = raws[...]
    while rest.count > Self.socketsPerMessage {
      tellBalancer(.sockets, descriptors: Array(rest.prefix(Self.socketsPerMessage)), owner: sockets)
      rest = rest.dropFirst(Self.socketsPerMessage)
    }
    return Array(rest)
  }

  func handAccessLog() {
    guard let accessLog else { return }
    tellBalancer(.accessLog, descriptors: [accessLog.file.raw], owner: accessLog)
  }

  func handNameServer() { tellBalancer(.nameServer, descriptors: siteSockets?.raws ?? [], owner: siteSockets) }

  func publishProcesses() {
    var processes = [APIProcess(name: "agent", pid: getpid(), state: "running", restarts: 0)]
    if plan.elector != nil { processes.append(elector.shown) }
    if plan.balancer != nil { processes.append(balancer.shown) }
    supervisor.board.update { view in
      view.processes = processes
      view.balancerReady = processes.contains { $0.name == "balancer" && $0.state == "running" }
      if !processes.contains(where: { $0.name == "elector" && $0.state == "running" }) {
        view.elector = nil
        view.links = []
        view.keptVIPs = []
      }
      if !view.balancerReady { view.balancer = nil }
    }
  }
}
