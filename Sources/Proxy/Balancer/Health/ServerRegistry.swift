// What the main thread knows about every server: its health, what operators asked for, and what follows for traffic.

internal import Balancing
internal import Control
internal import Health
internal import Kernel
internal import Primitives
internal import Probes
internal import TLS

/// A change that the agent is told about.
struct ServerChange {
  /// Slot of the server.
  let index: Int
  let cause: String
  /// In the events, not only to the workers.
  var isTold = true
}

struct ServerRegistry {
  /// By slot; nil where nobody is, and for servers that have been removed.
  var servers: [RegisteredServer?] = []
  private var orders: [String: [String: ServerOrder]] = [:]
  private var random: SeededRandom
  /// Slots of each pool's servers.
  private(set) var pools: [[Int]] = []
  /// When a check of each pool's servers succeeded last.
  private var answeredAt: [Instant] = []
  /// When each server's check starts or is over time: thousands of servers are not looked at one by one.
  private var wheel = TimerWheel(capacity: 64)
  /// Of the wheel's ticks.
  private let origin: Instant
  let memory = ProbeMemory()
  let scripts = ScriptRuns()
  var controls: ControlProbes = ControlProbes()
  let sockets: CheckSockets
  private(set) var turns = ScriptTurns()
  /// The last thing that this node lacked for a check, and when that was.
  var shortage: (words: String, at: Instant)?
  /// Pools that keep addresses which their names have no more, since when.
  var heldPools: [String: Instant] = [:]
  /// New addresses of servers, by their servers.
  var trials: [ServerKey: RunningTrial] = [:]
  /// When one of them has to be looked at.
  var nextTrial = Instant.distantFuture
  /// Scripts of theirs wait until others have ended.
  var trialsWait = false
  /// One of them has passed since somebody asked.
  var hasProven = false
  private var patterns: [String: BodyPattern] = [:]
  /// Of the last check that was started.
  private var generation: UInt32 = 0

  /// The first checks of new servers start this far apart on average: few come at once, many do not come in one burst.
  private static let firstCheckSpacing = TimeSpan.microseconds(100)
  /// Checks that one `advance` starts or ends. The rest stay due, so commands and reports never wait for thousands of checks.
  static let largestBatch = 64

  init(now: Instant, seed: UInt64, vault: TLSVault = TLSVault()) {
    sockets = CheckSockets(vault: vault)
    origin = now
    random = SeededRandom(seed: seed)
  }

  /// Takes over a configuration: servers that stay keep their health and what operators asked for, removed ones are not
  /// checked any more. `failures`: what live traffic has counted against a slot so far, which is not held against a server
  /// that comes now. Returns what changed for those that stay.
  mutating func configure(
    _ configuration: BalancerConfiguration, _ layout: Layout, failures: (Int) -> UInt32, now: Instant
  ) -> [ServerChange] {
    var changes: [ServerChange] = []
    let spread = Self.firstCheckSpacing * Int64(layout.servers.joined().count)
    var next = [RegisteredServer?](repeating: nil, count: max(servers.count, (layout.servers.joined().max() ?? -1) + 1))
    pools = layout.servers
    answeredAt = Array(repeating: Instant(nanoseconds: .min), count: pools.count)
    patterns = [:]
    for case .http(_, _, _, let expected) in configuration.pools.map(\.check.kind) {
      if let text = expected.bodyPattern, patterns[text] == nil { patterns[text] = BodyPattern(text) }
    }
    for (place, (pool, slots)) in zip(configuration.pools, layout.servers).enumerated() {
      let shared = SharedPool(pool)
      for (server, slot) in zip(pool.servers, slots) {
        defer { next[slot]?.poolPlace = place }
        guard slot < servers.count, var known = servers[slot] else {
          next[slot] = newcomer(server, shared, spread, now)
          next[slot]?.traffic.connectionsSeen = failures(slot)
          continue
        }
        servers[slot] = nil
        let (before, stateBefore) = ((known.availability, known.doubt), known.state)
        if known.traffic.settings == nil { known.traffic.connectionsSeen = failures(slot) }
        known.adopt(server, shared, pattern(of: pool), scripts, sockets, now: now)
        next[slot] = known
        if (known.availability, known.doubt) != before {
          // An unchecked one may have become the last resort, or have ceased to be.
          changes.append(
            ServerChange(
              index: slot, cause: "a configuration change removed the server's health check",
              isTold: known.state != stateBefore))
        }
      }
    }
    for slot in servers.indices { servers[slot]?.probe.close() }
    controls.keep(at: next)
    servers = next
    turns.keep { servers[$0]?.waitsForTurn == true }
    scheduleAll()
    // The file may have put a server into maintenance, or ended that.
    return changes + followOrders(now: now)
  }

