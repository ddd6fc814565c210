// The shell round `SiteNode`: datagrams in and out, this node's health in, and orders for the balancer out.

internal import APIModel
internal import AgentKit
internal import Control
internal import Cryptography
internal import Kernel
internal import Logging
internal import Primitives
internal import Sites
internal import Synchronization

final class SiteLoop {
  /// A balancer that confirms no order for this long costs the node the site's VIP, before it costs the site its names.
  private static let balancerTimeout = TimeSpan.milliseconds(1_500)

  private struct Running {
    var setup: SiteKeeper.Setup
    var node: SiteNode
  }

  private let keeper: SiteKeeper
  private let poller: Poller
  private var batch = ReplyBatch()
  private var running: Running?
  private var watch: (any RequirementWatching)?
  private var news = SiteNews()
  private var faults = LinkFaults()
  private var patience = HealthPatience()
  private var dynamic: DynamicLink
  private var notes = NoteLink()
  private var ports = PortLink()
  private var nameServers = NameServerProbes()
  private var silentSites = SilentSiteProbes()
  private var outages = OutageWriter(now: Clock.boot)
  private var restarts = RestartWatch()
  private var updates = UpdateLink()
  private var fitness: NameFitness?
  /// A reload may bring another TSIG key under the same path.
  private var planCount = 0
  private var updateCount = 0
  private var lookups: UInt64 = 0
  private var lastOrders: [NameOrder] = []
  private var lastRevision = 0
  private var lastDoubt: Instant?
  private var nextJudgement = Instant(nanoseconds: 0)
  private var nextAddressCheck = Instant(nanoseconds: 0)
  private var lastAsk = Instant(nanoseconds: 0)
  private var nextAsk = Instant(nanoseconds: 0)
  private var nextPicture = Instant(nanoseconds: 0)

  init(keeper: SiteKeeper) throws {
    self.keeper = keeper
    dynamic = DynamicLink(stateDirectory: keeper.stateDirectory, environment: keeper.programEnvironment)
    poller = try Poller(capacity: 8)
    for raw in [keeper.wakeUp.descriptor.raw, keeper.hurry.descriptor.raw] {
      try poller.add(raw, .read, token: UInt64(raw))
    }
  }

  /// Runs as long as the process, so the other sites hear of a stop while the balancer finishes.
  func run() throws {
    defer { watch.take()?.stop() }
    while true {
      let count = poller.wait(timeout: running == nil ? nil : min(nextAsk, nextPicture) - Clock.boot)
      let view = keeper.controls.view
      observe(view)
      var hasPlan = false
      for raw in (0..<count).map({ Int32(poller.event($0).token) }) {
        if raw == keeper.wakeUp.descriptor.raw {
          hasPlan = true
        } else if raw == keeper.hurry.descriptor.raw {
          keeper.hurry.clear()
          nextAsk = min(nextAsk, lastAsk + (running?.setup.plan.terms.shortestPause ?? .zero))
        } else {
          receive(raw, view)
        }
      }
      if hasPlan {
        try reconfigure()
        observe(view)
      }
      if Clock.boot >= nextAsk { step(view) }
      locate()
      publish()
    }
  }

