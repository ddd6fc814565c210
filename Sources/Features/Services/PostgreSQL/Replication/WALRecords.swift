// Finds records in a server's WAL with `pg_waldump`, along all timelines of its history.

internal import Kernel
internal import Primitives

struct WALRecords {
  private static let timeout = TimeSpan.seconds(3600)
  /// That is enough for 10,000 restarts.
  private static let outputLimit = 4 << 20

  private let wal: WALDirectory
  private let program: String

  init(_ cluster: DebianCluster) { (wal, program) = (cluster.wal, "\(cluster.programs)/pg_waldump") }

  /// The last two written segments of the newest timeline. Complete records follow the start of that range.
  var recent: Range<UInt64>? {
    let (timeline, size) = (wal.history.timeline, wal.segmentSize)
    let starts: [UInt64] = wal.segments.filter { $0.timeline == timeline && wal.isWritten($0, size: size) }
      .suffix(2).map { $0.start(size: size) }
    return starts.last.map { starts[0]..<$0 + size }
  }

  /// The end of the newest timeline's last complete record in the range. Nil if the WAL at its start is gone.
  func end(in range: Range<UInt64>) -> UInt64? {
    let line = scan(range, ["--stats"])?.split(separator: "\n").first { $0.hasPrefix("WAL statistics between") }
    return line?.dropLast().split(separator: " ").last.flatMap { UInt64(lsn: $0) }
  }

  /// The same, if these marks still hold there.
  func end(of marks: SavedMarks, before limit: UInt64) -> UInt64? {
    let range: Range<UInt64> = marks.position..<max(marks.position, limit)
    guard marks.timeline == wal.history.timeline, let end: UInt64 = end(in: range) else { return nil }
    let changes: String? = scan(range, ["--rmgr=Heap", "--relation=1664/0/\(marks.table)", "--limit=1"])
    return changes?.contains("rmgr:") == false ? end : nil
  }

  /// The program takes the end of the WAL for an error.
  private func scan(_ range: Range<UInt64>, _ options: [String]) -> String? {
    let result: Program.Result? = try? Program.run(
      program, arguments: arguments(wal.history.timeline, range) + options, limit: 1 << 16, timeout: .seconds(4))
    return result.flatMap {
      [.exited(0), .exited(1)].contains($0.ending) ? String(decoding: $0.output, as: UTF8.self) : nil
    }
  }

  private func arguments(_ timeline: UInt32, _ range: Range<UInt64>) -> [String] {
    [
      "--path=\(wal.path)", "--timeline=\(timeline)", "--start=\(range.lowerBound.lsn)",
      "--end=\(range.upperBound.lsn)",
    ]
  }

  /// The position from which every segment up to `end` is there.
  func oldestPosition(before end: UInt64) -> UInt64 {
    let (size, history) = (wal.segmentSize, wal.history)
    let present = wal.segments.filter { history.needs($0, size: size) && wal.isWritten($0, size: size) }
    let starts = Set(present.map { $0.start(size: size) })
    var oldest = (max(end, 1) - 1) / size * size
    while oldest >= size, starts.contains(oldest - size) { oldest -= size }
    return oldest
  }

  /// See `TermCoverage`.
  func stopsAndHeartbeats(in range: Range<UInt64>, mayBeEmpty: Bool = false) throws(HookEnd) -> ([UInt64], [UInt64]) {
    let filter = """
      /desc: CHECKPOINT_SHUTDOWN/ { print; seen = 0 }
      !seen && /desc: MESSAGE transactional, prefix "afloat"/ { print; seen = 1 }
      """
    let found = try records(in: range, managers: ["XLOG", "LogicalMessage"], filter: filter, mayBeEmpty: mayBeEmpty)
    return (found.filter(\.isStop).map(\.position), found.filter { !$0.isStop }.map(\.position))
  }

  /// The last transaction that was committed or prepared, or the last decision on a prepared one.
  func lastCommit(in range: Range<UInt64>) throws(HookEnd) -> UInt64? {
    let filter: String = "/desc: (COMMIT|PREPARE|ABORT_PREPARED)/ { last = $0 } END { print last }"
    return try records(in: range, managers: ["Transaction"], filter: filter).last?.position
  }

  /// - Parameter filter: a program for awk, because the lines of all records would be too many.
  private func records(in range: Range<UInt64>, managers: [String], filter: String, mayBeEmpty: Bool = false)
    throws(HookEnd) -> [(isStop: Bool, position: UInt64)]
  {
    let (size, history, all) = (wal.segmentSize, wal.history, wal.segments)
    // `pg_waldump` reads garbage if its end lies right behind a page's header.
    let header: UInt64 = WALDirectory.pageHeaderSize(at: range.upperBound, size: size)
    let range = range.clamped(
      to: 0..<(range.upperBound - (range.upperBound % WALDirectory.pageSize == header ? header : 0)))
    // A timeline's first segment begins with a copy of the WAL before the switch.
    let bounds = [0] + history.switches.map { $0 / size * size } + [.max]
    var found: [(Bool, UInt64)] = []
    for (index, timeline) in (history.ancestors + [history.timeline]).enumerated() {
      let part = range.clamped(to: bounds[index]..<max(bounds[index], bounds[index + 1]))
      guard !part.isEmpty else { continue }
      let isLast = part.upperBound == range.upperBound
      // A record may reach into the segment of the switch, where the next timeline's search skips it.
      let goesOn: Bool = !isLast && all.contains { $0.timeline == timeline && $0.start(size: size) == part.upperBound }
      let end: UInt64 = goesOn ? min(history.switches[index], range.upperBound) : part.upperBound
      let dump: [String] = [program] + arguments(timeline, part.lowerBound..<end) + managers.map { "--rmgr=\($0)" }
      for line in try output(of: dump, through: filter, mayFindNothing: mayBeEmpty || !isLast).split(separator: "\n") {
        let words = line.split { $0 == " " || $0 == "," }
        guard words.first == "rmgr:", let lsn = words.drop(while: { $0 != "lsn:" }).dropFirst().first,
          let position = UInt64(lsn: lsn), position < part.upperBound
        else { continue }
        found.append((words[1] == "XLOG", position))
      }
    }
    return found
  }

  /// - Parameter mayFindNothing: `pg_waldump` also exits with 1 if no whole record lies in the range.
  private func output(of command: [String], through filter: String, mayFindNothing: Bool) throws(HookEnd) -> String {
    let script = #""$@" | awk "$0"; exit $(( PIPESTATUS[0] > \#(mayFindNothing ? 1 : 0) || PIPESTATUS[1] ))"#
    let result = try? Program.run(
      "/bin/bash", arguments: ["-c", script, filter] + command, limit: Self.outputLimit, timeout: Self.timeout)
    guard let result, result.ending == .exited(0) else {
      let lines = String(decoding: result?.output ?? [], as: UTF8.self).split(separator: "\n")
      let said = lines.last { $0.hasPrefix("pg_waldump:") }
      throw .tryAgain(
        "pg_waldump cannot search this node's WAL for writes that the leader lacks: \(said ?? "it did not finish")")
    }
    return String(decoding: result.output, as: UTF8.self)
  }
}
