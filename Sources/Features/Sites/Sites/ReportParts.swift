// A report travels in parts, each for one range of the names' hashes. Parts of different rounds combine, so a lost
// datagram costs only its own part. The whole report counts as being as old as its oldest part.

internal import Primitives

typealias NameRange = ClosedRange<UInt64>

extension NameRange {
  static let allNames: NameRange = 0...UInt64.max

  /// Ranges that cover this one without a gap, each with up to `size` of the names.
  func divided(_ names: some Sequence<NameID>, size: Int) -> [(range: NameRange, names: [NameID])] {
    let ids = Set(names.map(\.raw)).filter { contains($0) }.sorted()
    return stride(from: 0, to: Swift.max(ids.count, 1), by: size).map { start in
      let end = Swift.min(start + size, ids.count)
      let (first, last) = (start == 0 ? lowerBound : ids[start], end == ids.count ? upperBound : ids[end] - 1)
      return (first...last, ids[start..<end].map(NameID.init(raw:)))
    }
  }
}

extension SiteReport {
  func only(_ ids: some Sequence<NameID>) -> SiteReport {
    var part = self
    (part.names, part.votes) = ([:], [:])
    for id in ids { (part.names[id], part.votes[id]) = (names[id], votes[id]) }
    return part
  }
}

struct ReportParts: Sendable {
  struct Part {
    var range: NameRange
    var report: SiteReport
    var asked: Instant
    /// Of its sender.
    var boot: UInt64
  }

  /// Twice the parts of the largest report. Further ones are dropped.
  private static let maximumCount = 64

  /// In order, and without overlap.
  private var parts: [Part] = []

  /// Returns the whole report once all its parts are newer than `known`.
  mutating func add(_ part: Part, known: Instant, terms: SiteTerms, now: Instant) -> (
    report: SiteReport, asked: Instant
  )? {
    let trustsOld = terms.plantedFault == .trustsOldParts
    if parts.contains(where: { $0.asked >= part.asked && $0.range.overlaps(part.range) }) { return nil }
    parts.removeAll {
      $0.range.overlaps(part.range) || $0.boot != part.boot || now - $0.asked >= terms.deadAfter && !trustsOld
    }
    guard parts.count < Self.maximumCount else { return nil }
    parts.insert(part, at: parts.count { $0.range.lowerBound < part.range.lowerBound })
    guard let asked = trustsOld ? part.asked : parts.map(\.asked).min(), asked > known, isWhole else { return nil }
    var whole = part.report
    for other in parts {
      whole.names.merge(other.report.names) { first, _ in first }
      whole.votes.merge(other.report.votes) { first, _ in first }
    }
    return (whole, asked)
  }

  private var isWhole: Bool {
    parts.first?.range.lowerBound == 0 && parts.last?.range.upperBound == .max
      && zip(parts, parts.dropFirst()).allSatisfy { $0.range.upperBound + 1 == $1.range.lowerBound }
  }
}