  private func reconfigure() throws {
    keeper.wakeUp.clear()
    planCount += 1
    func links(_ sockets: SiteSockets?) -> [Int32] { [sockets?.link, sockets?.member].compactMap { $0 } }
    let (next, now) = (keeper.current, Clock.boot)
    for raw in links(running?.setup.sockets) { poller.remove(raw) }
    for raw in links(next?.sockets) { try poller.add(raw, .read, token: UInt64(raw)) }
    let kinds = Set((next?.plan.dns.names ?? []).flatMap(\.requires).map(\.kind)).filter(\.isOutside)
    if watch == nil, !kinds.isEmpty {
      watch = try keeper.controls.watchRequirements { [keeper] in
        keeper.note($0, $1)
      }
    }
    watch?.watch(kinds)
    keeper.keepAnswers(of: kinds)
    patience.reload(from: running?.setup.plan, to: next?.plan)
    (nextAsk, nextPicture, nextJudgement) = (now, now, now)
    dynamic.configure(next?.plan, now: now)
    notes.reload()
    keeper.controls.pulse(nil)
    guard let next else {
      (running, fitness, news, keeper.shown) = (nil, nil, SiteNews(), nil)
      return keeper.updater.want([], at: nil, webNames: [], epoch: [], isContested: false)
    }
    ports.configure(next.plan)
    var random = SecureRandom()
    var node = running?.node ?? SiteNode(next.plan.terms, boot: random.next() | 1, now: now)
    node.configure(next.plan.terms, now: now)
    if planCount == 1 {
      if let record = keeper.tenures.ports { ports.restore(record, now: now) }
      node.restore(Dictionary(keeper.tenures.stored.map { (NameID($0), $1) }) { first, _ in first }, now: now)
      if keeper.tenures.damage != nil { node.noteLostRecord() }
    }
    node.inherit(keeper.tenures.predecessors(in: next.plan), now: now)
    running = Running(setup: next, node: node)
    locate()
  }

  private func locate() {
    guard var plan = running?.setup.plan, plan.dns.dynamicSite != nil else { return }
    let before = plan.dns.sites
    dynamic.locate(in: &plan, now: Clock.boot)
    if plan.dns.sites != before { nextPicture = Clock.boot }
    running?.setup.plan = plan
  }

  private func observe(_ view: NodeView) {
    guard let plan = running?.setup.plan else { return }
    let now = Clock.boot
    var view = view
    // The supervisor gives a hanging balancer ten seconds. Clients cannot wait that long, but a large reload may take one.
    let waited = now - (keeper.controls.namesWaitSince ?? now)
    if waited > max(plan.dns.deadAfter, .seconds(2)) { view.balancerReady = false }
    var judged = patience.fitness(plan, view, keeper.outside, now: now)
    notes.note(keeper.certificates, plan)
    judged.addressObstacle = dynamic.obstacle(plan, now: now)
    judged.portObstacles = dynamic.portObstacles
    judged.certificateObstacles = notes.obstacles(plan, now: now)
    judged.drainedNames = keeper.drainedNames
    judged.blockedNames = ports.blockedNames
    fitness = judged
    // A report with many names has many datagrams, and each one wakes the loop.
    let isDue = now >= nextJudgement || plan.dns.names.count <= SiteTerms.maximumNamesPerDatagram
    if isDue { nextJudgement = now + plan.terms.shortestPause * 3 / 4 }
    for (name, rule) in zip(plan.dns.names, plan.terms.names) where isDue {
      let health = patience.health(of: name, judged, now: now)
      running?.node.note(health, of: rule.id)
      running?.node.notePorts(ports.fault(of: rule.id), of: rule.id)
    }
    // Scripts must not outlive the agent.
    if view.isStopping { watch.take()?.stop() }
    running?.node.setSpeaker(plan.speaker(in: view) == plan.node, now: Clock.boot)
    // An update that has reached the other name server proves as much as a resolver's question.
    let (counted, updated) = (view.balancer?.dns?.lookups ?? 0, keeper.updater.successes)
    if counted > lookups || updated > updateCount { running?.node.noteLookup(now: now) }
    (lookups, updateCount) = (counted, updated)
  }

  private func receive(_ raw: Int32, _ view: NodeView) {
    guard let setup = running?.setup else { return }
    let plan = setup.plan
    for index in 0..<batch.receive(from: raw) {
      let (datagram, source) = batch[index]
      let bytes = plan.opened(datagram)
      if let message = bytes.flatMap({ ChallengeMessage($0) }) {
        keeper.challenges.receive(message, setup, view)
        continue
      }
      if let message = bytes.flatMap({ AddressMessage($0) }) {
        dynamic.receive(message, from: source, setup)
        continue
      }
      if let note = bytes.flatMap({ PortNote($0) }) {
        ports.receive(note, plan)
        continue
      }
      if let note = bytes.flatMap({ SiteNote($0) }) {
        notes.receive(note, from: source, setup, fitness)
        continue
      }
      if let note = bytes.flatMap({ UpdateNote($0) }) {
        updates.receive(note, from: source, setup)
        continue
      }
      guard let message = bytes.flatMap({ SiteMessage($0) }) else {
        if let site = plan.peers.first(where: { $0.value.address == source.address })?.key {
          faults.note(
            "its heartbeats are not signed with the local dns.key (use the same key on all sites)", of: site, Clock.boot
          )
        }
        continue
      }
      // Members are answered on the members' socket, and other sites on the site's.
      guard (message.from == plan.terms.own) == (raw == running?.setup.sockets.member) else { continue }
      for reply in running?.node.receive(message, now: Clock.boot) ?? [] {
        DatagramSocket.send(plan.sealed(reply.bytes), from: raw, to: source)
      }
    }
  }

