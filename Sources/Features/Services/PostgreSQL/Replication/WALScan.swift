// Reads the WAL of the newest timeline with `pg_waldump`, for a server that admits no session.

internal import Kernel
internal import Primitives

struct WALScan {
  private static let timeout = TimeSpan.seconds(4)

  let timeline: UInt32
  /// The start of the last but one written segment. Complete records follow it.
  let recent: UInt64
  /// No scan reads beyond it.
  var limit: UInt64
  private let program: String
  private let path: String

  init?(_ wal: WALDirectory, programs: String) {
    let (timeline, size) = (wal.history.timeline, wal.segmentSize)
    let written = wal.segments.filter {
      $0.timeline == timeline && wal.page(at: $0.start(size: size), in: $0, size: size) != nil
    }
    let lastTwo = written.suffix(2).map { $0.start(size: size) }
    guard let first = lastTwo.first, let last = lastTwo.last else { return nil }
    (self.timeline, recent, limit) = (timeline, first, last + size)
    (program, path) = ("\(programs)/pg_waldump", wal.path)
  }

  /// The end of the last complete record. Nil if the WAL at `start` is gone.
  func end(from start: UInt64) -> UInt64? {
    let line = output(from: start, ["--stats"])?.split(separator: "\n").first { $0.hasPrefix("WAL statistics between") }
    return line?.dropLast().split(separator: " ").last.flatMap { UInt64(lsn: $0) }
  }

  /// Whether no record changes a row of the shared table with this file number.
  func leavesAlone(table: String, from start: UInt64) -> Bool {
    output(from: start, ["--rmgr=Heap", "--relation=1664/0/\(table)", "--limit=1"])?.contains("rmgr:") == false
  }

  private func output(from start: UInt64, _ options: [String]) -> String? {
    let arguments =
      ["--path=\(path)", "--timeline=\(timeline)", "--start=\(start.lsn)", "--end=\(limit.lsn)"] + options
    // The program takes the end of the WAL for an error.
    guard
      let result = try? Program.run(program, arguments: arguments, limit: 1 << 16, timeout: Self.timeout),
      result.ending == .exited(0) || result.ending == .exited(1)
    else { return nil }
    return String(decoding: result.output, as: UTF8.self)
  }
}
