// One core member's dealings with the servers of its zone, as a value that the agent and the simulator drive alike. The caller has
// proved the identity of each connection; every call here concerns that identity alone.

internal import Drains
internal import Intents
package import Primitives

/// Names a connection at one core member.
package struct LineID: Hashable, Sendable {
  package let number: UInt64

  package init(_ number: UInt64) { self.number = number }
}

package struct ZoneDesk: Sendable {
  package enum Effect: Equatable, Sendable {
    /// The other core members need this write.
    case spread(RegisterPart)
    /// The desk has let go of this line: say why, and close it.
    case dismiss(LineID, Dismissal)
    /// The record of this line's server has changed.
    case inform(LineID)
    /// Another machine has shown the key of this line's server.
    case twin(LineID, NodeName, IPAddress)
    case event(Event, NodeName)
  }

  package enum Event: String, Sendable { case joined, left, silent, back, moved }

  /// Names and addresses of core members and VIPs, which no server may have.
  package struct Reserved: Equatable, Sendable {
    package var names: Set<NodeName>
    package var addresses: Set<IPAddress>

    package init(names: Set<NodeName>, addresses: Set<IPAddress>) {
      self.names = names
      self.addresses = addresses
    }
  }

  private struct Line {
    var id: LineID
    var address: IPAddress
  }

  package let node: NodeName
  package private(set) var register: ZoneRegister
  package private(set) var roster: Roster
  package var reserved: Reserved
  /// `cluster.forget_after`.
  package var forgetAfter: TimeSpan?
  /// Nil without `cluster.rejoin_within`.
  package var rejoin: RejoinTerms?
  var lockOuts: [Serial: LockOut] = [:]
  private var lines: [Serial: Line] = [:]
  private var writes: [Serial: Allowance] = [:]
  private var looks: [Serial: Allowance] = [:]
  private var joins: [IPAddress: Allowance] = [:]
  private var rivals: [Serial: KeyRivals] = [:]
  /// Another member has undone a move with the write of this stamp. This member moves that server nowhere until then.
  private var vetoes: [Serial: (stamp: WriteStamp, until: Instant)] = [:]
  private var effects: [Effect] = []

  package init(
    node: NodeName, register: ZoneRegister, verdicts: Roster.Verdicts = .init(), reserved: Reserved, now: Instant
  ) {
    self.node = node
    self.register = register
    self.reserved = reserved
    roster = Roster(register.servers.map(\.serial), stored: verdicts, now: now)
    for record in register.servers { roster.follow(record, now: now) }
  }

  package mutating func takeEffects() -> [Effect] { exchange(&effects, with: []) }

  package func line(of serial: Serial) -> LineID? { lines[serial]?.id }

  /// The servers that `max_draining` counts.
  package var counted: [ServerRecord] {
    register.servers.filter {
      !reserved.names.contains($0.name) && $0.address.value != nil && roster[$0.serial]?.isGone != true
    }
  }

  /// The servers that this member would forget by `forgetAfter`.
  package var expired: [Serial] { forgetAfter.map(roster.expired) ?? [] }

  // MARK: The register

  /// Takes a write of another core member, or of an operator.
  package mutating func merge(_ part: RegisterPart, now: Instant) {
    for end in part.ended { drop(end.serial, end.isExpiry == true ? .lockedOut(.keyExpired) : .forgotten) }
    let changed: [NodeName] = register.merge(part)
    for record in part.records where register.kept[record.serial] != nil { drop(record.serial, .unknown) }
    for name in changed {
      for loser in register.serials(of: name).dropFirst() { drop(loser, .nameTaken(name)) }
      guard let record = register[name] else { continue }
      if roster[record.serial] == nil { effects.append(.event(.joined, name)) }
      roster.follow(record, now: now)
      if roster[record.serial]?.contact != .heard { loseFormerOwners(atAddressOf: record, now: now) }
      noteVeto(in: record, now: now)
      guard let line = lines[record.serial] else { continue }
      if line.address == record.address.value {
        effects.append(.inform(line.id))
      } else {
        contest(record, for: line, now: now)
      }
    }
  }

  /// Two sides of a partition may have given an address to two names. The earlier one must not get it back when the later one ends.
  private mutating func loseFormerOwners(atAddressOf record: ServerRecord, now: Instant) {
    // A displaced server has no checks left that could fail.
    guard let address: IPAddress = record.address.value else { return roster.lose(record.serial, now: now) }
    let owners: [ServerRecord] = register.records.values.filter {
      $0.address.value == address && register.counts($0.serial)
    }
    // A report proves more than the stamps, which come from different clocks.
    func claim(_ owner: ServerRecord) -> (Int, WriteStamp, NodeName) {
      let life: ServerLife? = roster[owner.serial]
      return (life?.isLost == true ? 0 : life?.contact == .heard ? 2 : 1, owner.address.stamp, owner.name)
    }
    for owner in owners.sorted(by: { claim($0) < claim($1) }).dropLast() {
      roster.lose(owner.serial, now: now)
    }
  }

  private mutating func noteVeto(in record: ServerRecord, now: Instant) {
    let stamp = record.address.stamp
    if record.rival == nil || stamp.author == node {
      vetoes[record.serial] = nil
    } else if vetoes[record.serial]?.stamp != stamp {
      vetoes[record.serial] = (stamp, now + ZoneTiming.copyWait)
    }
  }

  /// Another member has moved the server away from this line. One member's silence must not do that, so a line that still reports
  /// gets its address back. Such a write is never contested, or two members would write in turns.
  private mutating func contest(_ record: ServerRecord, for line: Line, now: Instant) {
    guard let other = record.address.value else { return dismiss(record.serial, .moved) }
    guard record.rival == nil else { return dismiss(record.serial, .heardElsewhere(other)) }
    guard let heard = roster[record.serial]?.lastHeard, now - heard < ZoneTiming.recentReport else {
      return dismiss(record.serial, .moved)
    }
    var record = record
    // The stamp is raised just above the move's, so it needs no time of day.
    record.move(to: line.address, against: other, WriteStamp(time: now.nanoseconds, author: node))
    rivals[record.serial, default: KeyRivals()].note(other, now: now)
    effects.append(.twin(line.id, record.name, other))
    write([record], now: now)
  }

  private mutating func drop(_ serial: Serial, _ why: Dismissal) {
    if roster[serial] != nil, let name = (register.records[serial] ?? register.kept[serial])?.name {
      effects.append(.event(.left, name))
    }
    dismiss(serial, why)
    roster.remove(serial)
    writes[serial] = nil
    looks[serial] = nil
    rivals[serial] = nil
    vetoes[serial] = nil
  }

  private mutating func dismiss(_ serial: Serial, _ why: Dismissal) {
    if let line = lines.removeValue(forKey: serial) { effects.append(.dismiss(line.id, why)) }
  }

  mutating func write(_ records: [ServerRecord], now: Instant) {
    let part = RegisterPart(records: records)
    merge(part, now: now)
    effects.append(.spread(part))
  }

  /// Each write costs every core member a trip to its disk, so a server gets 20 at once and then one every 5 s.
  package mutating func mayWrite(_ serial: Serial, now: Instant) -> Bool {
    writes[serial, default: Allowance(burst: 20, interval: .seconds(5))].take(now: now)
  }

  /// A server's question about itself costs a walk through the pools.
  package mutating func mayLook(_ serial: Serial, now: Instant) -> Bool {
    looks[serial, default: Allowance(burst: 100, interval: .milliseconds(100))].take(now: now)
  }

  /// One machine with an invitation must not fill the register, or push the ends of others out of it.
  private mutating func mayJoin(from address: IPAddress, now: Instant) -> Bool {
    if joins.count > ZoneRegister.maximumEndedCount { joins = [:] }
    return joins[address, default: Allowance(burst: 20, interval: .seconds(600))].take(now: now)
  }

  // MARK: Servers

  /// A repeated join with the same serial succeeds, since the first answer may have been lost.
  package mutating func join(
    _ name: NodeName, serial: Serial, by invitation: Invitation, from address: IPAddress, _ facts: ServerFacts,
    isDrained: Bool = false, now: Instant, unixNow: Int64
  ) throws(Dismissal) {
    guard invitation.round >= register.round else { throw .invitationRevoked }
    guard unixNow / 1_000_000_000 < invitation.end else { throw .invitationOver }
    try check(name, serial, address, facts)
    let replaced = register[name]
    if let replaced {
      if replaced.serial == serial { return }
      guard invitation.replaces(replaced.serial) else {
        throw refusal(for: replaced, address, now: now, unixNow: unixNow)
      }
      guard roster[replaced.serial]?.isSilent ?? true else { throw .stillReachable(name) }
    }
    if let core = reserved.names.first(where: name.isAlike) { throw .nameOfCore(core) }
    if let twin = register.records.values.first(where: { $0.name != name && name.isAlike($0.name) }) {
      throw refusal(for: twin, address, now: now, unixNow: unixNow)
    }
    guard replaced != nil || register.count < ZoneRegister.maximumServerCount else { throw .full }
    let stamp = WriteStamp(time: unixNow, author: node)
    var record = ServerRecord(
      serial: serial, name: name, labels: invitation.labels, address: address, facts: facts, stamp)
    let displaced = try vacating(address, stamp)
    guard mayJoin(from: address, now: now) else { throw .tooManyJoins }
    let predecessor: ServerRecord? =
      replaced ?? register.kept.values.first { $0.name == name && invitation.replaces($0.serial) }
    if let drain = predecessor?.drain.value?.afterReplacement, !(isDrained && drain.endsByItself) {
      record.drain.set(drain, stamp)
    } else if isDrained {
      let drain = DrainIntent(reason: "it joined with --drained", sinceUnixNanoseconds: unixNow, by: "join@\(name)")
      record.drain.set(drain, stamp)
    }
    // A join that was cut short may be repeated after its own record was removed.
    let keptKeys: [Serial] = register.kept.values.filter { name.isAlike($0.name) && $0.serial != serial }.map(\.serial)
    var part = register.ending(serials: register.serials(of: name) + keptKeys.sorted(), at: unixNow)
    part.records = displaced.filter { $0.name != name } + [record]
    merge(part, now: now)
    effects.append(.spread(part))
  }

  /// An invited machine at `address` asks for the name of `holder`. Only `forgetAfter` frees it, since that server may be rebooting.
  private mutating func refusal(for holder: ServerRecord, _ address: IPAddress, now: Instant, unixNow: Int64)
    -> Dismissal
  {
    guard forgetAfter != nil else { return .nameTaken(holder.name) }
    roster.noteContact(now: now)
    // The new machine's application would pass the checks of its address's last owner, and keep that record alive.
    if let owners = try? vacating(address, WriteStamp(time: unixNow, author: node)), !owners.isEmpty {
      write(owners, now: now)
    }
    return .nameNotExpired(holder.name)
  }

  /// A server introduces itself on a new line, or has new facts on its present one.
  package mutating func greet(
    _ name: NodeName, serial: Serial, on id: LineID, from address: IPAddress, _ facts: ServerFacts, now: Instant,
    unixNow: Int64
  ) throws(Dismissal) {
    if reserved.names.contains(name), register.counts(serial) { throw .promoted(name) }
    try check(name, serial, address, facts)
    guard var record = register.records[serial], record.name == name else { throw .unknown }
    guard let presence = roster[serial] else { throw .nameTaken(name) }
    if record.address.value != address { rivals[serial, default: KeyRivals()].note(address, now: now) }
    if let line = lines[serial], line.id != id, !presence.isSilent {
      effects.append(.twin(line.id, name, address))
      throw .twin(line.address)
    }
    let stamp = WriteStamp(time: unixNow, author: node)
    var displaced: [ServerRecord] = []
    if record.address.value != address {
      if let own = record.address.value, let veto = vetoes[serial], now < veto.until { throw .heardElsewhere(own) }
      // A copy of the machine must not take the original's place just because it dials first.
      guard presence.isSilent || record.address.value == nil else { throw .moved }
      if let own = record.address.value, rivals[serial]?.bars(address, lastHeard: presence.lastHeard, now: now) == true
      {
        throw .twin(own)
      }
      displaced = try vacating(address, stamp)
      record.move(to: address, stamp)
    }
    if let drain = record.drain.value, drain.untilReboot, record.facts.value.boot != facts.boot {
      record.drain.set(drain.afterReboot, stamp)
    }
    if record.facts.value != facts { record.facts.set(facts, stamp) }
    let hasChanged = record != register.records[serial]
    guard !hasChanged || mayWrite(serial, now: now) else { throw .tooFast }
    if lines[serial]?.id != id { dismiss(serial, .twin(address)) }
    if record.address != register.records[serial]?.address { effects.append(.event(.moved, name)) }
    if hasChanged { write(displaced + [record], now: now) }
    rivals[serial]?.remove(address)
    lines[serial] = Line(id: id, address: address)
    hear(serial, on: id, now: now)
  }

  package mutating func hear(_ serial: Serial, on id: LineID, now: Instant) {
    guard lines[serial]?.id == id, roster.hear(serial, now: now), let record = register.records[serial] else { return }
    effects.append(.event(.back, record.name))
  }

  package mutating func closed(_ id: LineID, of serial: Serial) { if lines[serial]?.id == id { lines[serial] = nil } }

  /// Call at the interval `ZoneTiming.sweep`.
  package mutating func sweep(now: Instant) {
    for serial in roster.sweep(forgetAfter: forgetAfter, now: now) {
      guard let record = register.records[serial] else { continue }
      effects.append(.event(.silent, record.name))
      loseFormerOwners(atAddressOf: record, now: now)
    }
  }

  /// Call often for each server of `roster.silent`. `isTakenOut`: an operator has set it to `drain` or `maint` in a pool.
  package mutating func observe(_ serial: Serial, _ health: ServerLife.Health, isTakenOut: Bool = false, now: Instant) {
    roster.observe(serial, health, isTakenOut: isTakenOut, now: now)
  }

  /// Takes one of another member's `roster.reports`. That member is to `vouch` for the result.
  package mutating func take(_ report: SilenceReport, now: Instant) -> [Serial] { roster.take(report, now: now) }

  /// Another member hears the agents of these servers.
  package mutating func vouch(for serials: [Serial], now: Instant) {
    for serial in serials { roster.vouch(for: serial, now: now) }
  }

  /// This member has closed lines for a reason of its own.
  package mutating func awaitAll(now: Instant) { roster.excuse(until: now + ZoneTiming.arrival) }

  func check(_ name: NodeName, _ serial: Serial, _ address: IPAddress, _ facts: ServerFacts) throws(Dismissal) {
    guard facts.isSound else { throw .unsound }
    guard !register.hasEnded(serial) else { throw .forgotten }
    guard !reserved.names.contains(name) else { throw .nameOfCore(name) }
    guard !reserved.addresses.contains(address) else { throw .addressOfCore(address) }
  }

  /// Machines inherit the addresses of dead ones. The dead one's record must lose it, or pools would reach a drained heir through it.
  private func vacating(_ address: IPAddress, _ stamp: WriteStamp) throws(Dismissal) -> [ServerRecord] {
    var owners = register.records.values.filter { $0.address.value == address }.sorted { $0.serial < $1.serial }
    for index in owners.indices {
      guard roster[owners[index].serial]?.isSilent ?? true else { throw .addressTaken(address, owners[index].name) }
      owners[index].move(to: nil, stamp)
    }
    return owners
  }
}
