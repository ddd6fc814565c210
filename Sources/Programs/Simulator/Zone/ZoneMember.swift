// A simulated core member: a real desk, with the parts of `ZoneLoop`, `ZoneKeeper`, `ZoneStore` and the agents' channel around it.

internal import Primitives
internal import Zone

final class ZoneMember {
  private static let longestWrite = TimeSpan.milliseconds(100)
  private static let writeDelay = TimeSpan.milliseconds(500)
  private static let invitation = Invitation(round: 1, end: .max, nonce: "0", labels: ["app"])

  let index: Int
  let name: NodeName
  var disk = ZoneRegister()
  var storedVerdicts: Roster.Verdicts = Roster.Verdicts()
  var forgetAfter: TimeSpan? { didSet { desk.forgetAfter = forgetAfter } }
  /// The error of its time of day.
  var skew = TimeSpan.zero
  /// Work waits here while the member stands still.
  var backlog: [() -> Void]?
  private(set) var desk: ZoneDesk
  private(set) var isRunning = false
  private(set) var hasPower = true
  private(set) var boot = 0
  /// Its last start, or the end of its last stall.
  private(set) var punctualSince = Instant(nanoseconds: 0)
  private unowned let world: ZoneSimulation
  /// Counts the ends of its process.
  private var life = 0
  private var lines: [LineID: ZoneConnection] = [:]
  private var repairs = RepairSchedule()
  /// The life of each peer to which the channel is connected.
  private var peers: [Int: Int] = [:]
  private var isWritePlanned = false

  init(index: Int, in world: ZoneSimulation) {
    self.index = index
    self.world = world
    name = ZoneSimulation.name("n\(index)")
    desk = ZoneDesk(node: name, register: disk, reserved: .init(names: [name], addresses: []), now: world.now)
  }

  var isListening: Bool { isRunning && desk.register.round > 0 }
  var isAwake: Bool { isRunning && backlog == nil }
  var stamp: WriteStamp { WriteStamp(time: (world.now + .seconds(1_800_000_000) + skew).nanoseconds, author: name) }

  // MARK: The process

  func start() {
    guard !isRunning else { return }
    world.note("core starts", "\(name)")
    (isRunning, hasPower, isWritePlanned, punctualSince) = (true, true, false, world.now)
    if world.fault == .endsNotStored {
      var part = exchange(&disk, with: ZoneRegister()).whole
      part.ended = []
      disk.merge(part)
    }
    desk = ZoneDesk(node: name, register: disk, verdicts: storedVerdicts, reserved: desk.reserved, now: world.now)
    desk.forgetAfter = forgetAfter
    (repairs, peers) = (RepairSchedule(), [:])
    every(ZoneTiming.sweep * (world.fault == .rareSweeps ? 3 : 1)) { self.sweep() }
    every(.seconds(1)) {
      self.inspect()
      self.report()
    }
    every(ZoneTiming.silenceReport) {
      for peer in self.world.members where peer !== self { self.reportSilence(to: peer) }
    }
  }

  func stop(losingPower: Bool) {
    world.note("core stops", "\(name), losing power: \(losingPower)")
    if losingPower { (hasPower, boot) = (false, boot + 1) }
    close { _ in true }
    (isRunning, backlog, life) = (false, nil, life + 1)
  }

  func stall(for span: TimeSpan) {
    guard isAwake else { return }
    world.note("core stalls", "\(name) for \(span.milliseconds) ms")
    backlog = []
    world.after(span) { [self, life] in
      guard life == self.life else { return }
      punctualSince = world.now
      for work in backlog.take() ?? [] { work() }
    }
  }

  func perform(_ work: @escaping () -> Void) { if isAwake { work() } else { backlog?.append(work) } }

  private func after(_ span: TimeSpan, _ work: @escaping () -> Void) {
    world.after(span) { [self, life] in if life == self.life { perform(work) } }
  }

  private func every(_ span: TimeSpan, _ work: @escaping () -> Void) {
    after(span + world.span(upTo: .milliseconds(20))) { [self] in
      // The real loop reads every line that is ready before it looks at its timers.
      after(.zero, work)
      every(span, work)
    }
  }

  // MARK: The desk

  private func withDesk(_ work: (inout ZoneDesk) throws -> Void) rethrows {
    let before: (UInt64, UInt64) = (desk.register.digest, desk.roster.revision)
    defer {
      for effect in desk.takeEffects() { carryOut(effect) }
      if (desk.register.digest, desk.roster.revision) != before, !exchange(&isWritePlanned, with: true) {
        after(Self.writeDelay) { [self] in
          (disk, storedVerdicts, isWritePlanned) = (desk.register, desk.roster.verdicts, false)
        }
      }
    }
    try work(&desk)
  }

  private func carryOut(_ effect: ZoneDesk.Effect) {
    switch effect {
    case .spread(let part): for peer in world.members { send(part, to: peer) }
    case .dismiss(let id, let why): if let line = lines[id] { dismiss(line, why) }
    case .inform(let id): lines[id]?.tellServer(.standing)
    case .twin(let id, _, _): lines[id]?.tellServer(.warning)
    case .event(let event, let server): world.note("shown \(event.rawValue)", "\(server) at \(name)")
    }
  }

