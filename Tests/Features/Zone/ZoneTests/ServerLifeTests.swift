// The life cycle of servers at one member, and what a rolling run makes of it. The simulator covers several members together.

import Intents
import Primitives
import Testing
import Zone

@Suite final class ServerLifeTests {
  let zone: ZoneDeskTests
  /// The applications that pass their checks.
  var serving: Set<UInt8> = [1, 2, 3]
  var hasChecks: Bool = true

  init() throws { zone = try ZoneDeskTests() }

  func serial(_ server: UInt8) -> Serial { Serial(bytes: [server]) }
  func life(_ server: UInt8) -> ServerLife? { zone.desk.roster[serial(server)] }
  var lost: [UInt8] { [1, 2, 3].filter { life($0)?.isLost == true } }

  func pass(_ seconds: Int, hearing servers: [UInt8], each: () -> Void = {}) {
    for _ in 0..<seconds {
      zone.pass(1, hearing: servers)
      for server: UInt8 in 1...3 {
        let hasAddress = zone.desk.register.records[serial(server)]?.address.value != nil
        let health: ServerLife.Health =
          !hasAddress || !hasChecks ? .unused : serving.contains(server) ? .passing(at: zone.now) : .failing
        zone.desk.observe(serial(server), health, now: zone.now)
      }
      each()
    }
  }

  func drain(_ server: UInt8, isLeaving: Bool = false, untilReboot: Bool = false, ends: Bool = false) {
    var (record, intent) = (
      zone.desk.register[zone.name(server)]!, DrainIntent(reason: "", sinceUnixNanoseconds: 0, by: "root")
    )
    (intent.owner, intent.untilReboot) = (isLeaving ? .leave : untilReboot ? .reboot : .operator, untilReboot)
    record.drain.set(ends ? nil : intent, WriteStamp(time: 9, author: zone.name(9)))
    zone.desk.merge(RegisterPart(records: [record]), now: zone.now)
  }

  @Test(arguments: [[2, 3], [3], []] as [[UInt8]]) func `only its own agent brings a lost server back`(living: [UInt8])
  {
    serving = Set(living)
    pass(4, hearing: living)
    serving = [1, 2, 3]
    pass(60, hearing: living)
    #expect(lost == [1, 2, 3].filter { !living.contains($0) })
    pass(1, hearing: [1, 2, 3])
    #expect(lost.isEmpty && zone.desk.roster.verdicts == Roster.Verdicts())
  }

  @Test func `neither silence nor failed checks alone lose a server`() {
    serving = [1, 3]
    pass(100, hearing: [2, 3])
    #expect(lost.isEmpty && zone.desk.counted.count == 3)
    serving = [3]
    pass(2, hearing: [2, 3])
    #expect(lost == [1])
  }

  @Test(arguments: [[2, 3], []] as [[UInt8]]) func `an outage here costs no server its place`(agents: [UInt8]) {
    pass(60, hearing: agents)
    serving = []
    pass(100, hearing: [])
    // The checks of a server that is down come more slowly than the reports.
    pass(5, hearing: agents)
    serving = [1, 2, 3]
    pass(60, hearing: agents)
    #expect(lost.isEmpty)
  }

  @Test func `a whole fleet that stops its agents before its applications is lost`() {
    pass(10, hearing: [])
    serving = []
    pass(5, hearing: [])
    #expect(lost == [1, 2, 3])
  }

  @Test func `a loss only waits for the last word of another member to expire`() {
    serving = [2, 3]
    pass(2, hearing: [2, 3])
    zone.desk.vouch(for: [serial(1)], now: zone.now)
    pass(2, hearing: [2, 3])
    #expect(lost.isEmpty)
    serving = [1, 2, 3]
    pass(4, hearing: [2, 3])
    #expect(lost == [1])
  }

  func restarted(with verdicts: Roster.Verdicts = Roster.Verdicts()) -> ZoneDesk {
    ZoneDesk(
      node: zone.name(8), register: zone.desk.register, verdicts: verdicts, reserved: zone.desk.reserved, now: zone.now)
  }

