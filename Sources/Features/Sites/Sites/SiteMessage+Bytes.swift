// A message as bytes, big-endian, without the tag that authenticates it. Spans are milliseconds.

internal import Primitives

extension SiteMessage {
  private static let magic: UInt32 = 0x4166_5301
  private static let noSpan = UInt32.max
  /// Precedes the range of an ask.
  private static let partMark: UInt8 = 2
  /// In one ask, and in one move.
  static let maximumListCount = 51

  package var bytes: [UInt8] {
    var out = Writer()
    out.put(Self.magic)
    out.put(from.raw)
    out.put(to.raw)
    for stamp in [stamp, echo] {
      out.put(stamp?.boot ?? 0)
      out.put(stamp?.time.nanoseconds ?? 0)
    }
    switch body {
    case .ask(let ask):
      out.put(UInt8(0))
      out.putShort(ask.lease)
      // Release 0.3.0 expects a list of names here, and ignores its content.
      out.put(UInt8(0))
      out.put(Self.partMark)
      out.putRange(ask.range)
      out.put(UInt8(ask.wishes.count))
      for wish in ask.wishes {
        out.put(wish.name.raw)
        out.put(wish.pools.raw)
      }
    case .move(let move):
      out.put(UInt8(4))
      out.put(move.site.raw)
      out.put(UInt8(move.names.count))
      for (id, number) in move.names.sorted(by: { $0.key.raw < $1.key.raw }) {
        out.put(id.raw)
        out.put(number)
      }
    case .pools(let list):
      out.put(UInt8(5))
      out.put(list.mark.raw)
      out.put(UInt16(list.pools.count))
      for pool in list.pools { out.put(pool) }
    case .reply(let reply):
      out.put(UInt8(reply.report == nil ? 1 : 3))
      out.put(reply.about.raw)
      out.putLong(reply.silence)
      out.put(reply.roundTrip.map { UInt32(clamping: $0.nanoseconds / 1_000) } ?? Self.noSpan)
      guard let report = reply.report else { break }
      out.putRange(reply.range)
      Self.write(report, &out)
    }
    return out.bytes
  }

  private static func write(_ report: SiteReport, _ out: inout Writer) {
    let names = report.names.sorted { $0.key.raw < $1.key.raw }
    out.put(report.digest)
    // Without the second flag, release 0.3.0 refuses `dns move`.
    out.putFlags([report.isReached, ProtocolLevel.floor < .numbered])
    out.put(UInt8(report.names.count))
    for (id, name) in names {
      out.put(id.raw)
      out.put(name.health.code)
      out.putFlags([
        name.wants, name.isActive, name.isDue, name.isProvisional, name.isNewcomer, name.tenure.isOwn, name.standsIn,
      ])
      out.putLong(name.waited)
      out.putShort(name.leaseLeft)
    }
    out.put(UInt8(report.votes.count))
    for (id, vote) in report.votes.sorted(by: { $0.key.raw < $1.key.raw }) {
      out.put(id.raw)
      out.put(vote.site.raw)
      out.putFlags([vote.isGrant])
      out.putShort(vote.age)
      out.putShort(vote.left)
      out.put(vote.pools.raw)
    }
    for (_, name) in names {
      out.put(name.tenure.number)
      out.put(name.tenure.site?.raw ?? 0)
      out.putFlags([
        name.tenure.site != nil, name.tenure.isDisputed == true, name.isConfirmed, name.isArriving,
        name.portFault == .closed, name.portFault == .lost, name.tenure.isLost == true,
      ])
      out.put(name.pools.raw)
    }
  }

  /// Nil for another version and for broken bytes. Bytes after the message are left to later versions.
  package init?(_ bytes: ArraySlice<UInt8>) {
    var input = Input(rest: bytes)
    guard input.take(UInt32.self) == Self.magic else { return nil }
    from = SiteID(raw: input.take())
    to = SiteID(raw: input.take())
    stamp = Stamp(boot: input.take(), time: Instant(nanoseconds: input.take()))
    let echoed = Stamp(boot: input.take(), time: Instant(nanoseconds: input.take()))
    echo = echoed.boot == 0 ? nil : echoed
    switch input.take(UInt8.self) {
    case 0:
      let (lease, repeated) = (input.takeShort(), input.takeCount())
      // Release 0.3.0 lists its first wishes twice.
      if ProtocolLevel.floor < .numbered { for _ in repeated { _ = input.take(UInt64.self) } }
      guard input.take(UInt8.self) == Self.partMark else { return nil }
      let range = input.takeRange()
      let wishes = input.takeCount(Self.maximumListCount).map { _ in
        Wish(name: NameID(raw: input.take()), pools: PoolMark(raw: input.take()))
      }
      body = .ask(Ask(lease: lease, range: range, wishes: wishes))
    case 4:
      var move = Move(site: SiteID(raw: input.take()), names: [:])
      for _ in input.takeCount(Self.maximumListCount) {
        let id = NameID(raw: input.take())
        move.names[id] = input.take(UInt16.self)
      }
      body = .move(move)
    case 5:
      let (mark, count) = (PoolMark(raw: input.take()), Int(input.take(UInt16.self)))
      guard count <= PoolList.maximumPoolCount else { return nil }
      body = .pools(PoolList(mark: mark, pools: (0..<count).map { _ in input.take() }))
    case let kind where kind == 1 || kind == 3:
      var reply = Reply(about: SiteID(raw: input.take()), silence: input.takeLong() ?? .zero)
      let microseconds = input.take(UInt32.self)
      reply.roundTrip = microseconds == Self.noSpan ? nil : .microseconds(Int64(microseconds))
      if kind == 3 {
        reply.range = input.takeRange()
        reply.report = Self.readReport(&input)
      }
      body = .reply(reply)
    default: return nil
    }
    if input.isBroken || stamp.time.nanoseconds < 0 || echoed.time.nanoseconds < 0 { return nil }
  }

