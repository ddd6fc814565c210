// A simulated server. It joins as `ZoneJoin` does, and keeps its connections to the core as `CoreDialer` does.

internal import Primitives
internal import Zone

final class ZoneServer {
  private struct Line {
    var schedule: DialSchedule
    var connection: ZoneConnection?
  }

  private static let joinPatience = TimeSpan.milliseconds(1_500)

  let name: NodeName
  let serial: Serial
  let rack: Int
  var address: IPAddress
  var hasKey = false
  /// Set if this machine is a copy of another.
  var original: ZoneServer?
  /// Everyday changes leave this machine alone.
  var isSpared = false
  /// Until then a member may miss this server for a good reason.
  var excusedUntil = Instant(nanoseconds: 0)
  private(set) var hasPower = true
  private(set) var boot = 0
  private(set) var stoppedAt: Instant?
  private unowned let world: ZoneSimulation
  private let clockOffset: TimeSpan
  private var lines: [Line] = []
  private var joining: ZoneConnection?
  private var alarm = Instant.distantFuture

  init(name: NodeName, serial: Serial, address: IPAddress, rack: Int, in world: ZoneSimulation) {
    self.name = name
    self.serial = serial
    self.address = address
    self.rack = rack
    self.world = world
    clockOffset = world.span(upTo: .seconds(1_000))
  }

  var isRunning: Bool { !lines.isEmpty }
  var facts: ServerFacts { ServerFacts(version: "1", boot: "\(boot)", keyIDs: ["k"]) }
  private var now: Instant { world.now + clockOffset }

  func start(atOnce: Bool = false) {
    guard hasKey, !isRunning else { return }
    (hasPower, stoppedAt) = (true, nil)
    lines = world.members.map { _ in Line(schedule: DialSchedule(now: now, seed: world.random.next(), atOnce: atOnce)) }
    setAlarm()
  }

  func stop(losingPower: Bool) {
    if losingPower { (hasPower, boot) = (false, boot + 1) }
    for line in exchange(&lines, with: []) { line.connection?.tellMember(.close) }
    stoppedAt = stoppedAt ?? world.now
  }

  /// Asks one member after another.
  func join(at members: ArraySlice<ZoneMember>) {
    joining.take()?.tellMember(.close)
    guard !hasKey, stoppedAt == nil, let member = members.first else { return }
    joining = ZoneConnection(from: self, to: member, in: world)
    world.after(Self.joinPatience) { self.join(at: members.dropFirst()) }
  }

  func holds(_ connection: ZoneConnection) -> Bool {
    connection === joining || isRunning && lines[connection.member.index].connection === connection
  }

  func receive(_ message: ZoneConnection.Message, on connection: ZoneConnection) {
    guard holds(connection) else { return }
    if connection === joining { return receiveWhileJoining(message) }
    let index = connection.member.index
    if lines[index].schedule.isOpen { lines[index].schedule.heard(now: now) }
    switch message {
    case .accepted: connection.tellMember(.hello)
    case .standing: lines[index].schedule.heard(now: now)
    case .dismissed(isFinal: true):
      world.require(world.doomed.contains(serial), "\(name) loses its key, but nobody has forgotten it")
      hasKey = false
      stop(losingPower: false)
    case .dismissed, .close: close(index)
    default: break
    }
    setAlarm()
  }

  private func receiveWhileJoining(_ message: ZoneConnection.Message) {
    switch message {
    case .accepted: joining?.tellMember(.join)
    case .welcome:
      (joining, hasKey) = (nil, true)
      world.excuse(self)
      start(atOnce: true)
    default: joining = nil
    }
  }

  private func close(_ index: Int) {
    lines[index].connection.take()?.tellMember(.close)
    lines[index].schedule.closed(now: now)
  }

  private func setAlarm() {
    guard let due = lines.lazy.map({ $0.schedule.due }).min(), due < alarm else { return }
    alarm = due
    world.after(max(due - now, .zero)) { if self.alarm == due { self.keepTime() } }
  }

  private func keepTime() {
    alarm = .distantFuture
    for index in lines.indices {
      switch lines[index].schedule.action(now: now) {
      case .dial: lines[index].connection = ZoneConnection(from: self, to: world.members[index], in: world)
      case .report: lines[index].connection?.tellMember(.alive)
      case .giveUp:
        close(index)
        if world.fault == .noRedial { lines[index].schedule.closed(now: now + .seconds(3_600)) }
      case nil: break
      }
    }
    setAlarm()
  }
}