  @Test func `a loss outlasts a restart, and reaches a member that was away`() {
    serving = [2, 3]
    pass(5, hearing: [2, 3])
    #expect(restarted(with: zone.desk.roster.verdicts).roster[serial(1)]?.isLost == true)
    var peer = restarted()
    for report in zone.desk.roster.reports(now: zone.now) { #expect(peer.take(report, now: zone.now).isEmpty) }
    #expect(peer.roster.verdicts.lost == [serial(1)])
  }

  @Test func `a member that hears no server gets the word of the others, and overrules none`() {
    var deaf = restarted(with: Roster.Verdicts(lost: [serial(1), serial(2)]))
    pass(30, hearing: [2, 3])
    for report in deaf.roster.reports(now: zone.now) {
      deaf.vouch(for: zone.desk.take(report, now: zone.now), now: zone.now)
    }
    #expect(lost.isEmpty && deaf.roster.verdicts.lost == [serial(1)])
  }

  @Test func `the time without its agent does not count against a server that reboots`() {
    zone.desk.forgetAfter = .seconds(60)
    pass(100, hearing: [2, 3])
    serving = [2, 3]
    pass(55, hearing: [2, 3])
    #expect(lost == [1] && zone.desk.expired.isEmpty)
    pass(10, hearing: [2, 3])
    #expect(zone.desk.expired == [serial(1)])
  }

  @Test func `a lost server is gone after 30 s, unless a drain awaits its return`() {
    drain(1)
    drain(2, isLeaving: true)
    serving = [3]
    pass(30, hearing: [3])
    #expect(zone.desk.counted.count == 3)
    pass(5, hearing: [3])
    #expect(Set(zone.desk.counted.map(\.name.text)) == ["s1", "s3"])
    drain(1, ends: true)
    pass(31, hearing: [3])
    #expect(zone.desk.counted.map(\.name.text) == ["s3"])
  }

  @Test func `a mass loss delays expiry once, and a total outage stops it`() {
    zone.desk.forgetAfter = .seconds(60)
    serving = [3]
    pass(80, hearing: [3])
    #expect(zone.desk.expired.isEmpty)
    pass(15, hearing: [3])
    #expect(zone.desk.expired == [serial(1), serial(2)])
    serving = []
    pass(1_000, hearing: [])
    #expect(zone.desk.expired == [serial(1), serial(2)])
  }

  @Test(arguments: [1, 4] as [UInt8]) func `an heir of the last servers gets the name only by expiry`(host: UInt8)
    throws
  {
    func join() throws {
      try zone.desk.join(
        zone.name(1), serial: serial(7), by: Invitation(round: 2, end: 9, nonce: "", labels: []),
        from: zone.address(host),
        ServerFacts(version: "1", boot: "b", keyIDs: []), now: zone.now, unixNow: 2)
    }
    #expect(throws: Dismissal.nameTaken(zone.name(1))) { try join() }
    zone.desk.forgetAfter = .seconds(60)
    #expect(throws: Dismissal.nameNotExpired(zone.name(1))) { try join() }
    #expect(zone.desk.register[zone.name(1)]?.address.value == zone.address(1))
    // At the same address, the heir's application passes the checks from the start.
    serving = host == 1 ? [1] : []
    pass(50, hearing: []) { #expect(throws: Dismissal.nameNotExpired(zone.name(1))) { try join() } }
    #expect(zone.desk.expired.isEmpty)
    pass(50, hearing: []) { try? join() }
    #expect(zone.desk.expired.contains(serial(1)))
  }

  @Test func `a server is lost once another one has joined with its address`() throws {
    pass(4, hearing: [2, 3])
    #expect(lost.isEmpty)
    try zone.desk.join(
      zone.name(7), serial: serial(7), by: Invitation(round: 2, end: 9, nonce: "", labels: []), from: zone.address(1),
      ServerFacts(version: "1", boot: "b", keyIDs: []), now: zone.now, unixNow: 2)
    #expect(lost == [1])
  }

  func isCounted(_ server: UInt8) -> Bool { zone.desk.counted.contains { $0.serial == serial(server) } }

  @Test(arguments: [(600, 600), (7_200, 1_800), (nil, 1_800)] as [(Int64?, Int)], [false, true])
  func `a server that is terminated while drained gives up its turn`(times: (Int64?, Int), hasChecks: Bool) {
    (zone.desk.forgetAfter, self.hasChecks) = (times.0.map { TimeSpan.seconds($0) }, hasChecks)
    drain(1)
    serving = [2, 3]
    pass(times.1 - 10, hearing: [2, 3])
    #expect(isCounted(1))
    pass(20, hearing: [2, 3])
    #expect(!isCounted(1))
    pass(1, hearing: [1, 2, 3])
    #expect(isCounted(1) && zone.desk.register[zone.name(1)]?.drain.value != nil)
  }

  @Test func `a drain delays expiry for the time of a slow reboot, and an announced reboot keeps its turn`() {
    zone.desk.forgetAfter = .seconds(60)
    drain(1, untilReboot: true)
    drain(2)
    serving = [3]
    pass(1_790, hearing: [3])
    #expect(zone.desk.expired.isEmpty)
    pass(50, hearing: [3])
    #expect(zone.desk.expired == [serial(2)] && isCounted(1) && !isCounted(2))
  }

  @Test func `the end of a drain restarts the time until expiry`() {
    zone.desk.forgetAfter = .seconds(60)
    drain(1)
    serving = [2, 3]
    pass(100, hearing: [2, 3])
    drain(1, ends: true)
    pass(50, hearing: [2, 3])
    #expect(zone.desk.expired.isEmpty)
  }

  // MARK: Rolling runs

  /// Server `a` of the run is server 1 of the desk.
  func proceed(_ world: inout RollingWorld, hearing servers: [UInt8], until isReached: (RollingWorld) -> Bool) {
    for _ in 0..<100 where !isReached(world) {
      pass(1, hearing: servers)
      world.machines["a"]?.life = life(1)
      world.machines["a"]?.isInDoubt = zone.desk.roster.isInDoubt(now: zone.now)
      for _ in 0..<10 where !isReached(world) { world.tick() }
      world.now = zone.now
    }
    #expect(isReached(world))
  }

  @Test(arguments: [0, 5]) func `a run skips a server that was lost before its turn`(seconds: Int) throws {
    var world = try RollingWorld()
    world.maximumDraining = 1
    serving = [2, 3]
    pass(seconds, hearing: [2, 3])
    world.now = zone.now
    proceed(&world, hearing: [2, 3]) { !$0.run.state.isActive }
    #expect(world.phases == [.skipped, .done, .done] && world.order == ["b", "c"] && world.drained.isEmpty)
    #expect(world.run.record.targets[0].cause == "it was unreachable and down before its turn")
  }

  @Test func `an outage of the run's own member skips no server`() throws {
    var world = try RollingWorld()
    serving = []
    pass(5, hearing: [])
    world.now = zone.now
    proceed(&world, hearing: []) { $0.phases[0] == .draining }
    serving = [1, 2, 3]
    let began = zone.now
    proceed(&world, hearing: [2, 3]) { _ in self.zone.now - began >= .seconds(2) }
    proceed(&world, hearing: [1, 2, 3]) { !$0.run.state.isActive }
    #expect(world.phases == [.done, .done, .done])
  }

  @Test(arguments: [RollingTarget.Phase.draining, .acting, .failed])
  func `no command runs on a lost server until its agent returns`(lostIn phase: RollingTarget.Phase) throws {
    var world: RollingWorld = try RollingWorld(timeout: .seconds(60))
    world.machines["a"]?.fault = "exit status 255"
    proceed(&world, hearing: [1, 2, 3]) { $0.phases[0] == phase }
    let before: [String] = world.order
    pass(1, hearing: [1, 2, 3])
    serving = [2, 3]
    pass(5, hearing: [2, 3])
    (serving, world.now) = ([1, 2, 3], zone.now)
    if phase == .acting { world.restart() }
    if phase == .failed { world.run.resume(skipping: false, now: world.now) }
    proceed(&world, hearing: [2, 3]) { $0.run.state == .stopped }
    #expect(world.order == before)
    // The command may be needed to start the application.
    serving = [2, 3]
    world.run.resume(skipping: false, now: world.now)
    proceed(&world, hearing: [1, 2, 3]) { $0.run.state == .stopped }
    #expect(world.order == before + ["a"])
  }

  @Test(arguments: [false, true]) func `without checks, a command needs the server's agent`(endsInDrain: Bool) throws {
    var world: RollingWorld = try RollingWorld(timeout: .seconds(20))
    hasChecks = false
    pass(5, hearing: endsInDrain ? [1, 2, 3] : [2, 3])
    world.now = zone.now
    proceed(&world, hearing: endsInDrain ? [1, 2, 3] : [2, 3]) { $0.phases[0] == .draining }
    world.machines["a"]?.emptyAt = zone.now + .seconds(8)
    if endsInDrain { pass(2, hearing: [1, 2, 3]) }
    world.now = zone.now
    proceed(&world, hearing: [2, 3]) { $0.run.state == .stopped }
    #expect(world.order.isEmpty)
    world.run.resume(skipping: false, now: world.now)
    proceed(&world, hearing: [1, 2, 3]) { !$0.run.state.isActive }
    #expect(world.order == ["a", "b", "c"])
  }

  @Test func `a server that passes its checks gets the command without its agent`() throws {
    var world: RollingWorld = try RollingWorld()
    pass(5, hearing: [2, 3])
    world.now = zone.now
    proceed(&world, hearing: [2, 3]) { !$0.order.isEmpty }
    #expect(world.order == ["a"])
  }

  @Test func `a run stops at a server that is forgotten instead of coming back`() throws {
    var world: RollingWorld = try RollingWorld(timeout: .seconds(60))
    world.machines["a"]?.isBroken = true
    proceed(&world, hearing: [1, 2, 3]) { $0.phases[0] == .returning }
    serving = [2, 3]
    let began: Instant = zone.now
    proceed(&world, hearing: [2, 3]) { _ in self.zone.now - began >= .seconds(10) }
    world.machines["a"]?.hasLeft = true
    world.proceed()
    #expect(world.phases == [.failed, .waiting, .waiting])
    world.run.resume(skipping: false, now: world.now)
    world.proceed()
    #expect(world.phases == [.skipped, .done, .done])
  }

  @Test func `a parallel run gives the turn of a server that stays away to no other one`() throws {
    var world: RollingWorld = try RollingWorld(parallel: 2, timeout: .seconds(90))
    (world.maximumDraining, zone.desk.forgetAfter) = (1, .seconds(40))
    world.machines["a"]?.isBroken = true
    drain(1)
    proceed(&world, hearing: [1, 2, 3]) { $0.phases[0] == .returning }
    serving = [2, 3]
    proceed(&world, hearing: [2, 3]) { $0.machines["a"]?.life?.isGone == true }
    world.maximumDraining = 2
    proceed(&world, hearing: [2, 3]) { $0.run.state == .stopped }
    #expect(world.order == ["a"])
  }

  @Test(arguments: [false, true]) func `a skip ends the drain of a lost server only`(isLost: Bool) throws {
    var world = try RollingWorld()
    world.machines["a"]?.fault = "exit status 255"
    proceed(&world, hearing: [1, 2, 3]) { $0.run.state == .stopped }
    if isLost { serving = [2, 3] }
    world.run.resume(skipping: true, now: world.now)
    world.restart()
    proceed(&world, hearing: isLost ? [2, 3] : [1, 2, 3]) { !$0.run.state.isActive }
    #expect(world.phases == [.skipped, .done, .done] && world.drained == (isLost ? [] : ["a"]))
    #expect(world.run.record.targets[0].cause == "exit status 255")
  }
}
