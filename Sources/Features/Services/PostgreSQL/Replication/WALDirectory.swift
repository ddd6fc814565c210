// The files of pg_wal: segments, their positions, and the history of timelines.

internal import Glibc
internal import Kernel

/// The name of a segment.
package struct Segment: Comparable, Sendable {
  package let name: String
  package let timeline: UInt32
  private let high: UInt64
  private let low: UInt64

  /// Also of `NAME.partial` and the like.
  init?(_ name: some StringProtocol) {
    let digits = Array(name.utf8.prefix(24))
    func part(_ index: Int) -> UInt64? {
      UInt64(String(decoding: digits[index..<(index + 8)], as: UTF8.self), radix: 16)
    }
    guard digits.count == 24, let timeline = part(0), let high = part(8), let low = part(16) else { return nil }
    (self.name, self.timeline, self.high, self.low) = (String(name), UInt32(timeline), high, low)
  }

  func start(size: UInt64) -> UInt64 { high << 32 &+ low &* size }

  /// The last 16 digits of the name of the segment with this position.
  static func number(of position: UInt64, size: UInt64) -> String {
    (position >> 32).hexadecimal(digits: 8) + ((position & 0xffff_ffff) / size).hexadecimal(digits: 8)
  }

  package static func < (left: Segment, right: Segment) -> Bool {
    (left.high, left.low, left.timeline) < (right.high, right.low, right.timeline)
  }
}

/// A timeline with its ancestors.
struct TimelineHistory: Equatable {
  var timeline: UInt32 = 1
  /// Each ancestor, oldest first.
  private(set) var ancestors: [UInt32] = []
  /// The position at which each ancestor ends.
  private(set) var switches: [UInt64] = []

  /// `text` has lines of `TIMELINE<tab>HIGH/LOW<tab>reason`.
  init(timeline: UInt32, text: String) {
    self.timeline = timeline
    for parts in text.split(separator: "\n").map({ $0.split(separator: "\t") }) where parts.count >= 2 {
      guard let ancestor = UInt32(parts[0]), let end = UInt64(lsn: parts[1]) else { continue }
      ancestors.append(ancestor)
      switches.append(end)
    }
  }

  /// Whether a server with these segments can stream the WAL from `start` to `end`. A replica passes through every timeline, so it
  /// needs the segment of a switch from each timeline that begins in it.
  func canStream(from start: UInt64, to end: UInt64, segments: Set<String>, size: UInt64) -> Bool {
    let timelines = zip(ancestors + [timeline], zip([0] + switches, switches + [.max]))
    return timelines.allSatisfy { number, span in
      guard span.1 > start else { return true }
      let first = max(span.0, start) / size
      let beyond = span.1 == .max ? (end + size - 1) / size : max(span.1 / size, span.0 > start ? first + 1 : 0)
      return (first..<max(first, beyond)).allSatisfy {
        segments.contains(UInt64(number).hexadecimal(digits: 8) + Segment.number(of: $0 * size, size: size))
      }
    }
  }

  /// Whether a recovery along this history reads the segment. It reads the segment of a switch from the newer timeline.
  func needs(_ segment: Segment, size: UInt64) -> Bool {
    let end = segment.start(size: size) &+ size
    return segment.timeline == switches.firstIndex { end <= $0 }.map { ancestors[$0] } ?? timeline
  }
}

package struct WALDirectory: Sendable {
  static let pageSize: UInt64 = 8192

  package let path: String

  package init(path: String) { self.path = path }

  /// In order. Recycled files, which wait under future names, are among them.
  var segments: [Segment] { Files.entries(of: path).filter { $0.utf8.count == 24 }.compactMap { Segment($0) }.sorted() }

  /// `initdb --wal-segsize` sets it.
  var segmentSize: UInt64 {
    let sizes = segments.suffix(3).compactMap { Files.status(of: "\(path)/\($0.name)")?.st_size }
    return UInt64(sizes.first { $0 >= 1 << 20 && $0.nonzeroBitCount == 1 } ?? 16 << 20)
  }

  /// Of the newest timeline that has a segment here.
  var history: TimelineHistory {
    let timeline = segments.map(\.timeline).max() ?? 1
    let bytes = try? Files.read("\(path)/\(Self.historyFile(of: timeline))")
    return TimelineHistory(timeline: timeline, text: String(decoding: bytes ?? [], as: UTF8.self))
  }

  /// A receiver fetches a new timeline from the start of the segment of the switch. If it ends before the switch, its file hides
  /// the earlier timeline's WAL, and a promotion crashes the server.
  var unfinishedSegment: Segment? {
    let (all, history, size) = (segments, history, segmentSize)
    let newest = all.filter { $0.timeline == history.timeline }
    guard let fork = history.switches.last, fork % size != 0, newest.count == 1, let segment = newest.first,
      let earlier = all.last(where: { $0 != segment && $0.start(size: size) == segment.start(size: size) })
    else { return nil }
    let last = (fork - 1) / Self.pageSize * Self.pageSize
    return page(at: last, in: segment, size: size) == nil && page(at: last, in: earlier, size: size) != nil
      ? segment : nil
  }

  /// The segments with WAL from `position` on. Each promotion leaves another file of the current segment behind, which counts only
  /// if its WAL reaches the page of `position`. The file that a recovery reads also counts if a segment switch ended it earlier.
  package func writtenSegments(from position: UInt64) -> [Segment] {
    let (history, size): (TimelineHistory, UInt64) = (history, segmentSize)
    let firstPage: UInt64 = position / Self.pageSize * Self.pageSize
    return segments.filter { segment in
      let start: UInt64 = segment.start(size: size)
      guard start + size > position else { return false }
      return page(at: max(start, firstPage), in: segment, size: size) != nil
        || history.needs(segment, size: size) && isWritten(segment, size: size)
    }
  }

  /// A segment's first page has a longer header.
  static func pageHeaderSize(at position: UInt64, size: UInt64) -> UInt64 { position % size < pageSize ? 40 : 24 }

  static func historyFile(of timeline: UInt32) -> String { UInt64(timeline).hexadecimal(digits: 8) + ".history" }

  func isWritten(_ segment: Segment, size: UInt64) -> Bool {
    page(at: segment.start(size: size), in: segment, size: size) != nil
  }

  /// Each page begins with its own position, so a recycled file gives nil.
  func page(at start: UInt64, in segment: Segment, size: UInt64) -> [UInt8]? {
    let page: [UInt8] = OpenFile("\(path)/\(segment.name)")?.read(Int(Self.pageSize), at: Int(start % size)) ?? []
    return page.count == Self.pageSize && page.number(at: 8, count: 8) == start ? page : nil
  }
}
