// Services in a simulated cluster, to prove their record: databases that replicate, agents that crash, messages that come late. During
// the chaos leases exclude nobody: any number of nodes may believe that they have it. Then everything heals, leases hold, and the
// service must have a leader again, with every copy.
//
// The invariant: whatever a client was told, or has read, is in the data of every later leader.

internal import Primitives
package import Services

/// Promises that the nodes rely on, broken on purpose.
package enum ServiceWorldFault: String, CaseIterable, Sendable {
  /// A voter forgets its promise when it restarts, or its record.
  case forgetsPromises = "forgets-promises"
  case forgetsRecords = "forgets-records"
  /// A copy that still replays after a restart tells a position.
  case believesReplay = "believes-replay"
  /// A restored dump sets the marks of the terms back.
  case marksInDumps = "marks-in-dumps"
  /// A removed service keeps its record, and a rebuild overwrites work by hand.
  case keepsRemovedRecords = "keeps-removed-records"
  /// A rebuild overwrites work by hand.
  case overwritesOwnWrites = "overwrites-own-writes"
  /// A replica connects by itself to a leader that has restarted.
  case reconnectsUncompared = "reconnects-uncompared"
  /// A replica that ran as a primary credits its own entries to the last leader's term.
  case creditsHandWrites = "credits-hand-writes"
  /// A leader drops its last synchronous replica, although the service is strict.
  case continuesAlone = "continues-alone"
}

package struct ServiceSimulationSetup: Sendable {
  package var seed: UInt64
  package var rounds = 3
  package var faults: ServiceFaults = []
  package var worldFault: ServiceWorldFault?
  package var keepsLog = false

  package init(seed: UInt64) { self.seed = seed }
}

package struct ServiceTotals: Hashable, Sendable {
  package var histories = 0
  package var writes = 0
  package var acknowledged = 0
  package var promotions = 0
  package var openings = 0
  package var rebuilds = 0
  package var changes = 0
  package var crashes = 0
  package var restores = 0
  package var recoveries: Int = 0
  package var removals = 0
  package var renames: Int = 0
  package var questions = 0
  package var startsByHand: Int = 0
  /// Of `resume --from` during a pause: how often the node led, and how often the pause stayed.
  package var resumes: Int = 0
  package var keptPauses: Int = 0

  package init() {}

  package mutating func add(_ other: ServiceTotals) {
    histories += other.histories
    writes += other.writes
    acknowledged += other.acknowledged
    promotions += other.promotions
    openings += other.openings
    rebuilds += other.rebuilds
    changes += other.changes
    crashes += other.crashes
    restores += other.restores
    recoveries += other.recoveries
    removals += other.removals
    renames += other.renames
    questions += other.questions
    startsByHand += other.startsByHand
    resumes += other.resumes
    keptPauses += other.keptPauses
  }

  package var line: String {
    "histories \(histories): writes \(writes), acknowledged \(acknowledged), promotions \(promotions), gates opened "
      + "\(openings), rebuilds \(rebuilds), changes of who acknowledges \(changes), crashes \(crashes), restores \(restores), "
      + "removals \(removals), renames \(renames), starts by hand \(startsByHand), questions about work by hand \(questions), "
      + "resumes \(resumes), kept pauses \(keptPauses), recoveries \(recoveries)"
  }
}

package struct ServiceOutcome: Sendable {
  package var totals: ServiceTotals
  package var violation: String?
  package var log: [String]
}

enum ServiceWorldEvent {
  /// Stale unless `generation` is the node's.
  case wake(node: Int, generation: Int)
  case arrive(ServiceMessage, from: Int, to: Int)
  /// The hook touches the database; its answer comes later.
  case act(Hook, node: Int, run: Int)
  case finish(Hook, HookOutcome, CopyReport?, node: Int, run: Int)
  case startAgent(node: Int)
  /// Writes, replication, and during the chaos leases and faults.
  case step
}