  func pattern(of pool: PoolConfiguration) -> BodyPattern? {
    guard case .http(_, _, _, let expected) = pool.check.kind else { return nil }
    return expected.bodyPattern.flatMap { patterns[$0] }
  }

  // MARK: Times

  private mutating func scheduleAll() {
    var capacity = 64
    while capacity < servers.count { capacity *= 2 }
    wheel.deallocate()
    wheel = TimerWheel(capacity: capacity, start: wheel.current)
    for index in servers.indices { schedule(index) }
  }

  private func tick(_ instant: Instant) -> Tick {
    Tick(clamping: max(0, (instant.nanoseconds - origin.nanoseconds) / TimerWheel.tickNanoseconds))
  }

  /// After anything that may have moved the server's next time.
  mutating func schedule(_ index: Int) {
    guard let due = servers[index]?.standing().due, due != .distantFuture else {
      wheel.cancel(Int32(index))
      return
    }
    wheel.set(Int32(index), tick(due) &+ 1)
  }

  mutating func newcomer(
    _ server: ServerConfiguration, _ shared: SharedPool, _ spread: TimeSpan, _ now: Instant
  ) -> RegisteredServer {
    let pool: PoolConfiguration = shared.configuration
    let health =
      pool.check.kind.isNone
      ? HealthState(uncheckedSince: now)
      : provenHealth(server, pool)
        ?? HealthState(
          settings: HealthSettings(pool.check), now: now, seed: random.next(), first: min(spread, pool.check.every))
    var registered = RegisteredServer(
      sharedPool: shared, configuration: server, health: health,
      probe: HealthProbe(server, pool, pattern(of: pool), scripts: scripts, sockets: sockets),
      traffic: ServerTraffic(pool))
    if !pool.check.kind.isNone, health.verdict == .up { registered.passedAt = health.since }
    (registered.administration, registered.isSilent) = wanted(registered)
    return registered
  }

  private func wanted(_ server: RegisteredServer) -> (ServerAdministration, isSilent: Bool) {
    let order = orders[server.pool.name]?[server.configuration.name]
    return (server.configuration.administration(under: order), order?.isSilent ?? false)
  }

  /// What traffic may do, by slot.
  var availabilities: [ServerAvailability] { servers.map { $0?.availability ?? .down } }

  /// When something has to be done without being woken.
  func nextDue(_ now: Instant) -> Instant {
    let ticks = wheel.ticksUntilNext(tick(now), limit: 256)
    let boundary = origin + TimerWheel.span * Int64(tick(now) &+ ticks)
    return min(nextTrial, controls.nextDue, max(boundary, now))
  }

  /// Starts checks that are due and ends those that took too long.
  mutating func advance(now: Instant, poller: borrowing Poller) -> [ServerChange] {
    var changes: [ServerChange] = []
    scripts.reap()
    let current = tick(now)
    for _ in 0..<Self.largestBatch {
      let index = Int(wheel.nextExpired(current))
      if index < 0 { break }
      guard let standing = servers[index]?.standing() else { continue }
      if now < standing.due {
        schedule(index)
      } else if standing.isChecking {
        guard let outcome = servers[index]?.probe.timedOut() else { continue }
        if let change = finish(index, outcome, now) { changes.append(change) }
      } else if standing.isScript, mustWait(index, now) {
        schedule(index)
      } else if let change = startCheck(index, now, poller) {
        changes.append(change)
      }
    }
    // Those come and go, and servers wait for what comes of them: they go first.
    advanceTrials(now: now, poller: poller)
    while scripts.hasRoom, let index = turns.next() {
      guard servers[index]?.waitsForTurn == true else { continue }
      servers[index]?.waitsForTurn = false
      if let change = startCheck(index, now, poller) { changes.append(change) }
    }
    return changes
  }

  /// Another holder of a slot may have a probe on its way: the number is never used twice.
  mutating func newGeneration() -> UInt32 {
    generation &+= 1
    return generation
  }

  /// Whether a check that is due is a script that has to wait for its turn, behind those that do already.
  private mutating func mustWait(_ index: Int, _ now: Instant) -> Bool {
    guard !scripts.hasRoom || turns.count > 0 || trialsWait else { return false }
    servers[index]?.waitsForTurn = true
    turns.append(index, now)
    return true
  }

