// An autoscaler beside a rolling run. It scales in and out, terminates without notice, and reuses names and addresses. Strangers
// get the other freed addresses. Meanwhile one member at a time is away, and the first one decides about drains.
//
// STRANGER  no member sends clients to a machine that has not joined.
// SERVING   no member takes a server for lost because of a restart of its agent.
// KEPT      `forget_after` removes no server that is only rebooting.
// LIMIT     the drains stay within their share of the servers that are not gone.
// ENDS      the run ends, every join and leave succeeds, and the registry then has exactly the living servers.

internal import Intents
internal import Primitives
internal import Zone

final class ZoneFleet {
  static let forgetAfter: TimeSpan = .seconds(40)
  private static let busyTime: TimeSpan = .seconds(60)
  private static let longestTrouble: TimeSpan = .seconds(20)
  private static let longestEnd: Int = 600
  private static let drainPercent: Int = 20
  /// A member has noticed a termination within this time.
  private static let addressPause: TimeSpan = .seconds(6)
  private static let noticeTime: TimeSpan = ZoneTiming.silence + .seconds(1)

  unowned let world: ZoneSimulation
  /// A run's drain delays the time at which these are gone.
  var drainedByRun: Set<Serial> = []
  /// The machines that run, or reboot, with a key.
  private var fleet: [ZoneServer] = []
  /// The machines that join or leave.
  private var pendingCount: Int = 0
  private var endedAt: [Serial: Instant] = [:]
  private var restartedAt: [Serial: Instant] = [:]
  private var isBusy: Bool = true
  private lazy var checks: ZoneChecks = ZoneChecks(world)

  init(_ world: ZoneSimulation) { self.world = world }

  var leader: ZoneMember { world.members[0] }

  func play() {
    prepare()
    let rolling: ZoneRolling = ZoneRolling(self, targets: fleet.prefix(20))
    var isOver: Bool = false
    repeatEvery(.milliseconds(500), until: { isOver }) {
      self.checks.run()
      rolling.step()
    }
    repeatEvery(.seconds(2), until: { isOver }) { self.expire() }
    for _ in 0..<20 { world.after(world.span(upTo: Self.busyTime)) { self.change() } }
    troubleMember()
    world.pass(Self.busyTime)
    isBusy = false
    var names: Set<NodeName> { Set(fleet.map(\.name)) }
    func isSettled() -> Bool {
      rolling.hasEnded && pendingCount == 0
        && world.members.allSatisfy { Set($0.desk.register.servers.map(\.name)) == names }
    }
    for _ in 0..<Self.longestEnd where !isSettled() { world.pass(.seconds(1)) }
    isOver = true
    world.require(rolling.hasEnded, "ENDS: the run does not end")
    world.require(pendingCount == 0, "ENDS: \(pendingCount) machines still join or leave")
    for record in leader.desk.register.servers.sorted(by: { $0.name < $1.name }) where !names.contains(record.name) {
      world.require(false, "ENDS: \(record.name) stays in the registry: \(record.drain.value?.by ?? "it has no drain")")
    }
    for member in world.members {
      let differing: [NodeName] = names.symmetricDifference(member.desk.register.servers.map(\.name)).sorted()
      world.require(differing.isEmpty, "ENDS: the registry of \(member.name) differs from the fleet by \(differing)")
    }
  }

  /// The earlier rounds have left drains, and machines without an agent or a record.
  private func prepare() {
    var records: [ServerRecord] = leader.desk.register.servers.filter { $0.drain.value != nil }.sorted {
      $0.name < $1.name
    }
    for index in records.indices { records[index].drain.set(nil, leader.stamp) }
    leader.record(RegisterPart(records: records)) {}
    fleet = world.servers.filter { $0.isRunning && leader.desk.register.counts($0.serial) }
    for server in world.servers where !fleet.contains(where: { $0 === server }) {
      server.stop(losingPower: true)
      if server.original == nil { endedAt[server.serial] = world.now }
    }
    for server in fleet { checks.occupants[server.address] = .server(server) }
    for member in world.members { member.forgetAfter = Self.forgetAfter }
  }

  private func repeatEvery(_ span: TimeSpan, until isOver: @escaping () -> Bool, _ work: @escaping () -> Void) {
    world.after(span) { [self] in
      guard !isOver() else { return }
      work()
      repeatEvery(span, until: isOver, work)
    }
  }

  private func troubleMember() {
    guard isBusy, let member: ZoneMember = world.pick(Array(world.members.dropFirst())) else { return }
    let (length, isCut): (TimeSpan, Bool) = (world.span(upTo: Self.longestTrouble), world.draw(2) == 0)
    if isCut { world.network.farMembers = [member.index] } else { member.stop(losingPower: true) }
    checks.returns[member.index] = world.now + length
    // A member that is cut off just as an agent stops cannot tell that from a termination.
    for server in fleet where isCut && restartedAt[server.serial].map({ world.now - $0 < Self.noticeTime }) == true {
      checks.mayBeLost.insert(server.serial)
    }
    world.after(length) { [self] in
      world.network = ZoneNetwork()
      member.start()
      world.after(.seconds(5)) { self.troubleMember() }
    }
  }

  // MARK: The autoscaler

