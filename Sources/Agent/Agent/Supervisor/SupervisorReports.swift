// Starting the children, and what follows from what they report and from their end.

internal import API
internal import APIModel
internal import AgentKit
internal import Control
internal import Kernel
internal import Logging
internal import Primitives
internal import Synchronization

struct ServerEvent: Hashable {
  var pool: String
  var state: ServerState
}

extension SupervisorLoop {
  // MARK: Balancer

  /// Longer messages are of hundreds of servers, and reading them takes milliseconds.
  private static let quickByteCount = 16_384

  func startBalancer() {
    guard let configuration = plan.balancer, let sockets = supervisor.sockets, phase == .running else { return }
    // What a balancer that died had filtered is still filtered: the sockets are the same.
    ignoreNewConnections(to: [])
    do {
      let first = try Privileges.atNormalPriority {
        try MessageCoding.encode(BalancerCommand.start(sockets.noted(in: configuration.knowing(knownPools))))
      }
      var before = tls.map(BalancerCommand.tls)
      if !orders.isEmpty { before.append(.orders(orders)) }
      if !switches.isEmpty { before.append(.switches(switches)) }
      let blocks = Privileges.atNormalPriority { listeners.first(offering: (any BlockListing).self)?.allBlocks }
      if let blocks { before.append(.blocks(blocks, token: 0)) }
      // Waiting clients need the leases at once. Answers wait for the new balancer's own checks.
      for name in nameOrders.indices { (nameOrders[name].answer, nameOrders[name].provenAt) = (.waiting, nil) }
      if !nameOrders.isEmpty, configuration.dns != nil { before.append(.names(nameOrders)) }
      let isAlone = before.isEmpty && sockets.raws.count <= Self.socketsPerMessage
      try balancer.start(
        user: plan.user, descriptors: [progress.rawDescriptor], first: isAlone ? first : nil,
        firstDescriptors: sockets.raws,
        now: Clock.monotonic)
      watch(balancer.socketDescriptor, electorSocket: false)
      watchBalancerProcess()
      if !isAlone {
        for command in before { balancer.queue(large: command) }
        let last = sendAhead(sockets.raws, of: sockets)
        settle(balancer.send(encoded: first, descriptors: last, owner: sockets), ofElector: false)
      }
      handAccessLog()
      if siteSockets != nil { handNameServer() }
      balancerServes(false, "it is starting")
    } catch {
      events.record("process_failed", subject: "balancer", cause: "\(error)", level: .error)
      balancer.abandon(because: "\(error)", now: Clock.monotonic)
      balancerServes(false, "it cannot be started: \(error)")
    }
    publishProcesses()
  }

  func readBalancer() {
    while true {
      switch balancer.receive(now: Clock.monotonic) {
      case .nothing: return
      case .ended:
        // Its end is seen at the pidfd; one that only closed its socket is killed in a second.
        if let raw = balancer.socketDescriptor { poller.remove(raw) }
        if balancer.isRunning, balancer.killAt == nil {
          balancer.hasHungUp(now: Clock.monotonic)
          giveUpService()
        }
        return
      case .message(let bytes):
        do { handle(try read(bytes)) } catch {
          logger.error("the balancer sent a message that cannot be read: \(error)")
        }
      }
    }
  }

  private func read(_ message: [UInt8]) throws -> BalancerReport {
    if message.count <= Self.quickByteCount { return try MessageCoding.decode(BalancerReport.self, from: message) }
    return try Privileges.atNormalPriority { try MessageCoding.decode(BalancerReport.self, from: message) }
  }