  private func step(_ view: NodeView) {
    guard let setup = running?.setup else { return }
    let (plan, now) = (setup.plan, Clock.boot)
    (lastAsk, nextAsk) = (now, now + plan.terms.interval)
    keeper.challenges.step(setup, view)
    dynamic.step(setup, onlineAt: keeper.updater.respondedAt, isStopping: view.isStopping, now: now)
    notes.step(setup, isSpeaker: running?.node.isSpeaker == true, now: now)
    ports.step(setup, isSpeaker: running?.node.isSpeaker == true && view.balancerReady, now: now)
    checkOwnAddress(plan, now: now)
    updates.step(setup, speaker: plan.speaker(in: view), now: now)
    let hangs = view.balancerReady && now - (keeper.controls.namesWaitSince ?? now) > Self.balancerTimeout
    if let vip = plan.dns.vip, !hangs { keeper.controls.pulse(SpeakerPulse(vip: vip, timeout: plan.dns.deadAfter / 2)) }
    if let (names, site) = keeper.mover.takeCommand() { running?.node.move(names, to: site, now: now) }
    // A name that loses its `follows` must stay at the leader's site, so the unused election keeps up with the leader.
    running?.node.attract(FollowingNames(plan.dns, keeper.cluster).ledHere, now: now)
    for ask in running?.node.step(now: now) ?? [] {
      if let peer = plan.peers[ask.to] {
        let refusal = DatagramSocket.send(plan.sealed(ask.bytes), from: setup.sockets.link, to: SocketAddress(peer))
        guard let refusal else { continue }
        let own = plan.dns.localAddresses[0]
        faults.note(
          "\(own) \(refusal) (check that this machine has the address \(own), and that dns.site names this site)",
          of: ask.to, now)
      } else if ask.to == plan.terms.own, let speaker = plan.speaker(in: view).flatMap({ plan.members[$0] }),
        let raw = setup.sockets.member
      {
        let target = Endpoint(address: speaker, port: plan.dns.linkPort)
        DatagramSocket.send(plan.sealed(ask.bytes), from: raw, to: SocketAddress(target))
      }
    }
  }

  /// A fixed site sends nothing to a dynamic one that it has never heard, so no failed send reveals a wrong `dns.site`.
  private func checkOwnAddress(_ plan: SitePlan, now: Instant) {
    guard let site = plan.dns.dynamicSite, site != plan.dns.site, plan.peers[SiteID(site)] == nil,
      plan.dns.vip == nil, now >= nextAddressCheck
    else { return }
    nextAddressCheck = now + .seconds(1)
    let (address, own) = (plan.dns.localAddresses[0], NetlinkConnection.ownAddresses())
    guard address.isHost, !own.isEmpty, !own.contains(address) else { return }
    faults.note(
      "dns.site is \(plan.dns.site), but this machine does not have the address \(address) "
        + "(if this is \(site), correct dns.site; behind NAT, set dns.address)", of: SiteID(site), now)
  }

