// The troubles and the everyday changes of a simulated zone.

internal import Intents
internal import Primitives
internal import Zone

extension ZoneSimulation {
  private enum Trouble: String, CaseIterable {
    case loss, partition, isolation, split, stall, restart, blackout, reboots, amnesia
  }

  private static let longestTrouble = TimeSpan.seconds(20)
  private static let changesPerRound = 12
  private static let troublesPerStorm = 8

  func playRound() {
    for member in members where draw(3) == 0 { member.skew = span(upTo: .seconds(7_200)) - .seconds(3_600) }
    let isStorm = draw(4) == 0
    // A member can tell a copy only while it hears the original, or remembers having heard both. A storm can prevent that.
    let copy = isStorm ? nil : makeCopy()
    let length = .seconds(4) + span(upTo: Self.longestTrouble)
    let keeper = draw(members.count)
    if isStorm {
      note("rounds of storm")
      for _ in 0..<Self.troublesPerStorm {
        let delay = span(upTo: length)
        after(delay) { self.beginTrouble(for: self.span(upTo: length - delay), keeper: keeper) }
      }
      excuseAll(for: length)
    } else {
      beginTrouble(for: length, keeper: keeper)
    }
    for _ in 0..<Self.changesPerRound {
      let delay = span(upTo: length)
      after(delay) { self.change(within: length - delay) }
    }
    let known = servers.count
    pass(length)
    for server in servers[known...] {
      server.join(at: [])
      excuse(server)
    }
    pass(Self.calm)
    checkAfterCalm()
    copy?.hasKey = false
    copy?.stop(losingPower: true)
    copy?.original?.isSpared = false
  }

  private var living: [ZoneServer] { servers.filter { $0.isRunning && !$0.isSpared } }

  private func makeCopy() -> ZoneServer? {
    let register = members[0].desk.register
    guard let original = pick(living.filter { register.counts($0.serial) }) else { return nil }
    note("copies", "\(original.name)")
    let copy = addServer(name: original.name, serial: original.serial)
    (copy.original, copy.hasKey, copy.isSpared, original.isSpared) = (original, true, true, true)
    copy.start()
    pass(.seconds(6))
    return copy
  }

  // MARK: Troubles

  /// The member `keeper` does not lose its disk.
  private func beginTrouble(for length: TimeSpan, keeper: Int) {
    guard let trouble = pick(Trouble.allCases), let member = pick(members) else { return }
    note("trouble: \(trouble.rawValue)", "for \(length.milliseconds) ms")
    let some = members.filter { $0 === member || draw(3) == 0 }
    switch trouble {
    case .loss:
      network.lossPercent = UInt64(1 + draw(30))
      excuseAll(for: length)
    case .partition:
      network.farRacks = Set((0..<Self.rackCount).filter { _ in draw(3) == 0 })
      network.farMembers = draw(2) == 0 ? [] : Set(some.map(\.index))
      for server in servers where !members.allSatisfy({ network.joins(server, $0) }) { excuse(server, for: length) }
    case .isolation: network.farMembers = Set(some.map(\.index))
    case .split: network.splitMembers = Set(some.map(\.index))
    case .stall: for member in some { member.stall(for: span(upTo: length)) }
    case .restart, .blackout:
      let delay = span(upTo: length)
      for member in trouble == .restart ? some : members {
        after(delay) { self.restart(member, within: length - delay, mayLoseDisk: member.index != keeper) }
      }
    case .reboots: for server in living { kill(server, returningAfter: length) }
    case .amnesia: writeTwice(at: member)
    }
    after(length) { self.network = ZoneNetwork() }
  }

  private func excuseAll(for length: TimeSpan) { for server in servers { excuse(server, for: length) } }

  private func restart(_ member: ZoneMember, within length: TimeSpan, mayLoseDisk: Bool) {
    member.stop(losingPower: draw(2) == 0)
    if mayLoseDisk, draw(3) == 0 { wipeDisk(of: member) }
    after(span(upTo: length)) { member.start() }
  }

  /// A write reaches the peers but not the member's own disk. The member restarts, and writes again before it has caught up.
  private func writeTwice(at member: ZoneMember) {
    guard let server = pick(Array(living.prefix(3))) else { return }
    drain(server, at: member)
    member.stop(losingPower: false)
    after(.milliseconds(100)) {
      member.start()
      self.drain(server, at: member)
    }
  }

  // MARK: Everyday changes

  private func change(within length: TimeSpan) {
    // Half of the changes concern the same few servers, so that they collide.
    let living = living
    guard living.count > Self.serverCounts.lowerBound / 2, let member = pick(members),
      let server = pick(draw(2) == 0 ? living : Array(living.prefix(3)))
    else { return join(addServer()) }
    switch draw(11) {
    case 0: kill(server, returningAfter: nil)
    case 1: kill(server, returningAfter: draw(2) == 0 ? .zero : span(upTo: length))
    case 2: join(addServer())
    case 3:
      let first = addServer()
      note("contested names", "\(first.name)")
      for rival in [first, addServer(name: first.name)] { join(rival) }
    case 4: forget(pick(servers.filter { !$0.isRunning }) ?? server, at: member)
    case 5:
      // A leave is the same write as `forget`. The name is then used again.
      forget(server, at: member)
      join(addServer(name: server.name))
    case 6:
      note("heirs", "of \(server.name)")
      kill(server, returningAfter: nil)
      after(span(upTo: length)) { self.join(self.addServer(address: server.address)) }
    case 7:
      note("moves", "\(server.name)")
      server.address = newAddress()
      excuse(server, for: length)
    default: drain(server, at: member)
    }
    if now < server.excusedUntil { excuse(server, for: length) }
  }

  private func kill(_ server: ZoneServer, returningAfter pause: TimeSpan?) {
    note("deaths", "\(server.name)")
    server.stop(losingPower: draw(3) > 0)
    expectSilence(of: server)
    guard let pause else { return }
    excuse(server, for: pause)
    after(pause) { server.start() }
  }

  func join(_ server: ZoneServer) {
    note("joins", "\(server.name)")
    excuse(server, for: Self.longestTrouble)
    let first = draw(members.count)
    server.join(at: members[first...] + members[..<first])
  }

  func forget(_ server: ZoneServer, at member: ZoneMember) {
    guard member.isAwake else { return }
    let part = member.desk.register.ending([server.name], at: member.stamp.time)
    doomed.formUnion(part.ended.map(\.serial))
    member.record(part) { for end in part.ended { self.promise(.forgotten, end.serial, of: server.name) } }
  }

  /// Writes a drain, or the end of one.
  private func drain(_ server: ZoneServer, at member: ZoneMember) {
    guard member.isAwake, var record = member.desk.register[server.name] else { return }
    let intent = draw(3) == 0 ? nil : DrainIntent(reason: "", sinceUnixNanoseconds: member.stamp.time, by: "root")
    let serial = record.serial
    record.drain.set(intent, member.stamp)
    // Either of two writes in one round may win, since their members may not have known of each other's.
    drainCounts[serial, default: 0] += 1
    promises.removeAll { if case .drain = $0.kind { $0.serial == serial } else { false } }
    member.record(RegisterPart(records: [record])) {
      if self.drainCounts[serial] == 1 { self.promise(.drain(intent), serial, of: server.name) }
    }
  }
}