  private func handle(_ report: BalancerReport) {
    switch report {
    case .ready:
      balancer.isReady = true
      events.record("process_ready", subject: "balancer", cause: "serving")
      publishProcesses()
      balancerServes(true, "it is serving")
    case .status(let status):
      supervisor.board.refresh { view in
        view.balancerAt = Clock.monotonic
        return !status.repeats(exchange(&view.balancer, with: status))
      }
      if let sample: TrafficSample = status.traffic { notify(.traffic(sample)) }
      knownPools = status.pools
      if balancer.isReady { poolsAre(status.pools) }
      for (event, words) in serverEvents.takeSummaries(now: Clock.monotonic) {
        events.record(
          "pool_changed", subject: event.pool, cause: "\(event.state.rawValue): \(words)",
          level: event.state == .down ? .warning : .info)
      }
    case .serverChanged(let pool, let server, let state, let cause):
      let isLabelled = plan.balancer?.pools.contains { $0.name == pool && $0.labelled != nil } ?? false
      if isLabelled, !serverEvents.tells(ServerEvent(pool: pool, state: state), of: server, now: Clock.monotonic) {
        return
      }
      events.record(
        "server_\(state.rawValue)", subject: "\(pool)/\(server)", cause: cause,
        level: state == .down ? .warning : .info)
    case .poolChanged(let pool, let cause): events.record("pool_changed", subject: pool, cause: cause)
    case .outlier(let subject, let isEjected, let cause):
      events.record(
        isEjected ? "outlier_ejected" : "outlier_returned", subject: subject, cause: cause,
        level: isEjected ? .warning : .info)
    case .illegalEvent(let cause): events.record("internal_error", subject: "balancer", cause: cause, level: .error)
    case .namesTaken: supervisor.unconfirmedNames.withLock { $0 = nil }
    case .writersTaken(let serial): notify(.writersTaken(serial: serial))
    case .proofWanted: notify(.proofWanted)
    case .pagesDeleted(let ids): notify(.pagesDeleted(ids))
    case .figures(let answer, let token): questions.figures.answer(token, with: answer)
    case .recent(let recent, let token): questions.recent.answer(token, with: recent)
    case .blocksTaken(let token): questions.blocks.answer(token, with: ())
    case .cache(let result, let token): questions.cache.answer(token, with: result)
    case .quietened(let token):
      if let vip = handovers.quietened(token) { tellElector(.handoverReady(vip: vip)) }
    case .ignoreNewConnections(let addresses):
      // An answer to a handover that is over meanwhile must not put the filter back.
      if addresses.isEmpty || !handovers.isEmpty {
        ignoreNewConnections(to: addresses)
        tellBalancer(.newConnectionsIgnored(addresses: addresses))
      }
    case .reconfigured(let revision): balancerTookOver(revision)
    case .refused(let revision, let why): balancerRefused(revision, why)
    case .failed(let why):
      balancer.complaint = why
      logger.error("balancer: \(why)")
    }
  }

  func balancerEnded() {
    stuckBalancers.reap()
    readBalancer()
    if balancer.reap(now: Clock.monotonic, restart: phase == .running) { followEndOfBalancer() }
  }

  func followEndOfBalancer() {
    progress.reset()
    childEnded(ofElector: false)
    questions.refuseAll("the balancer exited")
    let reason = balancer.downBecause
    if case .draining = phase { logger.info("the balancer \(reason)") }
    if phase == .running {
      events.record("process_ended", subject: "balancer", cause: reason, level: .error)
      balancerServes(false, "it is down: \(reason)")
    }
    publishProcesses()
  }

  /// The balancer closed its channel, which is the first sign of its end (its connections are closed only then).
  func giveUpService() {
    if phase == .running, balancer.isReady {
      // Whoever connects now would wait in a queue whose address is about to leave: better that their SYN is repeated.
      ignoreNewConnections(to: addressesAboutToLeave)
      balancerServes(false, "it exited")
    }
    for vip in handovers.abandonQuietening() { tellElector(.handoverReady(vip: vip)) }
  }

  // MARK: Elector

  func startElector() {
    guard var configuration = plan.elector, let guardian, phase == .running else { return }
    do {
      let page = try guardian.newPage()
      let packets = supervisor.packetSocketDescriptor.map { [$0] } ?? []
      // Whatever an elector before this one had opened.
      supervisor.gate?.deadlines?.shutAll()
      configuration.gateSlots = gateSlots
      configuration.otherAddresses = otherAddresses
      gateSlotsTold = configuration.gateSlots.map { ($0, 0) }
      let first = try MessageCoding.encode(ElectorCommand.configure(configuration))
      try elector.start(
        user: plan.user, descriptors: [page.memory.descriptor.raw] + packets, first: first,
        firstDescriptors: supervisor.gate?.deadlines.map { [$0.rawDescriptor] } ?? [], now: Clock.monotonic)
      if let slots = gateSlotsTold?.slots { supervisor.gate?.electorKnows(slots) }
      watch(elector.socketDescriptor, electorSocket: true)
      if let process = elector.processDescriptor { try guardian.watch(process, page: page) }
      if draining { tellElector(.draining(true)) }
      if intentsDigest != 0 { tellElector(.intentsDigest(intentsDigest)) }
      if let voters { tellElector(.voters(voters)) }
      for wish in serviceWishes.values { tellElector(.service(wish)) }
      let sent = elector.send(ElectorCommand.standings([]), descriptors: [progress.rawDescriptor], owner: progress)
      settle(sent, ofElector: true)
      tellEveryStanding()
    } catch {
      events.record("process_failed", subject: "elector", cause: "\(error)", level: .error)
      elector.abandon(because: "\(error)", now: Clock.monotonic)
    }
    publishProcesses()
  }

  func readElector() {
    while true {
      switch elector.receive(now: Clock.monotonic) {
      case .nothing: return
      case .ended:
        if let raw = elector.socketDescriptor { poller.remove(raw) }
        if elector.isRunning { elector.hasHungUp(now: Clock.monotonic) }
        return
      case .message(let bytes):
        do { handle(try MessageCoding.decode(ElectorReport.self, from: bytes)) } catch {
          logger.error("the elector sent a message that cannot be read: \(error)")
        }
      }
    }
  }