struct ServiceHost {
  var name: NodeName
  /// Nil while the agent is down.
  var service: ServiceNode?
  var disk = RecordVoter()
  var watermark: Watermark?
  var snapshot: ServiceSnapshot?
  var pause: StoredPause = StoredPause()
  /// Nil at a witness.
  var database: SimulatedDatabase?
  var isGateOpen = false
  /// Everything up to here was shown to clients under this leader.
  var shown = 0
  /// The length of a leader's log at its promotion.
  var floor = 0
  var stands = false
  var hasLease = false
  var account: LeaseAccount = LeaseAccount()
  /// Counts starts of the agent, so that answers to an earlier one are dropped.
  var run = 0
  /// Counts starts of the machine: an agent that starts beside a stopped database has been through one.
  var boot: Int = 0
  var generation = 0
}

package struct ServiceSimulation {
  let setup: ServiceSimulationSetup
  var random: SeededRandom
  var hosts: [ServiceHost] = []
  var service: ServiceSetup
  var queue = EventQueue<ServiceWorldEvent>()
  var now: Int64 = 0
  var isHealed = true
  /// Bit per node.
  var cut: [UInt64]
  var lateness: Int64 = 1_000_000
  var loss: UInt64 = 0
  var nextNumber = 1
  /// Numbers of entries that a client knows of.
  var known: Set<Int> = []
  /// The newest term under which a gate was opened, and where.
  var newest: (term: Term, node: Int)?
  /// The service has had all its replicas once.
  var hasRested: Bool = false
  var restore: ServiceRestore?
  /// Numbers of entries that some disk must keep until an operator gives them up.
  var stranded: Set<Int> = []
  var resumption: ServiceResumption?
  var totals = ServiceTotals()
  var violation: String?
  var log: [String] = []

  package static func run(_ setup: ServiceSimulationSetup) -> ServiceOutcome {
    var simulation = ServiceSimulation(setup)
    simulation.run()
    return ServiceOutcome(totals: simulation.totals, violation: simulation.violation, log: simulation.log)
  }

  private init(_ setup: ServiceSimulationSetup) {
    self.setup = setup
    random = SeededRandom(seed: setup.seed)
    let databases = 2 + Int(random.below(3))
    let witnesses = databases == 2 ? 1 : Int(random.below(2))
    let names = (1...(databases + witnesses)).map { NodeName("n\($0)")! }
    service = ServiceSetup(
      voters: VoterLists(names), databases: Array(names.prefix(databases)),
      synchronous: random.chance(1, in: 3) ? Int(random.below(UInt64(databases))) : nil)
    service.every = .milliseconds(50)
    service.retry = .milliseconds(10)
    service.patience = .milliseconds(400)
    if setup.seed % 4 == 0 { (service.order, service.failback) = (service.databases, .milliseconds(100)) }
    service.reportTimeout = .seconds(1)
    // With the usual grace period, two primaries run side by side for most of a chaos.
    if setup.seed % 13 < 7 { service.scaleGracePeriods() }
    service.comparisonTimeout = .seconds(2)
    service.marksEachStart = setup.seed % 3 != 0
    if setup.seed % 7 == 0, databases > 2 {
      service.neverLeading = [names[databases - 1]]
      service.synchronous = min(service.synchronous, databases - 2)
    }
    service.isStrict = setup.seed % 5 == 0 && service.synchronous > 0
    let isOfThree: Bool = databases - service.neverLeading.count >= 3 && service.synchronous > 0
    service.keepsReplica = service.isStrict || isOfThree && setup.seed % 5 >= 3
    cut = Array(repeating: 0, count: names.count)
    totals.histories = 1
    // At most one of them has been in use.
    let used = Int(random.below(UInt64(databases + 1)))
    for (index, name) in names.enumerated() {
      var host = ServiceHost(name: name)
      if index < databases {
        host.database = SimulatedDatabase(identity: "id\(index)")
        if index == used, !service.neverLeading.contains(name) {
          host.database!.log = (0..<3).map { SimulatedDatabase.Entry(term: nil, number: -1 - $0) }
        }
      }
      hosts.append(host)
      queue.push(at: Int64(index), .startAgent(node: index))
    }
    queue.push(at: 0, .step)
  }

  private mutating func run() {
    rest()
    hasRested = true
    for _ in 1..<setup.rounds where violation == nil {
      isHealed = false
      note("--- chaos")
      go(for: 1_500_000_000)
      rest()
    }
    // A replica that runs as a primary must be demoted while the last leader stands, or it never confirms that leader's data.
    service.scaleGracePeriods()
    renewSetups()
    // A failback would let another node lead, and then the replicas no longer blame the restored one.
    if service.failback == nil { restoreAfterPowerCut() }
    workByHand()
    if setup.seed % 4 == 1 { return removeOneByOne() }
    resumeAfterRestore()
    if service.failback != nil { recoverFromLostMajority() }
  }

  mutating func heal() {
    note("--- heal")
    isHealed = true
    cut = cut.map { _ in 0 }
    loss = 0
    lateness = 1_000_000
    for node in hosts.indices {
      if hosts[node].service == nil { start(node) } else { tell(node, .draining(false)) }
    }
  }

  /// Heals, and wants a leader with every copy.
  mutating func rest() {
    guard violation == nil else { return }
    heal()
    for _ in 0..<60 {
      go(for: 250_000_000)
      if violation != nil || isWell { return }
    }
    // In an agent, a deposed primary is demoted before its next turn with the lease. The usual grace period outlasts simulated turns.
    if service.gracePeriod > service.patience {
      service.scaleGracePeriods()
      renewSetups()
      return rest()
    }
    let state = hosts.map {
      "\($0.name) \($0.service?.shortage?.words ?? "") \($0.database.map { "\($0.role)" } ?? "")"
    }
    fail("no leader with every copy after 15 s: \(state)")
  }

  /// One leads, every copy counts, and all that was written is acknowledged.
  var isWell: Bool {
    guard let leader = hosts.firstIndex(where: { $0.isGateOpen }), hosts.count(where: \.isGateOpen) == 1,
      case .leading(let leadership)? = hosts[leader].service?.phase, let database = hosts[leader].database
    else { return false }
    return leadership.registered.record.copies == service.databases.filter { !service.neverLeading.contains($0) }
      && leadership.registered.record.acknowledgements == service.synchronous && leadership.next == nil
      && hosts.allSatisfy {
        $0.database.map { $0.log.count == database.log.count && $0.common(with: database) == $0.log.count } ?? true
      }
  }

  mutating func go(for length: Int64) {
    let end = now + length
    while violation == nil, let (time, event) = queue.pop() {
      now = time
      handle(event)
      if now >= end { return }
    }
  }

  private mutating func handle(_ event: ServiceWorldEvent) {
    switch event {
    case .wake(let node, let generation) where hosts[node].generation == generation: tell(node, .tick)
    case .wake: break
    case .arrive(let message, let from, let to):
      guard isConnected(from, to) else { break }
      answerAfterEnd(message, from: from, to: to)
      tell(to, .message(message, from: hosts[from].name))
    case .act(let hook, let node, let run): act(hook, node, run)
    case .finish(let hook, let outcome, let report, let node, let run) where hosts[node].run == run:
      tell(node, .hookEnded(hook, outcome, report))
      guard restore == nil, setup.worldFault == nil, setup.faults.isEmpty, let service = hosts[node].service else {
        break
      }
      if service.evidence.knowsLostWrites { fail("n\(node + 1) reports lost writes, and no disk was restored") }
      if service.evidence.hasOwnWrites, totals.removals + totals.questions == 0, stranded.isEmpty {
        fail("n\(node + 1) asks for consent, and nobody has worked by hand")
      }
    case .finish: break
    case .startAgent(let node): if hosts[node].service == nil { start(node) }
    case .step:
      step()
      queue.push(at: now + 500_000 + Int64(random.below(3_000_000)), .step)
    }
  }

  // MARK: Nodes

  func isConnected(_ from: Int, _ to: Int) -> Bool { cut[from] >> UInt64(to) & 1 == 0 }

  mutating func start(_ node: Int) {
    guard !hosts[node].account.hasEnded else { return }
    hosts[node].run += 1
    if hosts[node].database?.role == .stopped { hosts[node].boot += 1 }
    var disk = hosts[node].disk
    switch setup.worldFault {
    case .forgetsPromises: disk = RecordVoter(accepted: disk.accepted)
    case .forgetsRecords: disk = RecordVoter(promised: disk.promised)
    default: break
    }
    // A watermark would turn the loss after a dump into a service without a leader.
    let faults = setup.faults.union(setup.worldFault == .marksInDumps ? .ignoresWatermark : [])
    hosts[node].service = ServiceNode(
      hosts[node].name, serviceSetup(of: node), voter: disk, watermark: hosts[node].watermark,
      isPaused: hosts[node].pause.isPaused, faults: faults)
    hosts[node].stands = false
    note("n\(node + 1) starts")
    hosts[node].account.unwatchedAt = now
    tell(node, .removing(hosts[node].account.hasRemoved))
  }

  mutating func tell(_ node: Int, _ event: ServiceEvent) {
    guard violation == nil, hosts[node].service != nil else { return }
    let effects = hosts[node].service!.handle(event, now: Instant(nanoseconds: now))
    for effect in effects where hosts[node].service != nil {
      carryOut(effect, node)
      killIfDue(after: effect, of: node)
    }
    endIfDue(node)
    guard let service = hosts[node].service else { return }
    hosts[node].generation += 1
    guard service.wakeAt < .distantFuture else { return }
    queue.push(
      at: max(now + 100_000, service.wakeAt.nanoseconds), .wake(node: node, generation: hosts[node].generation))
  }

  private mutating func carryOut(_ effect: ServiceEffect, _ node: Int) {
    note(effect, node)
    switch effect {
    case .persist(let voter): hosts[node].disk = voter
    case .remember(let watermark): hosts[node].watermark = watermark
    case .send(let message, let name):
      let to = hosts.firstIndex { $0.name == name }!
      guard random.below(1000) >= loss else { return }
      queue.push(at: now + 50_000 + Int64(random.below(UInt64(lateness))), .arrive(message, from: node, to: to))
    case .run(let hook):
      if case .sync = hook { totals.changes += 1 }
      queue.push(at: now + duration(of: hook), .act(hook, node: node, run: hosts[node].run))
    case .interruptHook: break
    case .endPause: hosts[node].pause.set(false)
    case .openGate: opened(node)
    case .shutGate: hosts[node].isGateOpen = false
    case .standForLease(let stands): hosts[node].stands = stands
    case .handLease(let successor):
      hosts[node].hasLease = false
      guard isHealed, let to = hosts.firstIndex(where: { $0.name == successor }), hosts[to].service != nil else {
        return
      }
      grant(to)
    }
  }

  mutating func grant(_ node: Int) {
    hosts[node].hasLease = true
    note("n\(node + 1) has the lease")
    tell(node, .leaseGained)
  }

  /// Messages and looks are too many.
  private mutating func note(_ effect: ServiceEffect, _ node: Int) {
    switch effect {
    case .send, .run(.check), .remember: break
    case .persist(let voter):
      let record = voter.accepted.map { "\($0.stamp.term)/\($0.stamp.step) \($0.record.leader) of \($0.record.copies)" }
      note("n\(node + 1) has promised \(voter.promised?.description ?? "-"), accepted \(record ?? "-")")
    default: note("n\(node + 1) \(effect)")
    }
  }

  mutating func note(_ text: @autoclosure () -> String) {
    if setup.keepsLog { log.append("\(now / 1_000) \(text())") }
  }

  mutating func fail(_ what: String) {
    guard violation == nil else { return }
    violation = "seed \(setup.seed), \(now / 1_000) us: \(what)"
    note("FAILED \(what)")
  }
}

extension ServiceSetup {
  /// In the same proportion to the simulated `patience` as in an agent.
  fileprivate mutating func scaleGracePeriods() {
    (gracePeriod, startGracePeriod) = (.milliseconds(160), .milliseconds(800))
  }
}
