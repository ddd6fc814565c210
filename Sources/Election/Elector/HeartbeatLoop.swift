// The heartbeat thread: waits, drains the socket, lets the node judge, carries out what it says. Makes no call that blocks
// and allocates nothing once it runs (a reload does). Everything slow goes to the hands by a ring.

import ClusterNode
import Control
import Cryptography
import Election
import Kernel
import Membership
import Primitives
import Synchronization
import Wire

struct HeartbeatLoop: ~Copyable {
  /// The page's beat moves at least this often, whatever the heartbeat interval: the guardian judges after 50 ms.
  static let beatInterval = TimeSpan.milliseconds(15)
  /// A periodic status may come this much earlier or twice as much later, so that it needs no wake-up of its own.
  static let statusLead = beatInterval / 3
  /// How often the hands get a status without an event. One of many VIPs costs more, so it comes less often.
  static func statusInterval(vips: Int) -> TimeSpan { .milliseconds(250) * Int64(min(max(1, vips / 50), 4)) }
  /// The timer never fires sooner than this after it was armed, so that no mistake can spin a real-time thread.
  static let shortestWait = TimeSpan.microseconds(20)
  /// Batches taken at one wake-up; a flood beyond it waits for the next, so that heartbeats go out meanwhile.
  static let maximumBatches = 16
  /// Room in the ring that announcements and events leave free for additions and removals of addresses.
  static let reservedOrders = ElectorShared.handsRingCapacity / 2

  private enum Token: UInt64 { case timer = 1, socket, orders, bell }

  private var node: ClusterNode<HeartbeatAuthenticator>
  private let shared: ElectorShared
  private let page: SharedMemory
  private let poller: Poller
  /// Watches the bells instead of the paths' sockets.
  private let lazyPoller: Poller
  private var bells: Bells
  private var lazyReading = LazyReading()
  private let timer: Timer
  private var batch = DatagramBatch()
  private var effects = EffectBuffer()
  private var ways: PeerWays
  private var refusals = Refusals()
  private let buffer: UnsafeMutableRawBufferPointer
  private var times: ReceiveTimes
  private var gate: GateRefresh
  /// When this wake-up began, on the gate's clock: what the node decides now, it decides as of then.
  private var wokeAt = Instant(nanoseconds: 0)
  private var armedAt = Instant.distantFuture
  private var statusDueAt: Instant
  /// A status is due, but the hands have not read the last one.
  private var statusRetryAt = Instant.distantFuture
  private var statusInterval: TimeSpan
  /// A host may pause only this thread's core. The watchdog must not kill the elector for that.
  private var pauseTolerance: TimeSpan
  private var beat: UInt64 = 0
  private var counters = ShellCounters()
  /// Members whose software version the hands know.
  private var versionsTold: UInt64 = 0
  /// Releases that found the ring full, how many of each VIP; tried again at each wake-up.
  private var releasesOwed = [Int](repeating: 0, count: VIPIndex.limit)
  private var owesReleases = false
  /// A table of names that found the ring full. Nothing else is said before it.
  private var namesOwed: NameTable?
  /// The last configuration that was taken over, until the hands hear of that.
  private var revisionOwed: UInt64?
  private var wantsToEnd = false
  private var ended = false

  init(
    node: consuming ClusterNode<HeartbeatAuthenticator>, shared: ElectorShared, page: consuming SharedMemory,
    plan: ElectorPlan, gate: GateRefresh
  ) throws(SystemError) {
    let poller = try Poller(capacity: 8)
    let timer = try Timer()
    try poller.add(timer.descriptor.raw, .read, token: Token.timer.rawValue)
    for path in shared.paths { try poller.add(path.socket.descriptor.raw, .read, token: Token.socket.rawValue) }
    try poller.add(shared.nodeWakeUp.descriptor.raw, .read, token: Token.orders.rawValue)
    let lazyPoller = try Poller(capacity: 8)
    try lazyPoller.add(timer.descriptor.raw, .read, token: Token.timer.rawValue)
    try lazyPoller.add(shared.nodeWakeUp.descriptor.raw, .read, token: Token.orders.rawValue)
    var bells = Bells(plan.configuration, token: Token.bell.rawValue)
    bells.follow(usesLeases: node.usesLeases, in: lazyPoller)
    self.bells = bells
    self.lazyPoller = lazyPoller
    ways = PeerWays(of: node, plan: plan)
    self.node = node
    self.shared = shared
    self.page = page
    self.gate = gate
    self.poller = poller
    self.timer = timer
    buffer = .allocate(byteCount: DatagramLayout.maximumByteCount, alignment: 16)
    buffer.initializeMemory(as: UInt8.self, repeating: 0)
    times = ReceiveTimes(now: Clock.monotonic)
    statusDueAt = Instant(nanoseconds: 0)
    statusInterval = Self.statusInterval(vips: plan.cluster.vips.count)
    pauseTolerance = plan.configuration.pauseTolerance ?? .zero
    store(self.node.bootID.high, .bootHigh)
    store(self.node.bootID.low, .bootLow)
    store(self.node.nextSequence, .nextSequence)
    store(UInt64(self.node.detectionTime.nanoseconds), .detectionNanoseconds)
    store(UInt64(Clock.monotonic.nanoseconds), .beat)
    store(ElectorPage.magic, .magic)
  }

