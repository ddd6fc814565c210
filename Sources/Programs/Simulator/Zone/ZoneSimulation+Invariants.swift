// The invariants of a zone. Some hold at every moment, and the others after the calm that ends a round.

internal import Intents
internal import Primitives
internal import Zone

/// A write that a member has acknowledged. It must last for as long as one disk has it.
struct ZonePromise {
  enum Kind {
    case joined, forgotten
    case drain(DrainIntent?)
  }

  var kind: Kind
  var serial: Serial
  var name: NodeName

  func isKept(by register: ZoneRegister) -> Bool {
    switch kind {
    case .joined: register.records[serial] != nil || register.hasEnded(serial)
    case .forgotten: register.records[serial] == nil && register.hasEnded(serial)
    case .drain(let intent): register.records[serial].map { $0.drain.value == intent } ?? register.hasEnded(serial)
    }
  }
}

extension ZoneSimulation {
  /// Every living server is heard, and all registers agree, this long after the last fault.
  static let calm = TimeSpan.seconds(20)
  private static let shownWithin = TimeSpan.seconds(3)

  func promise(_ kind: ZonePromise.Kind, _ serial: Serial, of name: NodeName) {
    note("acknowledged", "\(name) \(kind)")
    promises.append(ZonePromise(kind: kind, serial: serial, name: name))
  }

  func wipeDisk(of member: ZoneMember) {
    note("disks lost", "\(member.name)")
    let lost = exchange(&member.disk, with: ZoneRegister())
    promises.removeAll { promise in promise.isKept(by: lost) && !members.contains { promise.isKept(by: $0.disk) } }
  }

  /// The server is away or out of reach for `span`, and then needs time to return.
  func excuse(_ server: ZoneServer, for span: TimeSpan = .zero) {
    server.excusedUntil = max(server.excusedUntil, now + span + Self.calm)
  }

  /// No pool does without a living server, unless that server has had trouble of its own.
  func watch() {
    let blameless = servers.filter { $0.isRunning && $0.original == nil && now >= $0.excusedUntil }
    for member in members where member.isRunning {
      let out = member.desk.roster.verdicts.out
      guard let server = blameless.first(where: { out.contains($0.serial) }) else { continue }
      require(false, "\(member.name) takes the living \(server.name) out")
    }
    after(ZoneTiming.sweep) { self.watch() }
  }

  /// Call when a server dies.
  func expectSilence(of server: ZoneServer) {
    let death = now
    // The kernel of a living machine may still deliver an old report.
    guard !server.hasPower else { return }
    after(Self.shownWithin) { [self] in
      guard server.stoppedAt == death else { return }
      for member in members where member.isAwake && member.punctualSince + ZoneTiming.arrival <= death {
        require(
          member.desk.roster[server.serial]?.contact != .heard, "\(member.name) does not show \(server.name) as dead")
      }
    }
  }

  func checkAfterCalm() {
    let register = members[0].desk.register
    for member in members {
      require(member.desk.register == register, "the registers of n0 and \(member.name) differ")
      require(member.disk == register, "the disk of \(member.name) is behind")
    }
    for promise in promises {
      require(promise.isKept(by: register), "an acknowledged write is lost: \(promise.name) \(promise.kind)")
    }
    for server in servers where server.original == nil {
      require(!server.isRunning || !register.hasEnded(server.serial), "the forgotten \(server.name) keeps its key")
      let counts = register.counts(server.serial)
      if counts, server.isRunning {
        require(register[server.name]?.address.value == server.address, "\(server.name) has a wrong address")
      }
      for member in members {
        let presence = member.desk.roster[server.serial]
        require((presence != nil) == counts, "roster and register of \(member.name) differ on \(server.name)")
        guard let presence else { continue }
        require(
          server.isRunning ? presence.contact == .heard : presence.isSilent,
          "\(server.name) is still \(presence.contact) at \(member.name)")
      }
    }
    // The next round may write these drains again.
    promises.removeAll { if case .drain = $0.kind { true } else { false } }
    drainCounts = [:]
  }
}