  private func publish() {
    guard let running, let fitness else { return }
    let (plan, now) = (running.setup.plan, Clock.boot)
    guard exchange(&lastRevision, with: running.node.revision) != running.node.revision || now >= nextPicture else {
      return
    }
    let following = FollowingNames(plan.dns, keeper.cluster)
    let elected = running.node.standings(now: now)
    restarts.note(elected, plan.terms, now: now)
    notes.awaitRestarts(restarts, plan, now: now)
    let awaited = restarts.standings(replacing: elected, pinned: plan.pinnedNames, plan.terms, now: now)
    let standings = silentSites.standings(replacing: following.standings(replacing: awaited), plan, ports, now: now)
    ports.compare(standings, plan, now: now)
    let usual = zip(plan.dns.names, standings).map { plan.order(for: $0, $1, fitness) }
    let orders = following.orders(adjusting: silentSites.orders(adjusting: usual, plan), standings)
    let isNews = !orders.elementsEqual(lastOrders) {
      ($0.answer, $0.isBrief, $0.servesHere, $0.forwardTo, $0.isWithheld, $0.holdsClients) == (
        $1.answer, $1.isBrief, $1.servesHere, $1.forwardTo, $1.isWithheld, $1.holdsClients
      )
    }
    let isDue = isNews || now >= nextPicture
    guard isDue || orders.map(\.provenAt) != lastOrders.map(\.provenAt) else { return }
    lastOrders = orders
    var learned = NameOrder(name: LearnedAddresses.orderName)
    learned.until = now + plan.dns.deadAfter
    learned.learned = LearnedAddresses(
      dynamicSite: plan.dns.sites.first { $0.name == plan.dns.dynamicSite }?.addresses.first,
      forwarders: notes.forwarders(plan))
    if !orders.isEmpty { keeper.controls.setNames(orders + [keeper.challenges.order, learned].compactMap(\.self)) }
    guard isDue else { return }
    // With the next ask, so that one pass serves both.
    nextPicture = max(now, lastAsk + plan.terms.interval)
    keeper.tenures.keep(running.node.tenures, ports: ports.record(now: now), of: plan)
    var shown = SitePicture(
      plan: plan, node: running.node, fitness: fitness,
      faults: faults, dynamic: dynamic, ports: ports, now: now
    ).shown(standings, orders)
    following.explain(&shown)
    silentSites.explain(&shown)
    let silent = shown.sites.filter { $0.state == .silent }.map(\.name)
    let due = outages.dueNames(standings, pinned: plan.pinnedNames, plan.terms, now: now).subtracting(
      silentSites.undecided)
    let records =
      running.node.isSpeaker
      ? plan.updates(
        standings, orders, outages: due, silent: silent, hidesOwnAddress: !dynamic.mayPublish(plan, now: now))
      : plan.credentialCheck
    keeper.updater.want(
      updates.helping(
        dynamic.permitted(records, plan, silent: silent, now: now), orders, plan, isSpeaker: running.node.isSpeaker),
      at: plan.dns.update, webNames: plan.webNames,
      epoch: shown.sites.filter { $0.state != .heard }.map { "\($0.name) \($0.state)" } + ["\(planCount)"],
      isContested: !silent.isEmpty && plan.dns.whenSplit == .serve)
    // After `want`, which postpones the rounds of a site that has stopped writing.
    if exchange(&lastDoubt, with: dynamic.doubtedAt) != dynamic.doubtedAt { keeper.updater.recheck() }
    updates.describe(in: &shown, plan, keeper, now: now)
    let closed = nameServers.problems(plan.dns, shown, isSpeaker: running.node.isSpeaker, now: now)
    if !closed.isEmpty { shown.recordProblems = (shown.recordProblems ?? []) + closed }
    keeper.mover.noteStandIns(plan.dns.names, standings)
    keeper.portWarnings.withLock { [warnings = dynamic.portWarnings] in $0 = warnings }
    keeper.certificateGap.withLock { [gap = notes.condition(plan, now: now)] in $0 = gap }
    keeper.shown = shown
    for event in news.take(shown) {
      keeper.events.record(
        event.kind, subject: event.subject, cause: event.cause, level: event.isBad ? .warning : .info)
    }
  }
}

/// Recent hints at why a site is silent.
struct LinkFaults {
  private var hints: [SiteID: (words: String, at: Instant)] = [:]

  mutating func note(_ words: String, of site: SiteID, _ now: Instant) { hints[site] = (words, now) }
  func hint(of site: SiteID, _ now: Instant) -> String? {
    hints[site].flatMap { now - $0.at < .seconds(2) ? $0.words : nil }
  }
}
