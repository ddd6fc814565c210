// Members that steer one VIP and also have a VIP with quorum, under rounds of faults. Each round ends with a calm.
//
// ARP     only a holder answers ARP. Two do so only until they hear each other, and never with quorum.
// SILENT  a killed or frozen member steers and accepts nothing new after its detection time, and is silent after 8 s.
// TUNNEL  nothing passes the tunnel for the VIP with quorum, or for another address.
// SURVIVE no connection is reset while its member is present. The faults decide presence here, not the members' views.
// ONCE    a packet is offered to each member at most once.
// FUSE    a killed or frozen member loses its route within the fuse's time.
// FLOW    after a calm every connection makes progress, also if a member stays dead.

import ClusterNode
import Election
import Membership
import Primitives
import Quorum
import Wire

package enum SteeringFault: String, CaseIterable, Sendable {
  case standbyAnswersARP = "standby-answers-arp"
  case steersWhileKept = "steers-while-kept"
  case keepsForever = "keeps-forever"
  case steersLeasedVIP = "steers-leased-vip"
  case takesAnyVIP = "takes-any-vip"
  case offersOnlyToReady = "offers-only-to-ready"
  case offersOnlyToReached = "offers-only-to-reached"
  /// Without `serve: all`: a member that was frozen or deaf has missed a holder.
  case offersOnlyToSeenHolders = "offers-only-to-seen-holders"
  case stalledRefuses = "stalled-refuses"
  case shutGateResets = "shut-gate-resets"
  case forgetsTried = "forgets-tried"
  case fuseWithoutTimer = "fuse-without-timer"
  case offersToTheDead = "offers-to-the-dead"
}