  private mutating func startCheck(_ index: Int, _ now: Instant, _ poller: borrowing Poller) -> ServerChange? {
    let generation = newGeneration()
    if let outcome = servers[index]?.startCheck(generation, now: now) { return finish(index, outcome, now) }
    schedule(index)
    let token = EventToken(.server, index: Int32(index), generation: generation)
    do throws(SystemError) {
      try servers[index]?.watch(poller, token)
      return nil
    } catch {
      return finish(index, .notMade("cannot wait for the check's result: \(error.cause)"), now)
    }
  }

  /// Ends all checks, and what they have started.
  mutating func close() {
    for index in servers.indices { servers[index]?.probe.close() }
    tryOut([], now: Clock.monotonic)
    scripts.waitForEnds()
  }

  /// Nobody has looked at the checks for that long: those on their way get as much more time.
  mutating func excuse(_ span: TimeSpan) {
    for index in servers.indices where servers[index]?.putOff(span) == true { schedule(index) }
    excuseTrials(span)
    controls.excuse(span)
  }

  /// A check's socket is ready, or scripts have ended.
  mutating func probeIsReady(_ event: PolledEvent, now: Instant) -> [ServerChange] {
    if event.token != ScriptRuns.token {
      let token: EventToken? = sockets.owner(of: event.token).map(EventToken.init)
      return token.flatMap { advanceCheck($0, event.readiness, now) }.map { [$0] } ?? []
    }
    return scripts.takeAll().compactMap { advanceCheck(EventToken(rawValue: $0), .read, now) }
  }

  private mutating func advanceCheck(_ token: EventToken, _ readiness: Readiness, _ now: Instant) -> ServerChange? {
    if token.index == Self.trialIndex {
      trialIsReady(token, readiness, now: now)
      return nil
    }
    if token.index == ControlProbes.tokenIndex {
      controls.advance(token, readiness, memory, now: now)
      return nil
    }
    let index = Int(token.index)
    guard servers.indices.contains(index), servers[index]?.isChecking(token) == true,
      let outcome = servers[index]?.probe.advance(readiness, now: now, memory)
    else { return nil }
    return finish(index, outcome, now)
  }

  private mutating func finish(_ index: Int, _ outcome: CheckOutcome, _ now: Instant) -> ServerChange? {
    servers[index]?.endCheck(outcome, now: now)
    note(outcome, now)
    markUnchecked(poolOf: index, by: outcome)
    servers[index]?.passedAt = if case .success = outcome { now } else { nil }
    if case .success = outcome, let place = servers[index]?.placeOfPool() { answeredAt[place] = now }
    defer { schedule(index) }
    let wasUp: Bool = servers[index]?.health.verdict == .up
    let settlesDoubt: Bool = servers[index]?.settleDoubt(by: outcome) == true
    guard let change = servers[index]?.health.handle(outcome, now: now) else {
      if case .success = outcome, servers[index]?.applyPendingOrder() == true { return orderChange(index) }
      if settlesDoubt { return ServerChange(index: index, cause: "a check has ended", isTold: false) }
      // Who waits for it may have somewhere to go by now.
      guard case .silence = outcome, isGone(index) else { return nil }
      return ServerChange(index: index, cause: "it is still unreachable", isTold: false)
    }
    servers[index]?.applyPendingOrder()
    if wasUp || change.verdict == .up { followSentinels(from: index, now) }
    // Checks that have seen it go down and come back know more than the failures before that.
    if change.verdict == .up { servers[index]?.traffic.restart() }
    defer { servers[index]?.isOneOfMany = false }
    // A server that has been a replica from the start is no news.
    if case .replica = outcome { return ServerChange(index: index, cause: change.cause, isTold: wasUp) }
    let isTold = change.verdict != .up || servers[index].map { !$0.isOneOfMany && !$0.isSilent } == true
    return ServerChange(index: index, cause: change.cause, isTold: isTold)
  }

  /// All servers change in one step, or the one that kept its pass longest would become the writer.
  private mutating func markUnchecked(poolOf index: Int, by outcome: CheckOutcome) {
    let isUnchecked: Bool = if case .notMade = outcome { servers[index]?.pool.balance == .one } else { false }
    guard servers[index]?.isUnchecked != isUnchecked, let place: Int = servers[index]?.placeOfPool() else { return }
    for slot in pools[place] { servers[slot]?.isUnchecked = isUnchecked }
  }

  /// One master's end is the next one's beginning, so the other servers' checks start anew.
  private mutating func followSentinels(from index: Int, _ now: Instant) {
    guard let server: RegisteredServer = servers[index], server.pool.check.login?.sentinels != nil else { return }
    for other in pools[server.poolPlace] where other != index && servers[other]?.health.verdict != .unknown {
      servers[other]?.probe.close()
      servers[other]?.health.checkNow(now)
      schedule(other)
    }
  }

