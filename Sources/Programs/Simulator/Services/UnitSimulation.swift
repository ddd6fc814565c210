// Services without copies of data in a simulated cluster: they run where the lease is, and end with it. Here leases exclude each other,
// as voters grant them; agents hear of them late. Agents, nodes, messages and hooks fail.
//
// The invariant: the service never runs on two nodes. After each chaos it has a leader again.

internal import Primitives
internal import Services

package struct UnitSimulation {
  struct Host {
    var name: NodeName
    /// Nil while the agent is down.
    var service: ServiceNode?
    var disk = RecordVoter()
    /// The term under which it was started.
    var runs: Term?
    var stands = false
    var isOpen = false
    /// Counts starts of the agent.
    var start = 0
    /// Counts hooks, so that one that was interrupted has no more effect.
    var hook = 0
    var generation = 0
    /// When the agent hears the newest of its lease: in order.
    var toldAt: Int64 = 0
    var hasRemoved: Bool = false
    var hasEnded: Bool = false
    /// The votes about the service's former name. Nil until this node has the new one.
    var formerDisk: RecordVoter?
  }
  enum Event {
    case wake(Int, generation: Int)
    case arrive(ServiceMessage, from: Int, to: Int, isRenamed: Bool)
    case act(Hook, Int, hook: Int)
    case finish(Hook, HookOutcome, CopyReport?, Int, hook: Int)
    case leaseGained(Int, lease: Int)
    case leaseLost(Int, start: Int)
    case startAgent(Int)
    case step
  }

  /// How long a hook may hang: much longer than the service may take to end.
  private static let hang: Int64 = 5_000_000_000

  let setup: ServiceSimulationSetup
  var random: SeededRandom
  var service: ServiceSetup
  var hosts: [Host] = []
  var queue = EventQueue<Event>()
  var now: Int64 = 0
  var isHealed = true
  var cut: [UInt64]
  private var loss: UInt64 = 0
  var holder: Int?
  private var lease = 0
  /// The node to which the last holder has handed the lease.
  private var wanted: (node: Int?, until: Int64) = (nil, 0)
  var totals = ServiceTotals()
  var violation: String?
  private var log: [String] = []

  package static func run(_ setup: ServiceSimulationSetup) -> ServiceOutcome {
    var simulation = UnitSimulation(setup)
    simulation.run()
    return ServiceOutcome(totals: simulation.totals, violation: simulation.violation, log: simulation.log)
  }

  private init(_ setup: ServiceSimulationSetup) {
    self.setup = setup
    random = SeededRandom(seed: setup.seed)
    let count = 3 + Int(random.below(3))
    let names = (1...count).map { NodeName("n\($0)")! }
    let able = count - Int(random.below(2))
    service = ServiceSetup(voters: VoterLists(names), databases: Array(names.prefix(able)))
    service.stopsWithLease = true
    service.endsWithin = .milliseconds(1_500)
    service.every = .milliseconds(50)
    service.retry = .milliseconds(10)
    service.reportTimeout = .seconds(2)
    service.patience = .milliseconds(400)
    cut = Array(repeating: 0, count: count)
    hosts = names.map { Host(name: $0) }
    totals.histories = 1
    for node in hosts.indices { queue.push(at: Int64(node), .startAgent(node)) }
    queue.push(at: 0, .step)
  }

  private mutating func run() {
    for round in 0..<setup.rounds where violation == nil {
      if round > 0 {
        isHealed = false
        note("--- chaos")
        go(for: 4_000_000_000)
      }
      heal()
      waitForLeader()
    }
    changeConfigurations()
    loseMachines()
  }

  mutating func heal() {
    note("--- heal")
    isHealed = true
    cut = cut.map { _ in 0 }
    loss = 0
    for node in hosts.indices { start(node) }
  }

  mutating func waitForLeader() {
    for _ in 0..<60 where violation == nil {
      go(for: 250_000_000)
      if isWell { break }
    }
    let state = hosts.map { "\($0.name) \($0.service?.shortage?.words ?? "")" }
    if !isWell { fail("no leader after 15 s: \(state)") }
  }

  private var isWell: Bool {
    hosts.count(where: \.isOpen) == 1 && hosts.allSatisfy { $0.isOpen == ($0.runs != nil) }
  }

  mutating func go(for length: Int64) {
    let end = now + length
    while violation == nil, let (time, event) = queue.pop() {
      now = time
      handle(event)
      if now >= end { return }
    }
  }

  private mutating func handle(_ event: Event) {
    switch event {
    case .wake(let node, let generation): if hosts[node].generation == generation { tell(node, .tick) }
    case .arrive(let message, let from, let to, let isRenamed):
      if cut[from] >> UInt64(to) & 1 == 0 { deliver(message, from: from, to: to, isRenamed: isRenamed) }
    case .act(let hook, let node, let number): if hosts[node].hook == number { act(hook, node) }
    case .finish(let hook, let outcome, let report, let node, let number):
      if hosts[node].hook == number { tell(node, .hookEnded(hook, outcome, report)) }
    case .leaseGained(let node, let number): if holder == node, lease == number { tell(node, .leaseGained) }
    case .leaseLost(let node, let start): if hosts[node].start == start { tell(node, .leaseLost) }
    case .startAgent(let node): start(node)
    case .step:
      if holder == nil { grant() }
      if !isHealed, random.chance(1, in: 60) { chaos() }
      queue.push(at: now + 500_000 + Int64(random.below(3_000_000)), .step)
    }
  }

  // MARK: Leases

  private mutating func grant() {
    let standing = hosts.indices.filter { hosts[$0].stands && hosts[$0].service != nil }
    // The others wait a moment for one that was named.
    let successor = now < wanted.until ? wanted.node : nil
    guard let node = successor ?? standing.randomElement(using: &random), standing.contains(node) else { return }
    holder = node
    lease += 1
    note("n\(node + 1) has the lease")
    tellSoon(node, within: 5_000_000, .leaseGained(node, lease: lease))
  }

  private mutating func tellSoon(_ node: Int, within: UInt64, _ event: Event) {
    hosts[node].toldAt = max(hosts[node].toldAt + 1, now + Int64(random.below(within)))
    queue.push(at: hosts[node].toldAt, event)
  }

  /// The agent hears of it later, and the next holder may be there before.
  mutating func revoke() {
    guard let node = holder else { return }
    holder = nil
    hosts[node].isOpen = false
    note("n\(node + 1) loses the lease")
    tellSoon(node, within: 20_000_000, .leaseLost(node, start: hosts[node].start))
  }

  // MARK: Faults

  private mutating func chaos() {
    let node = Int(random.below(UInt64(hosts.count)))
    switch random.below(12) {
    case 0...2: revoke()
    case 3: stopAgent(node, for: 100_000_000)
    case 4:
      hosts[node].runs = nil
      stopAgent(node, for: 3_000_000_000)
    case 5:
      if hosts[node].runs != nil { note("the service dies on n\(node + 1)") }
      hosts[node].runs = nil
      if random.chance(1, in: 2) { tell(node, .databaseEnded) }
    case 6:
      let side = random.next()
      note("partition")
      for one in hosts.indices {
        for other in hosts.indices where (side >> UInt64(one) ^ side >> UInt64(other)) & 1 == 1 {
          cut[one] |= 1 << UInt64(other)
        }
      }
    case 7: cut = cut.map { _ in 0 }
    case 8: loss = random.chance(1, in: 2) ? 0 : random.below(800)
    case 9: tell(node, .draining(random.chance(1, in: 2)))
    default: if let holder { tell(holder, .move(to: hosts[node].name)) }
    }
  }

  private mutating func cutOff(_ node: Int) {
    note("n\(node + 1) is cut off")
    for other in hosts.indices where other != node {
      cut[node] |= 1 << UInt64(other)
      cut[other] |= 1 << UInt64(node)
    }
  }

  /// Units that the agent has started go on.
  mutating func stopAgent(_ node: Int, for length: UInt64) {
    guard hosts[node].service != nil else { return }
    note("n\(node + 1)'s agent dies")
    totals.crashes += 1
    if holder == node { revoke() }
    hosts[node].service = nil
    hosts[node].stands = false
    hosts[node].isOpen = false
    hosts[node].hook += 1
    queue.push(at: now + 1_000_000 + Int64(random.below(length)), .startAgent(node))
  }

  // MARK: Nodes

  mutating func start(_ node: Int) {
    guard !hosts[node].hasEnded else { return }
    if hosts[node].service == nil {
      hosts[node].start += 1
      hosts[node].service = ServiceNode(hosts[node].name, service, voter: hosts[node].disk, faults: setup.faults)
      note("n\(node + 1) starts")
      if hosts[node].hasRemoved { tell(node, .removing(true)) }
    }
    tell(node, isHealed ? .draining(false) : .tick)
  }

  mutating func tell(_ node: Int, _ event: ServiceEvent) {
    guard violation == nil, hosts[node].service != nil else { return }
    let effects = hosts[node].service!.handle(event, now: Instant(nanoseconds: now))
    for effect in effects { carryOut(effect, node) }
    endIfDue(node)
    guard let service = hosts[node].service else { return }
    hosts[node].generation += 1
    guard service.wakeAt < .distantFuture else { return }
    queue.push(at: max(now + 100_000, service.wakeAt.nanoseconds), .wake(node, generation: hosts[node].generation))
  }

  private mutating func carryOut(_ effect: ServiceEffect, _ node: Int) {
    switch effect {
    case .persist(let voter): hosts[node].disk = voter
    case .remember: break
    case .send(let message, let name):
      guard random.below(1000) >= loss, let to = hosts.firstIndex(where: { $0.name == name }) else { return }
      queue.push(
        at: now + 50_000 + Int64(random.below(1_000_000)),
        .arrive(message, from: node, to: to, isRenamed: hosts[node].formerDisk != nil))
    case .run(let hook):
      hosts[node].hook += 1
      if hook != .check { note("n\(node + 1) \(hook)") }
      if case .promote = hook, !isHealed, random.chance(1, in: 4) { cutOff(node) }
      queue.push(at: now + duration(of: hook), .act(hook, node, hook: hosts[node].hook))
    case .interruptHook:
      guard let hook = hosts[node].service?.copy.running else { return }
      note("n\(node + 1) interrupts \(hook)")
      hosts[node].hook += 1
      queue.push(at: now + 1_000_000, .finish(hook, .retry, nil, node, hook: hosts[node].hook))
    case .endPause: break
    case .openGate:
      guard holder == node else { return }
      note("n\(node + 1) leads")
      totals.openings += 1
      hosts[node].isOpen = true
    case .shutGate: hosts[node].isOpen = false
    case .standForLease(let stands): hosts[node].stands = stands
    case .handLease(let successor):
      guard holder == node else { return }
      note("n\(node + 1) hands the lease to \(successor?.text ?? "any")")
      holder = nil
      hosts[node].isOpen = false
      wanted = (hosts.firstIndex { $0.name == successor }, now + 20_000_000)
    }
  }

  private mutating func duration(of hook: Hook) -> Int64 {
    if !isHealed, hook != .demote, random.chance(1, in: 30) { return Self.hang }
    let longest: UInt64 =
      switch hook {
      case .demote: isHealed ? 100_000_000 : 700_000_000
      case .promote: 100_000_000
      default: 5_000_000
      }
    return 100_000 + Int64(random.below(longest))
  }

  private mutating func act(_ hook: Hook, _ node: Int) {
    let isLost = !isHealed && random.chance(1, in: 20)
    let hasEffect = !isLost || random.chance(1, in: 2)
    switch hook {
    case .promote(let term) where hasEffect:
      totals.promotions += 1
      hosts[node].runs = term
      checkRunsOnce()
    case .demote where hasEffect: hosts[node].runs = nil
    default: break
    }
    let runs = hosts[node].runs
    let report = CopyReport(role: runs == nil ? .follower : .leader, history: .withoutData(runs), holdsUserData: false)
    queue.push(
      at: now + 100_000 + Int64(random.below(3_000_000)),
      .finish(hook, isLost ? .retry : .done, hook == .check && !isLost ? report : nil, node, hook: hosts[node].hook))
  }

  mutating func checkRunsOnce() {
    let running = hosts.filter { $0.runs != nil }.map(\.name.text)
    if running.count > 1 { fail("it runs on \(running.joined(separator: " and "))") }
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
