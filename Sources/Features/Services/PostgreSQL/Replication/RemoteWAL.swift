// The WAL files of a leader. One that began as a new copy has gaps: it never got the files of earlier timelines.

internal import Kernel
internal import Primitives

struct RemoteWAL {
  private let position: UInt64
  private let end: UInt64
  private let size: UInt64
  private let files: Set<String>
  private let history: TimelineHistory

  init(_ leader: Connection, from position: UInt64) throws(HookEnd) {
    self.position = position
    let row = try leader.row(
      """
      select pg_wal_lsn_diff(pg_current_wal_flush_lsn(), '0/0'), pg_size_bytes(current_setting('wal_segment_size')), timeline,
        encode(pg_read_binary_file('pg_wal/' || timeline || '.history', 0, \(Self.maximumHistorySize), true), 'hex')
      from left(pg_walfile_name(pg_current_wal_insert_lsn()), 8) timeline
      """)
    guard let end = UInt64(row[0]), let size = UInt64(row[1]), let timeline = UInt32(row[2], radix: 16) else {
      throw .tryAgain("the leader does not report its WAL position")
    }
    (self.end, self.size) = (end, size)
    history = TimelineHistory(
      timeline: timeline, text: String(decoding: Hexadecimal.bytes(row[3]) ?? [], as: UTF8.self))
    // A server creates its current segment anew when somebody has removed it, with zeros where the WAL was.
    let first = position < end ? Segment.number(of: position, size: size) : "none"
    files = Set(
      try leader.values(
        """
        select name from pg_ls_waldir()
        where case when name ~ '^[0-9A-F]{8}\(first)$' then encode(pg_read_binary_file('pg_wal/' || name, 0, 2, true), 'hex') <> '0000' else true end
        """))
  }

  /// That is enough for 100,000 promotions.
  private static let maximumHistorySize = 8 << 20

  var hasSegments: Bool {
    history.canStream(from: position, to: end, segments: files, size: size)
  }

  /// A receiver also asks for the history file of each later timeline, even of one that led nowhere.
  func serves(_ replica: WALDirectory) -> Bool {
    let own = min(replica.segments.map(\.timeline).max() ?? 1, history.timeline)
    return hasSegments
      && (own..<history.timeline).allSatisfy { earlier in
        let name = WALDirectory.historyFile(of: earlier + 1)
        return files.contains(name) || Files.exists("\(replica.path)/\(name)")
      }
  }
}