  private static func readReport(_ input: inout Input) -> SiteReport {
    let (digest, marks) = (input.take(UInt64.self), input.take(UInt8.self))
    var report = SiteReport(digest: digest, isReached: marks & 1 != 0)
    for _ in input.takeCount() {
      let (id, health, flags) = (NameID(raw: input.take()), SiteHealth(code: input.take()), input.take(UInt8.self))
      report.names[id] = NameReport(
        health: health, wants: flags & 1 != 0, isActive: flags & 2 != 0, isDue: flags & 4 != 0,
        isProvisional: flags & 8 != 0, isNewcomer: flags & 16 != 0, waited: input.takeLong(),
        leaseLeft: input.takeShort(), tenure: Tenure(isOwn: flags & 32 != 0), standsIn: flags & 64 != 0)
    }
    for _ in input.takeCount() {
      let (id, site, flags) = (NameID(raw: input.take()), SiteID(raw: input.take()), input.take(UInt8.self))
      report.votes[id] = Vote(site: site, age: input.takeShort(), left: input.takeShort(), isGrant: flags & 1 != 0)
      report.votes[id]?.pools.raw = input.take()
    }
    for (id, var name) in report.names.sorted(by: { $0.key.raw < $1.key.raw }) {
      let number = input.take(UInt16.self)
      name.tenure = Tenure(number: number, isOwn: number != 0 && name.tenure.isOwn)
      let (site, flags) = (SiteID(raw: input.take()), input.take(UInt8.self))
      if number != 0, flags & 1 != 0 { name.tenure.site = site }
      if flags & 2 != 0 { name.tenure.isDisputed = true }
      if flags & 64 != 0 { name.tenure.isLost = true }
      (name.isConfirmed, name.isArriving) = (flags & 4 != 0, flags & 8 != 0)
      (name.portFault, name.pools.raw) = (PortFault(rawValue: flags >> 4 & 3), input.take())
      report.names[id] = name
    }
    return report
  }

  struct Writer {
    var bytes: [UInt8] = []

    mutating func put(_ value: some FixedWidthInteger) { withUnsafeBytes(of: value.bigEndian) { bytes += $0 } }
    mutating func putRange(_ range: NameRange) { for bound in [range.lowerBound, range.upperBound] { put(bound) } }
    mutating func putShort(_ span: TimeSpan) { put(UInt16(clamping: span.milliseconds)) }
    mutating func putLong(_ span: TimeSpan?) {
      put(span.map { min(UInt32(clamping: $0.milliseconds), SiteMessage.noSpan - 1) } ?? SiteMessage.noSpan)
    }
    mutating func putFlags(_ flags: [Bool]) { put(flags.reversed().reduce(UInt8(0)) { $0 << 1 | ($1 ? 1 : 0) }) }
  }

  /// Past the end it yields zeros and remembers that.
  struct Input {
    var rest: ArraySlice<UInt8>
    var isBroken = false

    mutating func take<Value: FixedWidthInteger>(_: Value.Type = Value.self) -> Value {
      let size = MemoryLayout<Value>.size
      if rest.count < size { isBroken = true }
      defer { rest = rest.dropFirst(size) }
      return Value(truncatingIfNeeded: rest.prefix(size).reduce(UInt64(0)) { $0 << 8 | UInt64($1) })
    }

    mutating func takeShort() -> TimeSpan { .milliseconds(Int64(take(UInt16.self))) }
    mutating func takeLong() -> TimeSpan? {
      let value = take(UInt32.self)
      return value == SiteMessage.noSpan ? nil : .milliseconds(Int64(value))
    }
    mutating func takeRange() -> NameRange {
      let (first, last) = (take(UInt64.self), take(UInt64.self))
      if first > last { isBroken = true }
      return first...max(first, last)
    }
    mutating func takeCount(_ limit: Int = SiteTerms.maximumNamesPerDatagram) -> Range<Int> {
      let count = Int(take(UInt8.self))
      if count > limit { isBroken = true }
      return isBroken ? 0..<0 : 0..<count
    }
  }
}

extension SiteHealth {
  fileprivate var code: UInt8 {
    switch self {
    case .unknown: 0
    case .fit: 1
    case .stopping: 2
    case .outvoted: 3
    case .excluded: 4
    case .lacks(let requirement): 128 | requirement
    }
  }

  fileprivate init(code: UInt8) {
    switch code {
    case 1: self = .fit
    case 2: self = .stopping
    case 3: self = .outvoted
    case 4: self = .excluded
    case 128...: self = .lacks(requirement: code & 127)
    default: self = .unknown
    }
  }
}