  deinit { buffer.deallocate() }

  private func store(_ value: UInt64, _ word: ElectorPage.Word) { page.store(value, in: word.rawValue) }

  /// Runs until the node has handed everything over.
  mutating func run() {
    while !ended {
      wakeUp()
      if ended { break }
      let now = Clock.monotonic
      var next = min(node.nextDeadline, min(statusRetryAt, now + Self.beatInterval))
      next = max(next, now + Self.shortestWait)
      if next != armedAt {
        timer.arm(at: next)
        armedAt = next
      }
      let isLazy = bells.areOpen && node.isCalm && lazyReading.isAllowed(now: now)
      if isLazy ? wait(on: lazyPoller) : wait(on: poller) { lazyReading.noteBell(now: Clock.monotonic) }
    }
  }

  /// True if a bell has rung. The timer is cleared by arming it again, and a socket by draining it.
  private func wait(on poller: borrowing Poller) -> Bool {
    var hasRung = false
    for index in 0..<poller.wait(timeout: nil) {
      if poller.token(index) == Token.orders.rawValue { shared.nodeWakeUp.clear() }
      if poller.token(index) == Token.bell.rawValue { hasRung = true }
    }
    if hasRung { bells.clear() }
    return hasRung
  }

  /// One pass: datagrams, orders, time, and what follows from them. One reading of the clock serves it all, so that the
  /// node sees one wake-up, however much had gathered.
  private mutating func wakeUp() {
    let now = Clock.monotonic
    wokeAt = Clock.boot
    node.noteBootClock(wokeAt, now: now)
    if gate.hasLapsed(at: wokeAt) {
      node.handle(.silenced, now: now, effects: &effects)
      carryOut(now: now)
    }
    let heardAll = drainSockets(now: now, unixNow: Clock.unixNanoseconds)
    while let order = shared.toNode.pop() { take(order, now: now) }
    node.advance(now: now, heardAll: heardAll, effects: &effects)
    carryOut(now: now)
    if node.takeLeaseNews() { gate.refreshLeases(node) }
    gate.steering.followSuccessors(node, now: now, bootNow: wokeAt)
    if owesReleases { payReleases() }
    if let revision = revisionOwed, push(.reconfigured(revision: revision)) {
      revisionOwed = nil
      shared.handsWakeUp.signal()
    }
    offerStatus(now: now)
    if wantsToEnd, !owesReleases, push(.exit) {
      ended = true
      shared.handsWakeUp.signal()
    }
    beat &+= 1
    shared.beat.store(beat, ordering: .relaxed)
    store(UInt64(max(node.detectionTime, pauseTolerance).nanoseconds), .detectionNanoseconds)
    store(UInt64(now.nanoseconds), .beat)
  }

  /// Everything that has arrived is known before any timer is judged. False if more waits than is taken at once.
  private mutating func drainSockets(now: Instant, unixNow: Int64) -> Bool {
    var heardAll = true
    for path in shared.paths.indices where !drain(path, now: now, unixNow: unixNow) { heardAll = false }
    if heardAll { times.drained(at: now) } else { counters.floods &+= 1 }
    return heardAll
  }