  /// Has the member's servers checked at once. See `ServerDoubt`.
  mutating func doubtServers(of member: NodeName, now: Instant) -> [ServerChange] {
    var changes: [ServerChange] = []
    for index in servers.indices where servers[index]?.beginDoubt(about: member, now: now) == true {
      schedule(index)
      changes.append(ServerChange(index: index, cause: "its member is unreachable", isTold: false))
    }
    return changes
  }

  /// These have come together.
  mutating func tellLess(_ indices: [Int]) { for index in indices { servers[index]?.isOneOfMany = true } }

  /// What the look-ups have said. `news`: words for the servers of a name.
  mutating func apply(_ entries: [String: NameBook.Entry], news: [String: String]) -> [ServerChange] {
    var changes: [ServerChange] = []
    for index in servers.indices {
      guard let name = servers[index]?.dnsName else { continue }
      servers[index]?.follow(entries[name])
      guard servers[index]?.configuration.hostName != nil, var words = news[name] else { continue }
      if let server = servers[index], !server.succession.isEmpty {
        words += "; \(server.configuration.endpoint.address) is used until the new address passes its health check"
      }
      changes.append(ServerChange(index: index, cause: words))
    }
    return changes
  }

  /// What `status` shows of a server.
  func state(of index: Int) -> ServerState {
    guard let server = servers[index] else { return .down }
    if server.state != .up || !server.configuration.isBackup { return server.state }
    // An outlier counts here too, or its ejection would change the number of servers that are up.
    return hasOther(index) { $0.state == .up && !$0.configuration.isBackup } ? .backup : .up
  }

  /// Whether another server of the pool has a weight and passes the test.
  func hasOther(_ index: Int, where test: (RegisteredServer) -> Bool) -> Bool {
    guard let server = servers[index] else { return false }
    return pools[server.poolPlace].contains { slot in
      guard slot != index, let other = servers[slot] else { return false }
      return test(other) && other.configuration.weight > 0
    }
  }

  /// The ejected or unchecked servers of a pool that get its clients, since it has no others.
  func lastResorts(among slots: [Int]) -> Set<Int> {
    let weighted = slots.lazy.filter { servers[$0]?.configuration.weight ?? 0 > 0 }
    if weighted.contains(where: { servers[$0]?.availability == .up }) { return [] }
    return Set(weighted.filter { servers[$0]?.availability.isLastResort == true })
  }

  /// Whether the host of a server has gone, as far as checks can tell: it is down because nothing comes back, and another
  /// server of the pool has answered since that began, so that it is not this node that is cut off.
  func isGone(_ index: Int) -> Bool {
    guard let server = servers[index], server.health.verdict == .down, server.health.isSilent else { return false }
    return answeredAt[server.poolPlace] > server.health.silentSince
  }

  /// Takes the whole list of orders; servers that it does not name are ready.
  mutating func apply(_ orders: [ServerOrder], now: Instant) -> [ServerChange] {
    self.orders = orders.reduce(into: [:]) { $0[$1.pool, default: [:]][$1.server] = $1 }
    return followOrders(now: now)
  }

  private mutating func followOrders(now: Instant) -> [ServerChange] {
    var changes: [ServerChange] = []
    for index in servers.indices {
      guard let server = servers[index] else { continue }
      let (wanted, isSilent) = wanted(server)
      if server.isSilent != isSilent {
        servers[index]?.isSilent = isSilent
        changes.append(
          ServerChange(
            index: index, cause: isSilent ? "its agent is unreachable" : "its agent is reachable again",
            isTold: wanted == .ready && server.health.verdict != .down)
        )
      }
      if server.isStale != (orders[server.pool.name]?[server.configuration.name]?.isStale == true) {
        servers[index]?.isStale.toggle()
        let ends: Bool = !server.isStale && server.pool.onDown == .reset
        changes.append(ServerChange(index: index, cause: "it stays beyond max_lag, so its sessions end", isTold: ends))
      }
      if server.ordered == wanted { continue }
      servers[index]?.obey(wanted, now: now)
      schedule(index)
      changes.append(orderChange(index))
    }
    return changes
  }

  /// The events show an order once it applies.
  private func orderChange(_ index: Int) -> ServerChange {
    guard let server: RegisteredServer = servers[index] else { preconditionFailure("only servers get orders") }
    let cause: String =
      switch server.ordered {
      case .ready where server.health.verdict == .down:
        "set to ready, but its checks fail: \(server.health.lastCheck)"
      case .ready: "set to ready"
      case .drain: "set to drain"
      case .maint: "put into maintenance by an operator"
      }
    return ServerChange(index: index, cause: cause, isTold: server.pendingOrder == nil)
  }
}