package final class SteeringSimulation {
  /// The first two have `serve: all`. With the last, only the holder announces and serves.
  enum Entry: CaseIterable { case arp, ecmp, bgp }

  final class Host {
    var kernel: SteeringKernel
    var elector: SteeringElector?
    var isDraining = false
    /// Since then it is frozen or without an elector.
    var stoppedAt: Instant?
    /// The work that waits for the end of a freeze.
    var backlog: [() -> Void] = []
    var detectionTime = TimeSpan.zero
    var fuseAt = Instant.longAgo
    var hasRoute = false
    var deafUntil = Instant.longAgo
    var muteUntil = Instant.longAgo
    var blocked = Instant.longAgo..<Instant.longAgo
    /// The last times at which its heartbeats did not pass, and at which it could count as absent.
    var unheardAt = Instant.longAgo
    var absentAt = Instant.longAgo

    init(kernel: SteeringKernel) { self.kernel = kernel }
  }

  struct Client {
    var flow: Int
    var owner: Int?
    var answeredAt: Instant
  }

  static let tick = TimeSpan.milliseconds(50)
  private static let lease = TimeSpan.seconds(1)

  package private(set) var violation: String?
  package private(set) var log: [String] = []
  /// The segments that reached their connection by an offer.
  package internal(set) var offerCount = 0

  let fault: SteeringFault?
  let entry: Entry
  var random: SeededRandom
  var hosts: [Host]
  var clients: [Client] = []
  /// The seats to which the router sends: those with a route, or the one in its ARP cache.
  var nextHops: UInt16 = 0
  var routerSalt: UInt64 = 0
  /// The last time at which the steered VIP had at most one responding holder, or heartbeats were lost.
  var undisputedAt = Instant.longAgo
  var hasEnded = false
  private(set) var now = Instant(nanoseconds: 1_000_000_000_000)
  private let seed: UInt64
  private let heartbeat: TimeSpan
  private let routerLag: TimeSpan
  private var queue = EventQueue<() -> Void>()
  private var effects = EffectBuffer()
  private var status = StatusSnapshot()
  private var buffer = [UInt8](repeating: 0, count: DatagramLayout.maximumByteCount)

  package init(seed: UInt64, fault: SteeringFault? = nil) {
    var random = SeededRandom(seed: seed)
    entry = Entry.allCases[Int(random.below(3))]
    heartbeat = .milliseconds(60 + Int64(random.below(100)))
    routerLag = .milliseconds(1 + Int64(random.below(80)))
    hosts = (0..<2 + Int(random.below(4))).map { Host(kernel: SteeringKernel(seat: $0, fault: fault)) }
    (self.seed, self.fault, self.random) = (seed, fault, random)
    note("\(hosts.count) members, entry by \(entry), heartbeats every \(heartbeat.milliseconds) ms")
    clients = (0..<12).map { Client(flow: $0, answeredAt: now) }
    for seat in hosts.indices { start(seat) }
    tick()
    after(.seconds(2)) { self.beginRound(left: 2) }
    while violation == nil, !hasEnded, let (time, work) = queue.pop() {
      now = Instant(nanoseconds: time)
      work()
    }
    // The pending work refers to this object.
    (queue, hosts) = (EventQueue(), [])
  }

  func after(_ span: TimeSpan, _ work: @escaping () -> Void) { queue.push(at: (now + span).nanoseconds, work) }
  func pick(_ count: Int) -> Int { Int(random.below(UInt64(count))) }
  func draw(upTo span: TimeSpan) -> TimeSpan { .microseconds(1 + Int64(random.below(UInt64(span.nanoseconds / 1000)))) }
  func note(_ text: String) { log.append("\(now.nanoseconds / 1000 - 1_000_000_000) us: \(text)") }
  func violate(_ name: String, _ text: String) {
    note(text)
    violation = violation ?? "\(name) in seed \(seed): \(text)"
  }

  private func tick() {
    after(Self.tick) { self.tick() }
    for seat in hosts.indices {
      if hosts[seat].stoppedAt == nil, let elector = hosts[seat].elector { runNetlinkThread(seat, elector) }
      if now >= hosts[seat].fuseAt, fault != .fuseWithoutTimer { setRoute(seat, exists: false) }
      observe(seat)
    }
    for _ in 0..<3 { send(clients[pick(clients.count)]) }
    if random.chance(1, in: 10) { reconnect(pick(clients.count)) }
    if random.chance(1, in: 4) { sendStray() }
  }

  // MARK: The electors

  func start(_ seat: Int) {
    note("n\(seat + 1) starts")
    let names = hosts.indices.compactMap { NodeName("n\($0 + 1)") }
    let configuration = ClusterConfiguration(
      clusterName: "sim", node: names[seat], heartbeat: heartbeat, aloneAfter: .seconds(1),
      members: names.map { .init(name: $0) },
      vips: [.init(name: "app", isGated: true), .init(name: "db", isGated: true, lease: Self.lease)])
    let voters = VotersDocument(settled: names.enumerated().map { Voter(name: $1, folder: UInt64($0 + 1)) })
    let standing = VoterStanding(
      folder: UInt64(seat + 1), longest: Self.lease,
      accepted: AcceptedDocument(ballot: Ballot(counter: 1), document: voters))
    hosts[seat].kernel.slots = SteeringKernel(seat: seat, fault: fault).slots
    hosts[seat].elector = SteeringElector(configuration, hasShares: entry != .bgp, seed: random.next(), now: now)
    hosts[seat].stoppedAt = nil
    wake(seat) { [self] in
      $0.node.handle(.draining(hosts[seat].isDraining), now: now, effects: &effects)
      $0.node.adopt(standing, now: now, effects: &effects)
      runNetlinkThread(seat, $0)
    }
  }

  func command(_ seat: Int, _ command: Command, after delay: TimeSpan = .zero) {
    after(delay) { [self, elector = hosts[seat].elector] in
      guard elector === hosts[seat].elector else { return }
      wake(seat) { [self] in $0.node.handle(command, now: now, effects: &effects) }
    }
  }

  /// One pass of the heartbeat thread.
  func wake(_ seat: Int, _ input: @escaping (SteeringElector) -> Void = { _ in }) {
    guard let elector = hosts[seat].elector else { return }
    guard hosts[seat].stoppedAt == nil else { return hosts[seat].backlog.append { input(elector) } }
    if now >= elector.openUntil {
      elector.node.handle(.silenced, now: now, effects: &effects)
      carryOut(seat, elector)
    }
    for work in exchange(&hosts[seat].backlog, with: []) {
      work()
      carryOut(seat, elector)
    }
    input(elector)
    elector.node.advance(now: now, effects: &effects)
    carryOut(seat, elector)
    guard hosts[seat].elector != nil else { return }
    hosts[seat].kernel.slots[1].open = elector.node.leaseEnd(SteeringElector.leasedVIP) ?? .longAgo
    checkARP(seat, elector)
    let due = max(elector.node.nextDeadline, now + .microseconds(50))
    guard due < elector.wakeAt || elector.wakeAt <= now else { return }
    elector.wakeAt = due
    after(due - now) { if elector.wakeAt == due { self.wake(seat) } }
  }

  private func carryOut(_ seat: Int, _ elector: SteeringElector) {
    var hasNews = false
    for effect in effects.effects where hosts[seat].elector != nil {
      switch effect {
      case .send: sendHeartbeat(seat, elector)
      case .acquire(let vip, let cause):
        command(seat, .addressResult(vip, ok: true), after: draw(upTo: .milliseconds(5)))
        guard vip == SteeringElector.vip else { continue }
        note("n\(seat + 1) acquires: \(cause)")
        elector.acquire(&hosts[seat].kernel)
        sendBurst()
      case .release(let vip, let cause):
        hosts[seat].kernel.slots[vip.value].open = .longAgo
        command(seat, .addressRemoved(vip), after: draw(upTo: .milliseconds(5)))
        guard vip == SteeringElector.vip else { continue }
        note("n\(seat + 1) releases\(elector.isKeeping ? " and keeps its connections" : ""): \(cause)")
        elector.shut(&hosts[seat].kernel)
        if cause.isPlanned { elector.lingersUntil = now + SteeringElector.routeOverlap }
        // A failover removes the address. After a planned move with a working tunnel, the connections must go on.
        if entry == .bgp, !elector.isKeeping, !cause.isPlanned || elector.isLeaving || lacksTunnel {
          hosts[seat].kernel.sockets = []
        }
      case .keepConnections: elector.keepConnections(&hosts[seat].kernel, now: now)
      case .handoverStarting(let vip, _, _): command(seat, .handoverReady(vip), after: draw(upTo: .milliseconds(5)))
      case .announce(SteeringElector.vip) where entry == .arp: after(routerLag) { self.nextHops = 1 << seat }
      case .event: hasNews = true
      case .exit: end(seat, for: draw(upTo: .seconds(2)))
      default: break
      }
    }
    effects.removeAll()
    guard hasNews else { return }
    after(draw(upTo: .milliseconds(1))) { [self] in
      if hosts[seat].elector === elector, hosts[seat].stoppedAt == nil {
        runNetlinkThread(seat, elector, hasNews: true)
      }
    }
  }

  private func sendHeartbeat(_ seat: Int, _ elector: SteeringElector) {
    let length = buffer.withUnsafeMutableBytes { elector.node.encodeDatagram(into: $0, now: now) }
    let (bytes, destinations) = (Array(buffer[..<length]), elector.node.destinations)
    elector.refresh(&hosts[seat].kernel, now: now)
    hosts[seat].detectionTime = elector.node.detectionTime
    guard now >= hosts[seat].muteUntil else { return }
    after(.microseconds(200)) { [self] in
      for other in hosts.indices where other != seat && now >= hosts[other].deafUntil {
        guard destinations.group || destinations.members[0] >> UInt64(other) & 1 == 1 else { continue }
        wake(other) { [self, stamp = now, arrival = Arrival(path: 0, isMulticast: destinations.group)] receiver in
          bytes.withUnsafeBytes {
            receiver.node.receive($0, over: arrival, receivedAt: stamp, now: now, effects: &effects)
          }
        }
      }
    }
  }

  private func runNetlinkThread(_ seat: Int, _ elector: SteeringElector, hasNews: Bool = false) {
    if hasNews || now >= elector.probeAt { elector.noteTunnelPeers(using: &status, now: now) }
    if elector.updateTunnel(&hosts[seat].kernel, now: now), now < hosts[seat].kernel.alive {
      for other in hosts.indices where tunnelCarries(seat, other) && now < hosts[other].kernel.alive {
        elector.responded |= 1 << other
      }
    }
    if elector.isKeeping { hosts[seat].kernel.steered.keep = now + SteeringElector.keptAtOnce }
    hosts[seat].fuseAt = now + max(.seconds(1), hosts[seat].detectionTime * 4)
    setRoute(seat, exists: elector.wantsRoute(hosts[seat].kernel, now: now))
    let keeps = entry == .bgp && hosts[seat].kernel.reached != 0
    guard exchange(&elector.configuration.vips[0].keepsConnections, with: keeps) != keeps else { return }
    wake(seat) { [self] in
      $0.node.reconfigure($0.configuration, authenticator: SimulatedAuthenticator(key: 1), now: now, effects: &effects)
    }
  }

  func setRoute(_ seat: Int, exists: Bool) {
    guard entry != .arp, exchange(&hosts[seat].hasRoute, with: exists) != exists else { return }
    after(routerLag) { [self] in nextHops = exists ? nextHops | 1 << seat : nextHops & ~(1 << seat) }
  }
}