  private func handle(_ report: ElectorReport) {
    switch report {
    case .ready:
      elector.isReady = true
      events.record("process_ready", subject: "elector", cause: "taking part in elections")
      publishProcesses()
    case .status(let status):
      let others: [VIPStatus] = status.vips.filter { $0.holder != nil && $0.holder != plan.node }
      supervisor.gate?.note(heldElsewhere: Set(others.map(\.name)))
      supervisor.board.refresh { !status.repeats(exchange(&$0.elector, with: status)) }
      moves.note(status, at: plan.node)
      tellStandings(isNews: requirements.note(status, of: plan.node, now: Clock.monotonic))
    case .event(let event): handle(event)
    case .links(let links): supervisor.board.refresh { !links.repeats(exchange(&$0.links, with: links)) }
    case .lease(let service, let number): notify(.lease(service: service, number: number))
    case .handoverStarting(let vip, let to, let deadline): startHandover(vip: vip, to: to, deadline: deadline)
    case .handoverCancelled(let vip):
      resume(vip)
      moves.take(vip)?.refuse("the handover of \(vip) was cancelled: the target node did not take over")
    case .connectionsStay(let vip, let deadline, let gently):
      logger.info("\(vip) was handed over; open connections stay on this node until they close")
      supervisor.board.update { _ = $0.keptVIPs.insert(vip) }
      handovers.partingTime = deadline
      if gently || draining {
        partWithConnections(vip: vip, deadline: deadline)
      } else if balancer.isReady {
        tellBalancer(.sendAway(addresses: plan.addresses(of: vip)))
      }
    case .connectionsGone(let vip):
      supervisor.board.update { _ = $0.keptVIPs.remove(vip) }
      resume(vip)
    case .moveRefused(let vip, let why):
      if let move = moves.take(vip) { move.refuse("\(vip) cannot be moved to \(move.request.to): \(why)") }
    case .reconfigured(let revision): electorTookOver(revision)
    case .refused(let revision, let why): electorRefused(revision, why)
    case .failed(let why):
      elector.complaint = why
      logger.error("elector: \(why)")
    }
  }

  private func handle(_ event: ElectorEvent) {
    // Connections that stay are parted with until they are gone.
    if event.kind == .vipGained || (event.kind == .vipLost && !handovers.isParting(event.subject)) {
      resume(event.subject)
    }
    if event.kind == .memberDead, balancer.isReady, let member: NodeName = NodeName(event.subject) {
      tellBalancer(.memberLost(member))
    }
    moves.note(event, at: plan.node)
    hooks.note(event, vip(event.subject))
    let kind = event.kind.logName
    let level: Logger.Level =
      switch event.kind {
      case .memberSuspect: .debug
      case .memberDead, .vipAddressFailed, .pathLost, .warning: .warning
      case .vipGained, .vipLost, .memberAlive, .pathBack, .handoverDone, .connectionsEnded: .info
      }
    // Suspicions come and go with the host's load: seen in `members`, not worth a line on the disk.
    if event.kind == .memberSuspect { return logger.debug("suspect \(event.subject): \(event.cause)") }
    events.record(
      kind, subject: event.subject, cause: event.cause, unixNanoseconds: event.unixNanoseconds, steps: event.steps,
      level: level)
  }

  /// The guardian has cleaned up after the elector.
  func electorEnded(_ report: GuardianReport) {
    readElector()
    let running = phase == .running
    guard elector.reap(now: Clock.monotonic, restart: running) else { return }
    // The next elector counts its leases anew.
    for (service, wish) in serviceWishes {
      serviceWishes[service] = ServiceWish(service: service, stands: wish.stands)
      notify(.lease(service: service, number: 0))
    }
    let quietened = handovers.addresses
    handovers = Handovers()
    childEnded(ofElector: true)
    var isLast = false
    if case .ending = phase { isLast = true }
    hooks.remember(plan.elector?.vips ?? [])
    hooks.loseAll(cause: isLast ? "the agent stopped" : "the elector exited: \(elector.downBecause)")
    if !running && !isLast { logger.error("the elector exited early during shutdown: \(elector.downBecause)") }
    if running {
      events.record(
        "process_ended", subject: "elector", cause: report.describe(elector.downBecause), steps: report.steps,
        level: .error)
      moves.refuseAll("the elector is down: \(elector.downBecause)")
      // What was quietened for a handover serves again; the addresses are gone, so this only clears filters.
      if let vips = plan.elector?.vips {
        tellBalancer(.resume(addresses: Set(quietened + vips.flatMap { $0.addresses.map(\.address) }).sorted()))
      }
    }
    for failure in report.failures { logger.error("\(failure)") }
    publishProcesses()
  }

  private func notify(_ notice: ChildNotice) { for listener in listeners { listener.hear(notice) } }
}

extension ElectorEvent.Kind {
  fileprivate var logName: String { rawValue.map { $0.isUppercase ? "_\($0.lowercased())" : "\($0)" }.joined() }
}
