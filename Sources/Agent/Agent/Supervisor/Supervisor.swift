// The supervisor's face to the rest of the agent. Its work is done on a thread of its own (`SupervisorLoop`), which waits for
// the children's sockets, so that a planned handover never waits for a queue of tasks; everybody else leaves a command and
// wakes it.

package import APIModel
package import AgentKit
package import Control
internal import Gate
package import Kernel
internal import Logging
package import Primitives
package import Quorum
internal import ServiceLifecycle
internal import Synchronization

package final class Supervisor: ChildControls {
  enum Command: Sendable {
    case orders([ServerOrder])
    case switches([RouteSwitch])
    case blocks(BlockChange, CheckedContinuation<Void, any Error>)
    case writers([WriterOrder], serial: UInt64)
    case draining(Bool, DrainReason)
    case intentsDigest(UInt64)
    case voters(VoterStanding)
    case service(ServiceWish)
    case move(APIMoveRequest, CheckedContinuation<APIMoveAnswer, any Error>)
    case reload(SupervisorPlan, ListeningSockets?, CheckedContinuation<Refusal?, any Error>)
    case servers(SupervisorPlan, CheckedContinuation<Refusal?, any Error>)
    case gateChanged(GateView)
    case electorGone(GuardianReport)
    case warning(String)
    case figures(FiguresScope?, CheckedContinuation<BalancerFigures, any Error>)
    /// Without a continuation, nobody waits for the result.
    case cache(CacheRequest, CheckedContinuation<CacheResult, any Error>?)
    case recent(RecentQuery, CheckedContinuation<RecentRequests, any Error>)
    case accessLog(OpenedLog?)
    case nameServer((any SharedSockets)?)
    case names([NameOrder])
    case pulse(ElectorCommand)
    /// The running balancer gets `changes`; a later one starts with `whole`.
    case tls(changes: [TLSUpdate], whole: [TLSUpdate])
    case requirement(Requirement.Kind, RequirementAnswer)
    case facts([String: CheckFacts], CheckFacts.Source)
    case otherAddresses([NodeName: [IPAddress]])
    case endKeepAlive([IPAddress])
    case resetTunnels(pool: String, server: String)
    case stop
  }

  /// What it starts with.
  let plan: SupervisorPlan
  let programs: HelperPrograms
  /// Of the configuration in force. Held here alone, so that the sockets of a removed address close.
  private let listening: Mutex<ListeningSockets?>
  let board = StateBoard()
  let events: EventLog
  let logger: Logger
  let manager: ServiceManager
  let notice: ReadinessNotice
  let wakeUp: WakeUp
  let packetSocketDescriptor: Int32?
  /// Nil for a lone balancer.
  let gate: GateWarden?
  private let mailbox = Mutex<[Command]>([])
  private let withoutKeepAlive = Mutex<[String: [IPAddress]]>([:])
  private let keepsPorts = Mutex(false)
  private let isStopping = Mutex(false)
  /// On the boot clock: the first orders about names that the balancer has not confirmed.
  let unconfirmedNames = Mutex<Instant?>(nil)
  /// For announcements. Kept open here, since closing the last descriptor of one would delay the end of a dead elector,
  /// and with it the guardian, by 5 to 15 ms.
  private let packets: PacketSocket?
  private let ended: AsyncStream<Void>
  private let end: AsyncStream<Void>.Continuation

  init(
    plan: SupervisorPlan, programs: HelperPrograms, sockets: ListeningSockets?, events: EventLog,
    manager: ServiceManager, logger: Logger,
    gate: GateWarden? = nil
  ) throws {
    (self.plan, self.programs) = (plan, programs)
    listening = Mutex(sockets)
    self.events = events
    self.manager = manager
    notice = ReadinessNotice(to: manager)
    self.logger = logger
    self.gate = gate
    wakeUp = try WakeUp()
    // The elector can open its own, where the agent cannot.
    if plan.elector != nil, let socket = try? PacketSocket() {
      packetSocketDescriptor = socket.descriptor.raw
      packets = consume socket
    } else {
      packetSocketDescriptor = nil
      packets = nil
    }
    (ended, end) = AsyncStream.makeStream(of: Void.self)
  }

  /// Starts the children and looks after them until a graceful shutdown; then has the elector part with its VIPs, the balancer
  /// finish, the elector end, and returns.
  /// `prepareStop` comes first, while everything still runs. See `AgentPart.prepareStop` for its result.
  func run(listeners: [any AgentPart], stateDirectory: String, prepareStop: @escaping @Sendable () async -> Bool)
    async throws
  {
    let guardian = plan.elector == nil ? nil : try Guardian(plan: plan, gate: gate) { [weak self] in self?.post($0) }
    try gate?.watch(
      news: { [self] in events.record("gate_restored", subject: plan.node.text, cause: "\($0); reattached") },
      changed: { [self] view in post(.gateChanged(view)) })
    try Threads.start("supervisor") { [self] in
      do {
        try SupervisorLoop(supervisor: self, guardian: guardian, listeners: listeners, stateDirectory: stateDirectory)
          .run()
      } catch {
        logger.critical("the supervisor failed: \(error)")
      }
      end.finish()
    }
    await withGracefulShutdownHandler {
      for await _ in ended {}
    } onGracefulShutdown: {
      Task {
        if await !prepareStop() { self.keepsPorts.withLock { $0 = true } }
        self.isStopping.withLock { $0 = true }
        self.post(.stop)
      }
    }
    gate?.end(keepsPorts: keepsPorts.withLock { $0 })
  }

  package var sockets: ListeningSockets? {
    get { listening.withLock { $0 } }
    set { listening.withLock { $0 = newValue } }
  }

  /// These are in force from now on, also over a restart of the service.
  func listen(on sockets: ListeningSockets?) {
    self.sockets = sockets
    manager.keep(sockets?.raws ?? [])
  }

  func post(_ command: Command) {
    mailbox.withLock { $0.append(command) }
    wakeUp.signal()
  }

  var waitingCommands: [Command] { mailbox.withLock { $0 } }

  func takeCommands() -> [Command] {
    wakeUp.clear()
    return mailbox.withLock { commands in
      let taken = commands
      commands = []
      return taken
    }
  }

  // MARK: NodeControls

  package var view: NodeView { board.view }
  package func changes() -> AsyncStream<Void> { board.changes() }
  package func setOrders(_ orders: [ServerOrder]) { post(.orders(orders)) }
  package func setSwitches(_ switches: [RouteSwitch]) { post(.switches(switches)) }
  package func changeBlocks(_ change: BlockChange, reply: CheckedContinuation<Void, any Error>) {
    post(.blocks(change, reply))
  }
  package func setWriters(_ orders: [WriterOrder], serial: UInt64) { post(.writers(orders, serial: serial)) }
  package func setDraining(_ draining: Bool, for reason: DrainReason) { post(.draining(draining, reason)) }
  package func deferDrain(of vips: [VIPConfiguration]) {
    post(.pulse(.deferDrain(vips.map(\.name))))
    endKeepAlive(at: vips.flatMap(\.addresses).map(\.address), for: "drain")
  }
  /// The other steps keep systemd's usual 90 s.
  package func extendStop(by time: TimeSpan) { manager.stopping(within: time + .seconds(90)) }
  package func setFacts(_ facts: [String: CheckFacts], from source: CheckFacts.Source) { post(.facts(facts, source)) }
  package func setOtherAddresses(_ addresses: [NodeName: [IPAddress]]) { post(.otherAddresses(addresses)) }
  package func setIntentsDigest(_ digest: UInt64) { post(.intentsDigest(digest)) }
  package func setVoters(_ standing: VoterStanding) { post(.voters(standing)) }
  package func resetClients(of service: String, outgoing: Bool) {
    guard let clients = gate?.clients(of: service), let deadlines = gate?.deadlines else { return }
    do { if outgoing { try clients.resetOutgoing() } else { try clients.reset(behind: deadlines) } } catch {
      record(
        "warning", subject: service, cause: "cannot reset client connections, so they will time out: \(error)")
    }
  }
  package func openReplica(of service: String, for time: TimeSpan) {
    if let deadlines: GateDeadlines = gate?.deadlines {
      gate?.clients(of: service)?.admit(behind: deadlines, for: time)
    }
  }
  package func setPrimary(_ mayBePrimary: Bool, of service: String) { gate?.setPrimary(mayBePrimary, of: service) }
  package func resetTunnels(of server: String, in pool: String) { post(.resetTunnels(pool: pool, server: server)) }
  package func setService(_ wish: ServiceWish) { post(.service(wish)) }
  package func record(_ kind: String, subject: String, cause: String) {
    events.record(kind, subject: subject, cause: cause)
  }

  // MARK: ChildControls

  package func setTLS(changes: [TLSUpdate], whole: [TLSUpdate]) { post(.tls(changes: changes, whole: whole)) }
  package func setNameServer(_ sockets: (any SharedSockets)?) { post(.nameServer(sockets)) }
  package func setNames(_ orders: [NameOrder]) {
    unconfirmedNames.withLock { $0 = $0 ?? Clock.boot }
    post(.names(orders))
  }
  package func pulse(_ pulse: SpeakerPulse?) { post(.pulse(.pulse(pulse))) }
  package func pulse(cloudVIPs: [String]) { post(.pulse(.cloudPulse(cloudVIPs))) }
  package var namesWaitSince: Instant? { unconfirmedNames.withLock { $0 } }
  package func endKeepAlive(at addresses: [IPAddress], for feature: String) {
    withoutKeepAlive.withLock {
      $0[feature] = addresses
      post(.endKeepAlive(Set($0.values.joined()).sorted()))
    }
  }
  package func directMap(named name: String) -> FileDescriptor? { gate?.directMap(named: name) }
  package func setRouting(uplinks: Set<String>, tunnelSources: Set<IPAddress>) {
    gate?.setRouting(uplinks: uplinks, tunnelSources: tunnelSources)
  }
  package func acceptTunnel(from sources: Set<IPAddress>) { gate?.acceptTunnel(from: sources) }
  package func showAdoption(_ adoption: APIAdoption?) { board.update { $0.adoption = adoption } }
  package func watchRequirements(_ answer: @escaping @Sendable (Requirement.Kind, RequirementAnswer) -> Void) throws
    -> any RequirementWatching
  { try RequirementWatch(environment: plan.programEnvironment, user: plan.user, answer: answer) }

  // MARK: Other plans, and moves

  /// Has the children take over another plan, whose new addresses are open already, and returns when they have. Throws
  /// `Refusal`; then everything is as it was. Returns one where a child has not said in time that it goes by the plan, which is
  /// in force all the same.
  package func reload(_ plan: SupervisorPlan, sockets: ListeningSockets?) async throws -> Refusal? {
    gate?.exempt(plan.ungatedVIPs)
    if let elector = plan.elector { gate?.guardVIPs(of: elector) }
    return try await withCheckedThrowingContinuation { continuation in post(.reload(plan, sockets, continuation)) }
  }

  /// As `reload`, for a plan that differs in the servers of its pools alone. The elector and the gate hear nothing of it.
  func changeServers(_ plan: SupervisorPlan) async throws {
    _ = try await withCheckedThrowingContinuation { continuation in
      // Nobody reads the mailbox after the stop.
      let isOpen = mailbox.withLock { commands in
        guard !isStopping.withLock({ $0 }) else { return false }
        commands.append(.servers(plan, continuation))
        return true
      }
      if isOpen { wakeUp.signal() } else { continuation.resume(throwing: CancellationError()) }
    }
  }

  package func move(_ request: APIMoveRequest) async throws -> APIMoveAnswer {
    try await withCheckedThrowingContinuation { continuation in post(.move(request, continuation)) }
  }
}

extension Supervisor.Command {
  /// Releases the caller that waits for this command.
  func refuseAfterStop() {
    switch self {
    case .move(let request, let reply):
      PendingMove(request: request, reply: reply).refuse("the agent is stopping", kind: .unavailable)
    case .reload(_, _, let reply), .servers(_, let reply):
      reply.resume(throwing: Refusal(.unavailable, "the agent is stopping"))
    case .figures(_, let reply): reply.resume(throwing: Refusal(.unavailable, "the agent is stopping"))
    case .recent(_, let reply): reply.resume(throwing: Refusal(.unavailable, "the agent is stopping"))
    case .blocks(_, let reply): reply.resume(throwing: Refusal(.unavailable, "the agent is stopping"))
    case .cache(_, let reply): reply?.resume(throwing: Refusal(.unavailable, "the agent is stopping"))
    default: break
    }
  }
}
