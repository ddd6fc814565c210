// The datagram in which a site tells how far its records at the DNS host are.

internal import Primitives

/// The state of one name with one answer. If sites differ, the later case counts.
package enum RecordState: UInt32, Sendable {
  case waiting
  /// The writer cannot write or read the record, so other sites should.
  case stuck
  case written
  /// The DNS host has the record, but resolvers do not get it.
  case hidden
}

/// A hash of a name and its answer. Its two low bits are free for a `RecordState`.
package struct RecordID: Hashable, Sendable {
  let raw: UInt32

  init(raw: UInt32) { self.raw = raw & ~3 }

  package init(_ name: String, answer: [String]) {
    self.init(raw: StableHash.fold(StableHash.hash(([name] + answer.sorted()).joined(separator: " "))))
  }
}

package struct UpdateReport: Equatable, Sendable {
  package var records: [RecordID: RecordState] = [:]
  /// The sites whose updates fail.
  package var failing: Set<SiteID> = []

  package init() {}
}

package struct UpdateNote: Equatable, Sendable {
  /// Further entries are left out.
  private static let (mostRecords, mostSites) = (256, 4)
  private static let magic: UInt32 = 0x4166_5501

  let from: SiteID
  package let to: SiteID
  /// A reply repeats that of its question.
  let stamp: SiteMessage.Stamp
  /// Nil in a question.
  var report: UpdateReport?
}

extension UpdateNote {
  package var bytes: [UInt8] {
    var out = SiteMessage.Writer()
    out.put(Self.magic)
    out.putFlags([report != nil])
    out.put(from.raw)
    out.put(to.raw)
    out.putStamp(stamp)
    guard let report else { return out.bytes }
    let records = report.records.map { $0.raw | $1.rawValue }.sorted().prefix(Self.mostRecords)
    for list in [report.failing.map(\.raw).sorted().prefix(Self.mostSites), records] {
      out.put(UInt16(list.count))
      for entry in list { out.put(entry) }
    }
    return out.bytes
  }

  /// Nil for other messages and broken bytes. Bytes after the message are left to later versions.
  package init?(_ bytes: ArraySlice<UInt8>) {
    var input = SiteMessage.Input(rest: bytes)
    guard input.take(UInt32.self) == Self.magic else { return nil }
    let isReply = input.take(UInt8.self) & 1 != 0
    self.init(from: SiteID(raw: input.take()), to: SiteID(raw: input.take()), stamp: input.takeStamp())
    func list(_ limit: Int) -> [UInt32] {
      let count = Int(input.take(UInt16.self))
      if count > limit { input.isBroken = true }
      return (0..<min(count, limit)).map { _ in input.take() }
    }
    if isReply {
      report = UpdateReport()
      report?.failing = Set(list(Self.mostSites).map(SiteID.init(raw:)))
      for entry in list(Self.mostRecords) { report?.records[RecordID(raw: entry)] = RecordState(rawValue: entry & 3) }
    }
    if input.isBroken { return nil }
  }
}
