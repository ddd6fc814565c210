// The servers of a zone, as a document that core members merge in any order with the same result. Records go by serial, and the end
// of a serial beats every write to it, so a member that was away cannot bring a forgotten server back.

package import Primitives

/// Some of a register, or all of it: the form on the disk and between core members.
package struct RegisterPart: Codable, Equatable, Sendable {
  package struct Ended: Codable, Equatable, Sendable {
    package var serial: Serial
    package var time: Int64
    /// No operator has asked for this end, so the status names the server if it calls again. It grants nothing.
    package var isExpiry: Bool?
  }

  package var round = 0
  package var records: [ServerRecord] = []
  package var ended: [Ended] = []

  package init(records: [ServerRecord] = []) { self.records = records }

  package var isEmpty: Bool { round == 0 && records.isEmpty && ended.isEmpty }

  /// Each piece fits a frame of the agents' channel. Ends come first, since they free names.
  package var pieces: [RegisterPart] {
    var pieces: [RegisterPart] = []
    var (ended, records) = (ended[...], records[...])
    repeat {
      var piece = RegisterPart()
      piece.round = round
      piece.ended = Array(ended.prefix(128))
      ended = ended.dropFirst(piece.ended.count)
      if ended.isEmpty { piece.records = Array(records.prefix(24)) }
      records = records.dropFirst(piece.records.count)
      pieces.append(piece)
    } while !ended.isEmpty || !records.isEmpty
    return pieces
  }
}

package struct ZoneRegister: Equatable, Sendable {
  /// A further join is refused. Joins at different members in the same moment can pass it, and a merge keeps them all.
  package static let maximumServerCount = 1_000
  /// The oldest ends are dropped beyond this.
  package static let maximumEndedCount = 10_000

  /// Invitations of earlier rounds are void. It is 0 before the first invitation, while no member listens for servers.
  package private(set) var round = 0
  package private(set) var records: [Serial: ServerRecord] = [:]
  /// The records whose `kept` is set. They claim neither a name nor an address.
  package private(set) var kept: [Serial: ServerRecord] = [:]
  private var ended: [Serial: Int64] = [:]
  /// The serials whose latest end is an expiry.
  private var expiries: Set<Serial> = []
  /// Two sides of a partition may both issue a name. The earlier join comes first and counts.
  private var claims: [NodeName: [Serial]] = [:]
  private var sum: UInt64 = 0

  package init() {}

  /// Equal for equal registers.
  package var digest: UInt64 { sum &+ UInt64(round) }

  package var count: Int { claims.count }

  package subscript(name: NodeName) -> ServerRecord? { claims[name]?.first.flatMap { records[$0] } }

  /// The records that count, in no order.
  package var servers: [ServerRecord] { claims.values.compactMap { records[$0[0]] } }

  package func counts(_ serial: Serial) -> Bool { records[serial].map { claims[$0.name]?.first == serial } ?? false }
  package func hasEnded(_ serial: Serial) -> Bool { ended[serial] != nil }
  func hasExpired(_ serial: Serial) -> Bool { expiries.contains(serial) }

  package func keptRecord(of name: NodeName) -> ServerRecord? {
    kept.values.filter { $0.name == name }.max { ($0.joined, $0.serial) < ($1.joined, $1.serial) }
  }

  /// A server that has only a kept key stays known to operators' commands.
  package func knownRecord(of name: NodeName) -> ServerRecord? { self[name] ?? keptRecord(of: name) }

  package var whole: RegisterPart {
    var part = RegisterPart(records: (Array(records.values) + kept.values).sorted { $0.serial < $1.serial })
    part.round = round
    part.ended = ended.sorted { $0.key < $1.key }.map {
      .init(serial: $0, time: $1, isExpiry: hasExpired($0) ? true : nil)
    }
    return part
  }

  /// The part that ends every claim to these names, and their kept keys.
  package func ending(_ names: [NodeName], at time: Int64) -> RegisterPart {
    ending(serials: allSerials(of: names), at: time)
  }

  func allSerials(of names: [NodeName]) -> [Serial] {
    names.flatMap(serials(of:)) + kept.values.filter { names.contains($0.name) }.map(\.serial).sorted()
  }

  func ending(serials: [Serial], at time: Int64) -> RegisterPart {
    // A clock that is behind must not make this end the first to be dropped.
    let time = max(time, min(ended.values.max() ?? 0, .max - 1) + 1)
    var part = RegisterPart()
    part.ended = serials.map { .init(serial: $0, time: time) }
    return part
  }

  /// Returns the names whose records have changed.
  @discardableResult
  package mutating func merge(_ part: RegisterPart) -> [NodeName] {
    round = max(round, part.round)
    var changed: [NodeName] = []
    for end in part.ended {
      setEnd(of: end.serial, to: max(end.time, ended[end.serial] ?? .min))
      if end.isExpiry == true, end.time == ended[end.serial] { expiries.insert(end.serial) }
      guard let record = records.removeValue(forKey: end.serial) ?? kept.removeValue(forKey: end.serial) else {
        continue
      }
      sum &-= record.digest
      orderClaims(to: record.name, with: end.serial)
      changed.append(record.name)
    }
    for other in part.records where ended[other.serial] == nil {
      let before = records[other.serial] ?? kept[other.serial]
      var record = before ?? other
      record.merge(other)
      guard record != before else { continue }
      (records[record.serial], kept[record.serial]) = record.kept == nil ? (record, nil) : (nil, record)
      sum &+= record.digest &- (before?.digest ?? 0)
      orderClaims(to: record.name, with: record.serial)
      changed.append(record.name)
    }
    if ended.count > Self.maximumEndedCount {
      let oldest = ended.sorted { ($0.value, $0.key) < ($1.value, $1.key) }.dropLast(Self.maximumEndedCount)
      for end in oldest { setEnd(of: end.key, to: nil) }
    }
    return changed
  }

  func serials(of name: NodeName) -> [Serial] { claims[name] ?? [] }

  private mutating func orderClaims(to name: NodeName, with serial: Serial) {
    let all = Set(serials(of: name) + [serial]).compactMap { records[$0] }
    claims[name] = all.isEmpty ? nil : all.sorted { ($0.joined, $0.serial) < ($1.joined, $1.serial) }.map(\.serial)
  }

  private mutating func setEnd(of serial: Serial, to time: Int64?) {
    guard time != ended[serial] else { return }
    func digest(_ time: Int64?) -> UInt64 { time.map { StableHash.hash("\(serial) \($0)".utf8) } ?? 0 }
    sum &+= digest(time) &- digest(ended[serial])
    ended[serial] = time
    expiries.remove(serial)
  }
}
