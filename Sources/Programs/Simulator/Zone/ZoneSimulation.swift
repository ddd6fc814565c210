// A zone under faults: the real desks and schedules, in shells that drive them as the agent does. A history has several rounds.
// Each round brings one kind of trouble and everyday changes, then a calm, and then everything must be in order. An autoscaler then
// takes over the fleet (ZoneFleet.swift).

internal import Primitives
internal import Zone

/// Known faults of the shells. Each shows that an invariant notices it.
package enum ZoneFault: String, CaseIterable, Sendable {
  case noRepair = "no-repair"
  case answerBeforeDisk = "answer-before-disk"
  case endsNotStored = "ends-not-stored"
  case rareSweeps = "rare-sweeps"
  case noRedial = "no-redial"
  case trustsAddresses = "trusts-addresses"
  case lossesNotShared = "losses-not-shared"
  case countsGoneServers = "counts-gone-servers"
}

package final class ZoneSimulation {
  package struct Outcome: Sendable {
    package var violation: String?
    package var log: [String] = []
    /// How often each thing has happened.
    package var counts: [String: Int] = [:]
  }

  package static let serverCounts = 10...ZoneRegister.maximumServerCount
  static let rackCount = 8
  private static let roundCount = 6

  let fault: ZoneFault?
  var random: SeededRandom
  var members: [ZoneMember] = []
  var servers: [ZoneServer] = []
  var network = ZoneNetwork()
  var promises: [ZonePromise] = []
  /// An operator has tried to end these, with or without an answer.
  var doomed: Set<Serial> = []
  /// The writes to each server's drain in this round.
  var drainCounts: [Serial: Int] = [:]
  private(set) var now = Instant(nanoseconds: 0)
  private let seed: UInt64
  private let keepsLog: Bool
  private var queue = EventQueue<() -> Void>()
  private var outcome = Outcome()
  private var lastNumber: UInt64 = 0

  package static func run(seed: UInt64, serverCount: Int, fault: ZoneFault? = nil, keepsLog: Bool = false) -> Outcome {
    let world = ZoneSimulation(seed: seed, fault: fault, keepsLog: keepsLog)
    world.populate(serverCount)
    for _ in 0..<roundCount where world.outcome.violation == nil { world.playRound() }
    if world.outcome.violation == nil { ZoneFleet(world).play() }
    world.outcome.counts["seconds"] = Int(world.now.nanoseconds / 1_000_000_000)
    // Waiting events hold the world.
    world.queue = EventQueue()
    for member in world.members { member.backlog = nil }
    return world.outcome
  }

  private init(seed: UInt64, fault: ZoneFault?, keepsLog: Bool) {
    self.seed = seed
    self.fault = fault
    self.keepsLog = keepsLog
    random = SeededRandom(seed: seed)
  }

  private func populate(_ count: Int) {
    members = (0..<3 + draw(5)).map { ZoneMember(index: $0, in: self) }
    var part = RegisterPart()
    part.round = 1
    for _ in 0..<count {
      let server = addServer()
      server.hasKey = true
      part.records.append(
        ServerRecord(
          serial: server.serial, name: server.name, labels: ["app"], address: server.address, facts: server.facts,
          members[0].stamp))
      server.start()
    }
    var register = ZoneRegister()
    register.merge(part)
    for member in members {
      member.disk = register
      member.start()
    }
    watch()
    pass(ZoneTiming.arrival)
  }

  func addServer(name: NodeName? = nil, serial: Serial? = nil, address: IPAddress? = nil) -> ZoneServer {
    let server = ZoneServer(
      name: name ?? Self.name("web-\(servers.count)"),
      serial: serial ?? Serial(bytes: (0..<16).map { _ in UInt8(draw(256)) }), address: address ?? newAddress(),
      rack: draw(Self.rackCount), in: self)
    servers.append(server)
    return server
  }

  static func name(_ text: String) -> NodeName {
    guard let name = NodeName(text) else { preconditionFailure("\(text) is no name") }
    return name
  }

  func newAddress() -> IPAddress { IPAddress(v6High: 0x2001_0db8 << 32, low: newNumber()) }

  func newNumber() -> UInt64 {
    lastNumber += 1
    return lastNumber
  }

  // MARK: Time and chance

  func after(_ span: TimeSpan, _ work: @escaping () -> Void) { queue.push(at: (now + span).nanoseconds, work) }

  func pass(_ span: TimeSpan) {
    var isOver = false
    after(span) { isOver = true }
    while !isOver, outcome.violation == nil, let (time, work) = queue.pop() {
      now = Instant(nanoseconds: time)
      work()
    }
  }

  func draw(_ count: Int) -> Int { Int(random.below(UInt64(count))) }
  func span(upTo limit: TimeSpan) -> TimeSpan { .nanoseconds(Int64(random.below(UInt64(limit.nanoseconds)))) }
  func pick<Item>(_ items: [Item]) -> Item? { items.isEmpty ? nil : items[draw(items.count)] }

  // MARK: The outcome

  func note(_ kind: String, _ words: @autoclosure () -> String = "") {
    outcome.counts[kind, default: 0] += 1
    if keepsLog, outcome.violation == nil { outcome.log.append("\(now.nanoseconds / 1_000_000) ms \(kind) \(words())") }
  }

  func require(_ holds: Bool, _ words: @autoclosure () -> String) {
    guard !holds, outcome.violation == nil else { return }
    outcome.violation = "seed \(seed) at \(now.nanoseconds / 1_000_000) ms: \(words())"
  }
}
