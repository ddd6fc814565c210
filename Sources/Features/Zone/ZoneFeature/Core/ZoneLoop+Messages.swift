// A core member's answers to servers. The name that a message acts on always comes from the line's proved identity.

internal import AgentKit
internal import Control
internal import Kernel
internal import Primitives
internal import Synchronization
internal import Zone

extension ZoneLoop {
  /// A server's further requests are refused until it has its answers.
  private static let maximumOpenRequests = 8

  func receive(_ frame: ArraySlice<UInt8>, on line: ServerLine, _ now: Instant) throws {
    if ZoneFrame.isAlive(frame), let serial = line.serial {
      keeper.withDesk { $0.hear(serial, on: line.id, now: now) }
      if now - line.connection.lastSent >= ZoneTiming.echo { send(frame: ZoneFrame.alive, on: line) }
      return
    }
    isInTalks = true
    guard !line.isEnding, let holder = line.identity?.holder else { return }
    switch holder {
    case .invited(let invitation):
      try join(try MessageCoding.decode(JoinMessage.self, from: Array(frame)), by: invitation, on: line, now)
    case .server(let name, let serial):
      switch try ChannelFrame.decode(ServerMessage.self, from: frame) {
      case .hello(let facts):
        guard !mustWait(serial) else { return close(line) }
        let time: Int64 = keeper.ports.time().strictUnixNanoseconds
        try keeper.withDesk {
          try $0.readmit(name, serial: serial, from: line.connection.address, facts, now: now, unixNow: time)
          try $0.greet(
            name, serial: serial, on: line.id, from: line.connection.address, facts, now: now,
            unixNow: Clock.unixNanoseconds)
        }
        line.serial = serial
        inform(line)
      case .ask(let id, let request, let needsMajority):
        try ask(id, request, needsMajority: needsMajority == true, name, serial, on: line, now)
      case .rebooting(let fault): line.reboot.take()?.yield(fault.map { ServerMessage.printable($0, limit: 200) })
      case nil: break
      }
    }
  }

  /// The stored register may lack the revocation of a kept key.
  private func mustWait(_ serial: Serial) -> Bool {
    keeper.isCatchingUp.load(ordering: .relaxed) && keeper.register.kept[serial] != nil
  }

  private func join(_ join: JoinMessage, by invitation: Invitation, on line: ServerLine, _ now: Instant) throws {
    // After a temporary dismissal, the machine would not try the next member.
    guard !keeper.isCatchingUp.load(ordering: .relaxed) else { return close(line) }
    let serial = ZoneKeys.serial(of: join)
    let time: ClusterTime = keeper.ports.time()
    // A new machine inherits the orders for a kept key only as its replacement.
    let endsOrders: Bool = keeper.withDesk { desk in
      desk.register[join.name] == nil
        && desk.register.keptRecord(of: join.name).map { !invitation.replaces($0.serial) } == true
    }
    let known = try keeper.withDesk {
      try $0.join(
        join.name, serial: serial, by: invitation, from: line.connection.address, join.facts,
        isDrained: join.isDrained == true, now: now, unixNow: time.strictUnixNanoseconds)
      return $0.register[join.name]
    }
    guard let record = known else { throw Dismissal.unknown }
    line.isEnding = true
    Task { [keeper, plan, id = line.id] in
      if endsOrders { await keeper.ports.clearOrders(record.name) }
      if let fault = await keeper.write(wait: .long) {
        return keeper.post(.send(id, .dismissed(words: "the join could not be recorded: \(fault)", isFinal: false)))
      }
      keeper.post(
        .send(
          id, .welcome(serial: serial, key: plan.keys.key(of: join.name, serial), standing: plan.standing(of: record))))
    }
  }

  private func ask(
    _ id: UInt64, _ request: ServerRequest, needsMajority: Bool, _ name: NodeName, _ serial: Serial,
    on line: ServerLine, _ now: Instant
  ) throws {
    guard keeper.withDesk({ $0.line(of: serial) }) == line.id else {
      let (desk, time): (ZoneDesk, Int64) = (keeper.desk, keeper.ports.time().strictUnixNanoseconds)
      throw desk.obstacleToReturn(of: serial, from: line.connection.address, unixNow: time)
        ?? (desk.register.hasEnded(serial) ? .forgotten : .unknown)
    }
    guard !plan.reserved.names.contains(name) else { throw Dismissal.promoted(name) }
    line.openRequests += 1
    var isAllowed = line.openRequests <= Self.maximumOpenRequests
    switch request {
    case .drain, .undrain: isAllowed = isAllowed && keeper.withDesk { $0.mayWrite(serial, now: now) }
    case .leave: if isAllowed { (line.isEnding, line.leaveID) = (true, id) }
    case .show: isAllowed = isAllowed && keeper.withDesk { $0.mayLook(serial, now: now) }
    }
    guard isAllowed else {
      return send(.answer(id: id, answer: .refused(status: 503, words: Dismissal.tooFast.description)), on: line)
    }
    Task { [keeper, answer, line = line.id] in
      keeper.post(.send(line, .answer(id: id, answer: await answer(serial, request, needsMajority))))
    }
  }

  /// Tells a server its standing, and hands it a key from the cluster's first key if it has none.
  func inform(_ line: ServerLine) {
    guard let serial = line.serial, let record = keeper.withDesk({ $0.register.records[serial] }) else { return }
    guard !plan.reserved.names.contains(record.name) else { return dismiss(line, .promoted(record.name)) }
    send(.standing(standing: plan.standing(of: record)), on: line)
    if !record.facts.value.keyIDs.contains(plan.keys.ids[0]) {
      send(.key(key: plan.keys.key(of: record.name, serial)), on: line)
    }
  }

  func dismiss(_ line: ServerLine, _ why: Dismissal) {
    send(
      .dismissed(
        words: why.description, isFinal: why == .forgotten || why.isLockOut, isTemporary: why.isTemporary,
        isLockedOut: why.isLockOut ? true : nil), on: line)
  }

  func send(_ message: CoreMessage, on line: ServerLine) {
    if let frame = try? ChannelFrame.frame(of: message) { send(frame: frame, on: line) }
    switch message {
    case .welcome, .dismissed: close(line)
    case .answer(let id, .isolated) where id == line.leaveID:
      // The server may have to ask here again. A dismissal was held back if the desk has let go of the line meanwhile.
      (line.isEnding, line.leaveID) = (false, nil)
      line.openRequests -= 1
      if line.serial.flatMap({ serial in keeper.withDesk { $0.line(of: serial) } }) != line.id { close(line) }
    case .answer(let id, _): if id == line.leaveID { close(line) } else { line.openRequests -= 1 }
    case .standing, .key, .warning, .reboot: break
    }
  }
}