  private mutating func drain(_ path: Int, now: Instant, unixNow: Int64) -> Bool {
    for _ in 0..<Self.maximumBatches {
      let count = batch.receive(from: shared.paths[path].socket)
      lazyReading.noteDatagrams(count, now: now)
      for index in 0..<count {
        let datagram = batch[index]
        let receivedAt = times.instant(stamp: datagram.stampUnixNanoseconds, unixNow: unixNow, now: now)
        node.receive(
          datagram.bytes, over: Arrival(path: path, isMulticast: datagram.isMulticast), receivedAt: receivedAt,
          now: now, effects: &effects)
        if !effects.isEmpty { carryOut(now: now) }
      }
      if count < DatagramBatch.capacity { return true }
    }
    return false
  }

  private mutating func take(_ order: NodeOrder, now: Instant) {
    switch order {
    case .command(let command): node.handle(command, now: now, effects: &effects)
    case .voters(let standing): node.adopt(standing, now: now, effects: &effects)
    case .reconfigure(let plan, let revision):
      node.reconfigure(plan.cluster, authenticator: plan.authenticator, now: now, effects: &effects)
      ways = PeerWays(of: node, plan: plan, before: ways)
      bells.follow(usesLeases: node.usesLeases, in: lazyPoller)
      // A new bell has missed the datagrams since this pass read the sockets.
      lazyReading.noteBell(now: now)
      statusInterval = Self.statusInterval(vips: plan.cluster.vips.count)
      pauseTolerance = plan.configuration.pauseTolerance ?? .zero
      // Slots that fall away are released under their old names first; what new ones stand for is known before anything
      // is acquired.
      carryOut(now: now)
      if owesReleases { payReleases() }
      namesOwed = NameTable(of: node, configuration: plan.configuration)
      if !payNames() { counters.lostOrders &+= 1 }
      versionsTold = 0
      gate.assign(node, plan)
      revisionOwed = revision ?? revisionOwed
    }
    // A status report would delay the holder's response, and any machine on the network can cause this notice.
    if case .command(.announcedElsewhere) = order {} else { statusDueAt = now }
    carryOut(now: now)
  }

  /// Carries out what the node said, in order.
  private mutating func carryOut(now: Instant) {
    var position = 0
    var wakesHands = false
    // Answers to effects that could not be passed on may add effects at the end.
    while position < effects.count {
      let effect = effects[position]
      position += 1
      if case .send = effect {
        send(now: now)
        continue
      }
      wakesHands = true
      pass(effect, now: now)
    }
    effects.removeAll()
    if wakesHands { shared.handsWakeUp.signal() }
  }

  private mutating func send(now: Instant) {
    // Stopped since it woke, for so long that others have taken over: what it decided then must not be said now.
    guard Clock.monotonic - now < node.answeringTime else { return }
    let count = node.encodeDatagram(into: buffer, now: now)
    // A guardian that resigns for us from here on must use a later sequence.
    store(node.nextSequence, .nextSequence)
    let datagram = UnsafeMutableRawBufferPointer(rebasing: buffer[..<count])
    transmit(UnsafeRawBufferPointer(datagram))
    if node.signCopy(datagram) { transmit(UnsafeRawBufferPointer(datagram)) }
  }

  private mutating func transmit(_ datagram: UnsafeRawBufferPointer) {
    let destinations = node.destinations
    var reachesGroup = false
    var reached: UInt64 = 0
    var isRefused = false
    for path in shared.paths.indices {
      if destinations.group {
        let code = shared.paths[path].socket.send(datagram)
        if hasLeft(code) { reachesGroup = true } else if code != SystemError.tryAgain { isRefused = true }
      }
      var left = destinations.members[path]
      while left != 0 {
        let slot = left.trailingZeroBitCount
        left &= left - 1
        guard let way = ways.member(slot, path: path), let own = ways.own(path: path) else { continue }
        let code = way.send(datagram, from: own, over: shared.paths[path])
        let member: UInt64 = 1 << UInt64(slot)
        // Earlier ones wait for an address that does not answer: of a member that is dead that is no news.
        if code == SystemError.tryAgain, destinations.living & member == 0 { continue }
        if hasLeft(code) { reached |= member } else if code != SystemError.tryAgain { isRefused = true }
      }
    }
    if refusals.isSaid(destinations, toGroup: reachesGroup, toMembers: reached, isRefused: isRefused) {
      gate.refresh(node, sentAt: wokeAt)
    }
  }

  /// Counts a refusal.
  private mutating func hasLeft(_ code: Int32) -> Bool {
    guard code != 0 else { return true }
    counters.refusedSends &+= 1
    counters.lastSendError = code
    return false
  }

