// The servers that `forget_after` has removed. With `rejoin_within`, their records stay in the register without name or address,
// so that a server that was only cut off can return. A server that calls in vain is named for as long as it calls.

internal import Intents
package import Primitives

package struct RejoinTerms: Equatable, Sendable {
  /// `cluster.rejoin_within`.
  package var span: TimeSpan
  /// Of the cluster's first key. A rotation thus ends the kept keys as soon as the new key issues.
  package var keyID: String

  package init(span: TimeSpan, keyID: String) { (self.span, self.keyID) = (span, keyID) }
}

/// A removed server that has proved its key, and was refused.
package struct LockOut: Equatable, Sendable {
  package let name: NodeName
  package let address: IPAddress
  let until: Instant
}

extension ZoneDesk {
  /// The keys that expire first are revoked beyond this.
  package static let maximumKeptCount: Int = 1_000
  /// Further callers are not named.
  private static let maximumLockOutCount: Int = 1_000

  // MARK: Writes of the member that expires servers

  /// The part that removes these servers by `forgetAfter`. A server that was leaving loses its key, as it has asked.
  package func expiring(_ names: [NodeName], unixNow: Int64) -> RegisterPart {
    var part: RegisterPart = register.ending(names, at: unixNow)
    for var record in names.compactMap({ register[$0] }) where record.drain.value?.owner != .leave {
      guard let index: Int = part.ended.firstIndex(where: { $0.serial == record.serial }) else { continue }
      guard let rejoin, record.facts.value.keyIDs.contains(rejoin.keyID), let address = record.address.value else {
        part.ended[index].isExpiry = true
        continue
      }
      record.keep(.init(address: address, until: unixNow + rejoin.span.nanoseconds, since: unixNow), node)
      part.ended.remove(at: index)
      part.records.append(record)
    }
    return part
  }

  /// The kept keys that are to be ended, so that no later setting or clock revives them.
  package func invalidKeys(unixNow: Int64) -> [Serial] {
    let valid: [(end: Int64, serial: Serial)] = keptKeys(unixNow: unixNow).map { ($0.end, $0.record.serial) }
    let staying: Set<Serial> = Set(valid.sorted(by: >).prefix(Self.maximumKeptCount).map(\.serial))
    return register.kept.keys.filter { !staying.contains($0) }.sorted()
  }

  /// It leaves out the servers that have returned meanwhile.
  package func ending(keptKeys serials: [Serial], unixNow: Int64) -> RegisterPart {
    var part: RegisterPart = register.ending(serials: serials.filter { register.kept[$0] != nil }, at: unixNow)
    for index in part.ended.indices { part.ended[index].isExpiry = true }
    return part
  }

  // MARK: Operators

  /// The valid ones, by name.
  package func keptKeys(unixNow: Int64) -> [(record: ServerRecord, end: Int64)] {
    register.kept.values.compactMap { record in end(of: record, unixNow: unixNow).map { (record, $0) } }.sorted {
      ($0.record.name, $0.record.serial) < ($1.record.name, $1.record.serial)
    }
  }

  /// By serial. A machine that has joined again is not among them.
  package func lockedOut(now: Instant) -> [Serial: LockOut] {
    lockOuts.filter { serial, one in
      now < one.until && register[one.name]?.address.value != one.address
        && (register.kept[serial] != nil || register.hasExpired(serial))
    }
  }

  /// The part that revokes every key of these names. A server that is locked out then discards its key, and stops calling.
  package func revoking(_ names: [NodeName], now: Instant, unixNow: Int64) -> RegisterPart {
    let callers: [Serial] = lockedOut(now: now).filter { names.contains($0.value.name) }.map(\.key)
    return register.ending(serials: register.allSerials(of: names) + callers, at: unixNow)
  }

  // MARK: Servers

  /// Call before `greet`. It does nothing for a server that `forgetAfter` has not removed.
  package mutating func readmit(
    _ name: NodeName, serial: Serial, from address: IPAddress, _ facts: ServerFacts, now: Instant, unixNow: Int64
  ) throws(Dismissal) {
    if let obstacle: Dismissal = obstacleToReturn(of: serial, from: address, unixNow: unixNow) {
      if lockOuts.count >= Self.maximumLockOutCount { lockOuts = lockedOut(now: now) }
      if lockOuts.count < Self.maximumLockOutCount || lockOuts[serial] != nil {
        lockOuts[serial] = LockOut(name: name, address: address, until: now + ZoneTiming.lockOutMemory)
      }
      throw obstacle
    }
    guard var record: ServerRecord = register.kept[serial], record.name == name else { return }
    try check(name, serial, address, facts)
    record.move(to: address, WriteStamp(time: unixNow, author: node))
    write([record], now: now)
  }

  /// Nil if the server may return, or if `forgetAfter` has not removed it.
  package func obstacleToReturn(of serial: Serial, from address: IPAddress, unixNow: Int64) -> Dismissal? {
    guard let record: ServerRecord = register.kept[serial], let last: IPAddress = record.kept?.address else {
      return register.hasExpired(serial) ? .lockedOut(.keyExpired) : nil
    }
    guard end(of: record, unixNow: unixNow) != nil else { return .lockedOut(.keyExpired) }
    guard address == last else { return .lockedOut(.otherAddress(last)) }
    let others: some Collection<ServerRecord> = register.records.values
    if reserved.addresses.contains(address) || others.contains(where: { $0.address.value == address }) {
      return .lockedOut(.addressTaken)
    }
    let names: [NodeName] = Array(reserved.names) + others.map(\.name)
    return names.contains(where: record.name.isAlike) ? .lockedOut(.nameTaken) : nil
  }

  /// Nil if the kept key is not valid. A shorter setting holds for earlier keys too, and a longer one does not.
  private func end(of record: ServerRecord, unixNow: Int64) -> Int64? {
    guard let rejoin, let kept: ServerRecord.Kept = record.kept, record.facts.value.keyIDs.contains(rejoin.keyID) else {
      return nil
    }
    let end: Int64 = min(kept.until, kept.since &+ rejoin.span.nanoseconds)
    return unixNow < end ? end : nil
  }
}

extension NodeName {
  /// Host names ignore case, so these are most likely one machine.
  func isAlike(_ other: NodeName) -> Bool {
    other.text.utf8.elementsEqual(text.utf8) { $0 == $1 || $0 > 64 && $0 ^ 32 == $1 }
  }
}
