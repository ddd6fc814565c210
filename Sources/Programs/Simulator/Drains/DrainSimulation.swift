// Drains whose owners die at any step, on machines that reboot, vanish and are replaced, with clients that never leave.
// The module Drains, `RollingRun` and `ZoneDesk` decide. The members share one document of drains and one registry, because other
// simulations cover their merges.

internal import Drains
internal import Intents
internal import Primitives
internal import Zone

package struct DrainSimulation {
  enum Damage { case intact, application, program }

  /// The members' common view of one drain in this step.
  struct Observed {
    let since: Int64
    let progress: DrainProgress
    let blockers: [DrainBlocker]
  }

  struct Machine {
    let name: NodeName
    /// Nil for a member.
    var serial: Serial?
    var isListed: Bool = true
    /// Nil while it is off for good.
    var upAt: Instant? = Instant(nanoseconds: 0)
    var boot: Int = 0
    var hasStarted: Bool = false
    /// It has a connection that only force ends.
    var hasClient: Bool = false
    /// By member.
    var uses: [Use] = [Use(), Use(), Use()]
    /// A member's clients at its VIPs.
    var ownClients: Int = 5
    var observed: Observed?
    var damage: Damage = .intact
    /// A member that has never met its VIP's requirement.
    var neverRunsProgram: Bool = false
    /// It met that requirement when its drain began.
    var hadProgram: Bool = true
    var healthWait: HealthWait?
    /// `forget_after` has removed the server, and it may return.
    var isKept: Bool = false
    /// A run has acted on it, and neither that run nor an operator has ended the drain.
    var isRunsWork: Bool = false
    /// A member's reports are lost until then.
    var mutedUntil: Instant = Instant(nanoseconds: 0)
    var turn: DrainTurn = DrainTurn()
    /// An operator has asked for its drain.
    var isHeld: Bool = false
    /// A command or a deadline has failed, and nobody has asked for anything since.
    var mustStay: Bool = false
    var script: Script?
    var watch: DrainWatch = DrainWatch()
    var run: Run?
  }

  static let usualDeadline: TimeSpan = .seconds(15)
  /// An operator has the name of a run.
  static let confusingUser: String = "rolling-0123abcd"
  private static let faultySeconds: Int = 240
  /// Owners that are still alive after the faults end within this many steps.
  private static let longestWork: Int = 2_000

  package private(set) var violation: String?
  package private(set) var log: [String] = []
  package internal(set) var counts: [String: Int] = ["seeds": 1]
  var random: SeededRandom
  var now: Instant = Instant(nanoseconds: 0)
  var machines: [Machine] = []
  var hasFaults: Bool = true
  let maximumDraining: Int
  let fault: DrainFault?
  /// The drains of this step, with the members that know them already.
  var newDrains: [NodeName: [Int]] = [:]
  var turnID: UInt64 = 0
  private(set) var drains: [NodeName: DrainIntent] = [:]
  private var intents: Intents = Intents()
  private var desk: ZoneDesk
  private var joinCount: UInt8 = 0
  private let seed: UInt64

  package init(seed: UInt64, fault: DrainFault? = nil) {
    (self.seed, self.fault, random) = (seed, fault, SeededRandom(seed: seed))
    maximumDraining = 1 + Int(seed % 2)
    desk = ZoneDesk(
      node: Self.name("n1"), register: ZoneRegister(), reserved: .init(names: [], addresses: []), now: now)
    desk.rejoin = RejoinTerms(span: .seconds(86_400), keyID: "key")
    machines = ["n1", "n2", "n3", "s1", "s2", "s3", "s4"].map { Machine(name: Self.name($0)) }
    for index in 3..<machines.count { install(index) }
    for index in machines.indices { machines[index].hasClient = chance(3) }
    for index in members { machines[index].neverRunsProgram = chance(4) }
    for _ in 0..<Self.faultySeconds where violation == nil {
      if chance(4) { actAtRandom() }
      step(.seconds(1))
    }
    hasFaults = false
    note("the faults end")
    // A member that stays dead degrades the status by itself.
    for index in members where machines[index].upAt == nil { restart(index) }
    settle()
    checkThatAllAreNamed()
    followAdvice()
  }

  // MARK: Time

  /// Lets the living owners finish, and then waits until every drain is overdue.
  mutating func settle() {
    for _ in 0..<Self.longestWork where isWorking { step(.seconds(1)) }
    if isWorking { fail("an owner never finishes") }
    for _ in 0..<4 { step(.seconds(20)) }
    for _ in 0..<2 { step(DrainOwner.longestReboot) }
  }

  private var isWorking: Bool {
    machines.contains { $0.isListed && ($0.script != nil || $0.run?.state.state.isActive == true) }
  }

  private mutating func step(_ span: TimeSpan) {
    (now, newDrains) = (now + span, [:])
    endTurn()
    for index in machines.indices where machines[index].isListed && isUp(index) {
      if !machines[index].hasStarted { start(index) }
      if let serial = machines[index].serial { desk.hear(serial, on: line(index), now: now) }
    }
    for index in machines.indices where machines[index].isListed {
      stepProgress(index)
      awaitHealth(index)
    }
    if hasFaults { desk.sweep(now: now) }
    _ = desk.takeEffects()
    for index in machines.indices where machines[index].isListed { stepScript(index) }
    for index in members where isUp(index) { stepRun(index) }
    for index in members where isUp(index) { observe(from: index) }
    checkSafety()
  }

  private mutating func observe(from member: Int) {
    var all: [NodeName: DrainWatch.Observation] = [:]
    for index in machines.indices where machines[index].isListed {
      let machine: Machine = machines[index]
      guard let drain: DrainIntent = drains[machine.name] else { continue }
      var seen: DrainWatch.Observation = .init(drain, elapsed: age(of: drain), isServer: machine.serial != nil)
      (seen.isReachable, seen.isEmpty, seen.hasClients) = (isUp(index), isEmpty(index), hasClients(index))
      if let leader: Int = machines.firstIndex(where: { $0.name == drain.owner.runMember }) {
        let isWorking: Bool = works(leader, on: index)
        seen.run =
          !machines[leader].isListed ? .removed : !isUp(leader) ? .unreachable : isWorking ? .mayBeWorking : .notWorking
      }
      all[machine.name] = seen
    }
    machines[member].watch.observe(all, now: now)
  }

  // MARK: Machines

  var members: [Int] { (0..<3).filter { machines[$0].isListed } }

  func isUp(_ index: Int) -> Bool { machines[index].upAt.map { now >= $0 } ?? false }
  func age(of drain: DrainIntent) -> TimeSpan { .nanoseconds(now.nanoseconds - drain.sinceUnixNanoseconds) }

  func isPastDeadline(_ drain: DrainIntent, by grace: TimeSpan = .zero) -> Bool {
    drain.span.map { age(of: drain) >= $0 + grace } ?? false
  }

  mutating func stop(_ index: Int) {
    (machines[index].upAt, machines[index].script, machines[index].watch) = (nil, nil, DrainWatch())
    machines[index].healthWait = nil
    if let serial = machines[index].serial { desk.closed(line(index), of: serial) }
  }

  mutating func restart(_ index: Int) {
    stop(index)
    machines[index].upAt = now + .seconds(3 + Int64(random.below(10)))
    machines[index].boot += 1
    machines[index].hasStarted = false
    // The reboot that a drain has waited for is its work.
    if drains[machines[index].name]?.endsByItself == true { machines[index].mustStay = false }
  }

  private mutating func start(_ index: Int) {
    let machine: Machine = machines[index]
    if let serial: Serial = machine.serial {
      machines[index].hasStarted =
        (try? desk.greet(
          machine.name, serial: serial, on: line(index), from: Self.address(index), facts(index), now: now,
          unixNow: now.nanoseconds)) != nil
      return readDrains()
    }
    machines[index].hasStarted = true
    restartAgent(index)
    if let drain: DrainIntent = drains[machine.name] { record(drain.afterReboot, index) }
  }

  /// A new installation joins under the machine's name.
  mutating func install(_ index: Int) {
    let old: Machine = machines[index]
    joinCount += 1
    let serial: Serial = Serial(bytes: [UInt8](repeating: joinCount, count: 16))
    let invitation: Invitation = Invitation(
      round: 1, end: .max, nonce: old.serial.map(Invitation.nonce(replacing:)) ?? "", labels: [])
    machines[index].boot += 1
    do {
      try desk.join(
        old.name, serial: serial, by: invitation, from: Self.address(index), facts(index), now: now,
        unixNow: now.nanoseconds
      )
    } catch { return }
    machines[index] = Machine(name: old.name, serial: serial, boot: old.boot + 1, isHeld: old.isHeld)
    let before: DrainOwner? = drains[old.name]?.owner
    start(index)
    guard old.serial != nil else { return }
    note("\(old.name) is installed anew", as: "replacements")
    if before == .leave || before?.runMember != nil, drains[old.name] != nil {
      fail("\(old.name) has inherited a drain")
    }
  }

  /// It leaves, or is forgotten or removed. A former member's drain ends by itself.
  mutating func remove(_ index: Int) {
    guard machines[index].serial != nil || members.count > 1 else { return }
    note(
      "\(machines[index].name) is taken out of the cluster",
      as: machines[index].serial == nil ? "removals" : "departures")
    stop(index)
    record(nil, index)
    desk.merge(desk.register.ending([machines[index].name], at: now.nanoseconds), now: now)
    (machines[index].isListed, machines[index].isHeld, machines[index].mustStay) = (false, false, false)
  }

  /// `forget_after` removes a server that is off.
  mutating func expire(_ index: Int) {
    guard drains[machines[index].name]?.owner != .leave else { return remove(index) }
    note("\(machines[index].name) has only a kept key", as: "kept keys")
    stop(index)
    desk.merge(desk.expiring([machines[index].name], unixNow: now.nanoseconds), now: now)
    (machines[index].isListed, machines[index].isKept) = (false, true)
    readDrains()
  }

  mutating func readmit(_ index: Int) {
    guard let serial: Serial = machines[index].serial else { return }
    do {
      try desk.readmit(
        machines[index].name, serial: serial, from: Self.address(index), facts(index), now: now,
        unixNow: now.nanoseconds)
    } catch { return fail("\(machines[index].name) cannot return: \(error)") }
    note("\(machines[index].name) returns", as: "returns")
    (machines[index].isListed, machines[index].isKept) = (true, false)
    readDrains()
    restart(index)
  }

  // MARK: Drains

  func storedDrain(_ index: Int) -> DrainIntent? {
    let name: NodeName = machines[index].name
    return machines[index].isKept ? desk.register.keptRecord(of: name)?.drain.value : drains[name]
  }

  mutating func record(_ drain: DrainIntent?, _ index: Int) {
    let name: NodeName = machines[index].name
    guard drain != storedDrain(index), !(machines[index].isKept && fault == .dropsOrderForKeptKey) else { return }
    if let drain, DrainOwner(inferredFrom: drain, isLeaving: drain.owner == .leave) != drain.owner {
      fail("release 0.3.0 would give the drain of \(name) another owner")
    }
    note(drain.map { "\(name) has a drain of \($0.owner) by \($0.by)" } ?? "\(name) has no drain")
    if var server: ServerRecord = desk.register.knownRecord(of: name) {
      server.drain.set(drain, WriteStamp(time: now.nanoseconds, author: desk.node))
      desk.merge(RegisterPart(records: [server]), now: now)
    } else {
      do { try intents.setDrain(drain, of: name, author: desk.node) } catch { fail("\(error)") }
    }
    readDrains()
  }

  private mutating func readDrains() {
    drains = intents.drains
    for server in desk.register.servers { drains[server.name] = server.drain.value }
  }

  // MARK: Records

  mutating func chance(_ denominator: UInt64) -> Bool { random.chance(1, in: denominator) }

  mutating func note(_ text: String, as kind: String? = nil) {
    log.append("\(now.nanoseconds / 1_000_000_000) s: \(text)")
    if let kind { counts[kind, default: 0] += 1 }
  }

  mutating func fail(_ text: String) {
    guard violation == nil else { return }
    note("violation: \(text)")
    violation = "seed \(seed): \(text)"
  }

  private func line(_ index: Int) -> LineID { LineID(UInt64(index)) }
  private func facts(_ index: Int) -> ServerFacts {
    ServerFacts(version: "1", boot: "\(machines[index].boot)", keyIDs: ["key"])
  }

  static func address(_ index: Int) -> IPAddress {
    guard let address = IPAddress("192.0.2.\(index + 1)") else { preconditionFailure("too many machines") }
    return address
  }

  private static func name(_ text: String) -> NodeName {
    guard let name = NodeName(text) else { preconditionFailure("\(text) is no name") }
    return name
  }
}