  private mutating func pass(_ effect: Effect, now: Instant) {
    switch effect {
    case .send: break
    case .acquire(let vip, _):
      gate.acquire(vip, now: wokeAt)
      payReleases(of: vip.value)
      // One that is lost is not answered: an answer now would be taken for that to an earlier one. The node's deadline for it
      // passes, and the release that follows settles the accounts.
      if releasesOwed[vip.value] > 0 || !push(.acquire(vip)) { counters.lostOrders &+= 1 }
    case .release(let vip, _):
      gate.shut(vip)
      payReleases(of: vip.value)
      if releasesOwed[vip.value] > 0 || !push(.release(vip)) {
        counters.lostOrders &+= 1
        releasesOwed[vip.value] += 1
        owesReleases = true
      }
    case .keepConnections(let vip, let gently):
      gate.keepConnections(vip, now: wokeAt)
      tellHands(.keepConnections(vip, gently: gently))
    case .passUnknown(let vip, let member): gate.passUnknown(vip, to: member)
    case .resumeForwarding(let vip, let member): gate.resumeForwarding(vip, to: member, now: wokeAt)
    case .redirectUnknown(let vip, let member): gate.redirectUnknown(vip, to: member)
    case .announce(let vip): tellHands(.announce(vip))
    case .handoverStarting(let vip, let member, let deadline):
      tellHands(.handoverStarting(vip, to: member, deadline: deadline))
    case .handoverCancelled(let vip): tellHands(.handoverCancelled(vip))
    case .moveRefused(let vip, let refusal): tellHands(.moveRefused(vip, refusal))
    case .shutService(let service): gate.shutService(service)
    // The agent must know.
    case .lease(let thing, let number): if !push(.lease(thing, number: number)) { counters.lostOrders &+= 1 }
    case .event(let event):
      if case .memberDead(let member) = event.kind { versionsTold &= ~(1 << UInt64(member.value)) }
      if case .vipHeldBy(let vip, _) = event.kind { gate.noteOtherHolder(of: vip, now: wokeAt) }
      tellHands(.event(event, at: now))
    case .exit: wantsToEnd = true
    }
    if case .announce = effect {} else { statusDueAt = now }
  }

  /// Passes on what may be lost when the hands are far behind; the loss is counted, and shown by `status`.
  private mutating func tellHands(_ order: HandsOrder) {
    if shared.toHands.free <= Self.reservedOrders || !push(order) { counters.lostOrders &+= 1 }
  }

  /// Under the right names, or not at all.
  private mutating func push(_ order: HandsOrder) -> Bool { payNames() && shared.toHands.push(order) }

  private mutating func payNames() -> Bool {
    guard let names = namesOwed else { return true }
    guard shared.toHands.push(.names(names)) else { return false }
    namesOwed = nil
    shared.handsWakeUp.signal()
    return true
  }

  private mutating func payReleases() {
    owesReleases = false
    for slot in 0..<VIPIndex.limit {
      payReleases(of: slot)
      if releasesOwed[slot] > 0 { owesReleases = true }
    }
    shared.handsWakeUp.signal()
  }

  private mutating func payReleases(of slot: Int) {
    while releasesOwed[slot] > 0, push(.release(VIPIndex(slot))) { releasesOwed[slot] -= 1 }
  }

  /// Gives the hands a picture of the node when one is due and they have read the last.
  private mutating func offerStatus(now: Instant) {
    guard now >= statusDueAt else { return }
    let status = shared.status
    guard status.isFree else {
      statusRetryAt = now + .milliseconds(1)
      return
    }
    statusRetryAt = .distantFuture
    node.snapshot(into: &status.snapshot, now: now)
    var reason = 0
    while reason < StatusExchange.reasonCount, let name = DropReason(rawValue: reason) {
      status.dropped[reason] = node.dropped[name]
      reason += 1
    }
    status.shell = counters
    for slot in 0..<MemberIndex.limit where versionsTold & (1 << UInt64(slot)) == 0 {
      guard status.snapshot.members[slot].isConfigured, let text = node.softwareVersion(MemberIndex(slot)) else {
        continue
      }
      versionsTold |= 1 << UInt64(slot)
      tellHands(.softwareVersion(MemberIndex(slot), text))
    }
    status.offer()
    statusDueAt = now + statusInterval - Self.statusLead
    shared.handsWakeUp.signal()
  }
}