  private func sweep() { withDesk { $0.sweep(now: world.now) } }
  private func merge(_ part: RegisterPart) { withDesk { $0.merge(part, now: world.now) } }

  private func write(then answer: @escaping () -> Void) {
    if world.fault == .answerBeforeDisk { return answer() }
    after(world.span(upTo: Self.longestWrite)) { [self] in
      disk = desk.register
      answer()
    }
  }

  /// An operator's write.
  func record(_ part: RegisterPart, then answer: @escaping () -> Void) {
    merge(part)
    carryOut(.spread(part))
    write(then: answer)
  }

  // MARK: Other members

  private func send(to peer: ZoneMember, _ work: @escaping () -> Void) {
    if peers[peer.index] == peer.life, world.network.joins(self, peer) { peer.after(.milliseconds(1), work) }
  }

  private func send(_ part: RegisterPart, to peer: ZoneMember) {
    // Under loss the channel breaks now and then, and takes the remaining pieces with it.
    for piece in part.pieces {
      if world.random.chance(world.network.lossPercent, in: 100) { peers[peer.index] = nil }
      send(to: peer) { peer.merge(piece) }
    }
  }

  private func report() {
    for peer in world.members where peer !== self {
      let life = peer.isRunning && world.network.joins(self, peer) ? peer.life : nil
      if exchange(&peers[peer.index], with: life) != life { connected(to: peer) }
      send(to: peer) { [digest = desk.register.digest] in peer.compare(digest, of: self) }
    }
  }

  private func connected(to peer: ZoneMember) {
    repairs.connected(peer.name)
    reportSilence(to: peer)
  }

  private func reportSilence(to peer: ZoneMember) {
    guard world.fault != .lossesNotShared else { return }
    for report in desk.roster.reports(now: world.now) {
      send(to: peer) { [self] in
        var heard: [Serial] = []
        peer.withDesk { heard = $0.take(report, now: world.now) }
        if !heard.isEmpty { peer.send(to: self) { [self, heard] in withDesk { $0.vouch(for: heard, now: world.now) } } }
      }
    }
  }

  func observe(_ serial: Serial, _ health: ServerLife.Health) {
    withDesk { $0.observe(serial, health, now: world.now) }
  }

  private func compare(_ digest: UInt64, of peer: ZoneMember) {
    guard repairs.isDue(peer.name, digest: digest, own: desk.register.digest, now: world.now), world.fault != .noRepair
    else { return }
    world.note("repairs", "\(name) to \(peer.name)")
    send(desk.register.whole, to: peer)
  }

  // MARK: Servers

  func receive(_ message: ZoneConnection.Message, on line: ZoneConnection) {
    if case .open = message { lines[line.id] = line }
    guard lines[line.id] != nil else {
      if case .close = message { return }
      return line.tellServer(.close)
    }
    line.lastReceived = world.now
    do {
      switch message {
      case .open: line.tellServer(.accepted)
      case .alive:
        withDesk { $0.hear(line.server.serial, on: line.id, now: world.now) }
        if world.now - line.lastSent >= ZoneTiming.echo { line.tellServer(.alive) }
      case .hello: try greet(line.server, on: line)
      case .join: try join(line.server, on: line)
      default: close(line)
      }
    } catch { dismiss(line, error as? Dismissal) }
  }

  private func greet(_ server: ZoneServer, on line: ZoneConnection) throws {
    try withDesk {
      try $0.greet(
        server.name, serial: server.serial, on: line.id, from: line.address, server.facts, now: world.now,
        unixNow: stamp.time)
    }
    world.require(server.original?.isRunning != true, "a copy displaces the living \(server.name) at \(name)")
    line.isAdmitted = true
    line.tellServer(.standing)
  }

  private func join(_ server: ZoneServer, on line: ZoneConnection) throws {
    try withDesk {
      try $0.join(
        server.name, serial: server.serial, by: Self.invitation, from: line.address, server.facts, now: world.now,
        unixNow: stamp.time)
    }
    write { [self] in
      world.promise(.joined, server.serial, of: server.name)
      line.tellServer(.welcome)
      close(line)
    }
  }

  private func inspect() {
    close { world.now - $0.lastReceived >= ($0.isAdmitted ? ZoneTiming.connectionSilence : ZoneTiming.greeting) }
  }

  private func dismiss(_ line: ZoneConnection, _ why: Dismissal?) {
    line.tellServer(.dismissed(isFinal: why == .forgotten))
    close(line)
  }

  private func close(where isDue: (ZoneConnection) -> Bool) {
    for line in lines.values.filter(isDue).sorted(by: { $0.id.number < $1.id.number }) { close(line) }
  }

  private func close(_ line: ZoneConnection) {
    guard lines.removeValue(forKey: line.id) != nil else { return }
    line.tellServer(.close)
    desk.closed(line.id, of: line.server.serial)
  }
}
