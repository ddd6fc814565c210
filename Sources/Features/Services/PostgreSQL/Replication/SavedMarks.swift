// A copy of the marks in a file, for a standby that admits no session.

internal import Kernel
internal import Primitives
internal import Services

/// The marks as they were at a position. They still hold if no later WAL changes their table.
struct SavedMarks: Equatable {
  var position: UInt64
  var timeline: UInt32
  /// The file number of pg_shdescription.
  var table: String
  var comment: String
}

extension SavedMarks {
  init?(lines: [String]) {
    guard lines.count == 4, let position = UInt64(lines[0]), let timeline = UInt32(lines[1]), UInt32(lines[2]) != nil
    else { return nil }
    self.init(position: position, timeline: timeline, table: lines[2], comment: lines[3])
  }

  init(_ server: Connection, position: UInt64 = 0, timeline: UInt32 = 0) throws(HookEnd) {
    self.init(
      position: position, timeline: timeline,
      table: try server.row("select pg_relation_filenode('pg_shdescription')")[0],
      comment: try ServerState(server).marks.comment)
  }
}

extension DebianCluster {
  /// In the data directory, so that copies, backups and snapshots carry the file that fits their data.
  private var savedMarksFile: String { "\(data)/afloat_marks" }
  private static let saveInterval = TimeSpan.seconds(10)

  /// The saved position is that of the previous call, because a mark that was being committed then is visible by now.
  func saveMarks(_ history: History, _ connection: Connection) throws(HookEnd) {
    let now = try SavedMarks(connection, position: history.applied, timeline: wal.history.timeline)
    defer { session.seenMarks = now }
    func agrees(_ other: SavedMarks?) -> Bool {
      other.map { ($0.timeline, $0.table, $0.comment) == (now.timeline, now.table, now.comment) } ?? false
    }
    guard let before = session.seenMarks, agrees(before), before.position < now.position else { return }
    let isFresh = Files.age(of: savedMarksFile).map { $0 >= .zero && $0 < Self.saveInterval } ?? false
    if isFresh, agrees(savedMarks) { return }
    try save(before)
  }

  var savedMarks: SavedMarks? { SavedMarks(lines: Files.lines(of: savedMarksFile)) }

  private func save(_ marks: SavedMarks) throws(HookEnd) {
    try write(savedMarksFile, "\(marks.position)\n\(marks.timeline)\n\(marks.table)\n\(marks.comment)\n")
  }

  /// The leader's file in a new copy is older than the copy's WAL. `marks` are the leader's, before the copy and after it.
  func saveMarks(ofNewCopy marks: SavedMarks) throws(HookEnd) {
    guard let checkpoint = ControlFile(in: data)?.checkpoint else { return }
    try save(
      SavedMarks(position: checkpoint, timeline: wal.history.timeline, table: marks.table, comment: marks.comment))
  }

  /// One check reads at most this much WAL.
  private static let maximumAdvance: UInt64 = 256 << 20

  /// A closed standby goes on streaming, and would remove the WAL behind the saved position.
  func advanceSavedMarks() throws(HookEnd) {
    guard var saved = savedMarks, let recent: Range<UInt64> = WALRecords(self).recent,
      saved.position < recent.lowerBound,
      session.outdatedMarks.map({ $0.marks != saved || Clock.monotonic >= $0.until }) ?? true
    else { return }
    let target = min(recent.lowerBound, saved.position + Self.maximumAdvance)
    guard let end = WALRecords(self).end(of: saved, before: min(recent.upperBound, target + Self.maximumAdvance / 8))
    else {
      return session.outdatedMarks = (saved, Clock.monotonic + Self.saveInterval)
    }
    guard end > target else { return }
    saved.position = target
    try save(saved)
  }
}