  private func change() {
    let idle: [ZoneServer] = fleet.filter { $0.isRunning && !$0.isSpared && $0.stoppedAt == nil }
    guard idle.count > ZoneSimulation.serverCounts.lowerBound / 2, let server: ZoneServer = world.pick(idle) else {
      return launch(world.addServer())
    }
    switch world.draw(7) {
    case 0, 1: for _ in 0...world.draw(4) { launch(world.addServer()) }
    case 2: for one in idle.shuffled(using: &world.random).prefix(min(5, idle.count / 3)) { leave(one) }
    case 3: restart(server, losingPower: world.draw(2) == 0)
    case 4 where world.draw(4) == 0: for one in idle.prefix(min(15, idle.count * 2 / 3)) { terminate(one) }
    default: terminate(server)
    }
  }

  private func launch(_ server: ZoneServer) {
    world.note("fleet: launches")
    (checks.occupants[server.address], pendingCount) = (.server(server), pendingCount + 1)
    func attempt() {
      guard !server.hasKey else {
        fleet.append(server)
        return pendingCount -= 1
      }
      world.join(server)
      world.after(.seconds(2 * Int64(world.members.count)), attempt)
    }
    attempt()
  }

  private func restart(_ server: ZoneServer, losingPower: Bool) {
    world.note(losingPower ? "fleet: reboots" : "fleet: restarts of an agent", "\(server.name)")
    let pause: TimeSpan = world.span(upTo: losingPower ? .seconds(25) : .seconds(15))
    server.stop(losingPower: losingPower)
    // A member that is cut off meanwhile misses its return.
    world.excuse(server, for: pause + Self.longestTrouble)
    restartedAt[server.serial] = world.now
    if losingPower { checks.mayBeLost.insert(server.serial) }
    world.after(pause) { server.start() }
  }

  func terminate(_ server: ZoneServer) {
    guard endedAt[server.serial] == nil else { return }
    world.note("fleet: terminations", "\(server.name)")
    server.hasKey = false
    server.stop(losingPower: true)
    endedAt[server.serial] = world.now
    fleet.removeAll { $0 === server }
    world.after(Self.addressPause + world.span(upTo: .seconds(10))) { [self] in
      switch world.draw(4) {
      case 0: launch(world.addServer(name: server.name, address: server.address))
      case 1: launch(world.addServer(name: world.draw(2) == 0 ? server.name : nil))
      default:
        world.note("fleet: strangers", "at the address of \(server.name)")
        checks.occupants[server.address] = .stranger
      }
    }
  }

  /// The hook's time is sometimes over before the drain.
  private func leave(_ server: ZoneServer) {
    world.note("fleet: leaves", "\(server.name)")
    (server.isSpared, pendingCount) = (true, pendingCount + 1)
    func attempt() {
      guard drain(server.name, by: "leave", isLeaving: true) else { return world.after(.seconds(5), attempt) }
      world.after(.seconds(2)) { [self] in
        if world.draw(4) > 0, endedAt[server.serial] == nil { world.forget(server, at: leader) }
        terminate(server)
        pendingCount -= 1
      }
    }
    attempt()
  }

  // MARK: The members

  /// False if `max_draining` refuses it. A server's leave takes the drain of a run over.
  func drain(_ name: NodeName, by author: String, isLeaving: Bool = false) -> Bool {
    guard var record: ServerRecord = leader.desk.register[name] else { return true }
    if record.drain.value == nil {
      let counted: [ServerRecord] =
        world.fault == .countsGoneServers ? leader.desk.register.servers : leader.desk.counted
      guard counted.count(where: { $0.drain.value != nil }) < limit(of: counted.count) else { return false }
      checkLimit()
    }
    var intent: DrainIntent = DrainIntent(reason: "", sinceUnixNanoseconds: 0, by: author)
    if isLeaving { intent.owner = .leave }
    record.drain.set(intent, leader.stamp)
    leader.record(RegisterPart(records: [record])) {}
    return true
  }

  private func limit(of count: Int) -> Int { max(1, count * Self.drainPercent / 100) }

  /// It goes by the machines themselves.
  private func checkLimit() {
    let longAgo: Instant = world.now - (ZoneTiming.goneAfter + Self.addressPause)
    let records: [ServerRecord] = leader.desk.register.servers
    let drained: Int = records.count { $0.drain.value != nil && endedAt[$0.serial] == nil }
    let total: Int = records.count {
      endedAt[$0.serial].map { $0 > longAgo } ?? true || drainedByRun.contains($0.serial)
    }
    world.require(drained < limit(of: total), "LIMIT: \(drained + 1) of \(total) servers are drained")
  }

  /// As `ServerExpiry` does it.
  private func expire() {
    // A member that has missed a join may give that name away again. The later machine is dismissed, and the group replaces it.
    for server in fleet
    where leader.desk.register.records[server.serial] != nil && !leader.desk.register.counts(server.serial) {
      terminate(server)
    }
    let present: [ZoneMember] = world.members.filter { $0.isAwake && world.network.joins(leader, $0) }
    let agreed: [Serial] = leader.desk.expired.filter { serial in
      present.allSatisfy { $0 === leader || $0.desk.expired.contains(serial) }
    }
    for server in world.servers where agreed.contains(server.serial) && server.original == nil {
      world.require(endedAt[server.serial] != nil, "KEPT: the living \(server.name) is forgotten")
      world.note("fleet: forgotten", "\(server.name)")
      world.forget(server, at: leader)
    }
  }
}
