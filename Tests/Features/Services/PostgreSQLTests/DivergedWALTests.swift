// Which files of pg_wal are saved before a rewind or a full copy.

import Foundation
import PostgreSQL
import Testing

@Suite final class `The WAL after a fork` {
  private let wal = WALDirectory(path: FileManager.default.temporaryDirectory.path + "/" + UUID().uuidString)

  /// Segments have 1 MiB. Timelines 2 and 3 both begin in the third.
  init() throws {
    try FileManager.default.createDirectory(atPath: wal.path, withIntermediateDirectories: true)
    try "1\t0/304100\tx\n2\t0/308100\tx\n".write(
      toFile: wal.path + "/00000003.history", atomically: false, encoding: .utf8)
    try write("1/2", 0x200000..<0x300000)
    try write("1/3", 0x300000..<0x304100)
    try write("2/3", 0x300000..<0x308100)
    try write("3/3", 0x300000..<0x320000)
    try write("3/4", 0x400000..<0x400100)
    // This one is recycled.
    try write("3/5", 0x100000..<0x200000)
  }

  deinit { try? FileManager.default.removeItem(atPath: wal.path) }

  /// `file` is TIMELINE/SEGMENT.
  private func write(_ file: String, _ positions: Range<Int>) throws {
    var bytes = Data(count: 1 << 20)
    for page in stride(from: positions.lowerBound, to: positions.upperBound, by: 8192) {
      let field = page - positions.lowerBound + 8
      withUnsafeBytes(of: page) { bytes.replaceSubrange(field..<(field + 8), with: $0) }
    }
    try bytes.write(to: URL(fileURLWithPath: "\(wal.path)/0000000\(file.prefix(1))000000000000000\(file.suffix(1))"))
  }

  private func files(from fork: UInt64) -> [String] {
    wal.writtenSegments(from: fork).map { "\($0.timeline)/\($0.name.suffix(1))" }
  }

  @Test func `omits the timelines that ended before it`() {
    #expect(files(from: 0x310010) == ["3/3", "3/4"])
    #expect(files(from: 0x306010) == ["2/3", "3/3", "3/4"])
    #expect(files(from: 0x400000) == ["3/4"])
  }

  @Test(arguments: [0x308100, 0x308200] as [UInt64]) func `includes a timeline that ended in its page`(fork: UInt64) {
    #expect(files(from: fork) == ["2/3", "3/3", "3/4"])
  }

  @Test func `is all written WAL if the fork is unknown`() {
    #expect(files(from: 0) == ["1/2", "1/3", "2/3", "3/3", "3/4"])
  }

  @Test func `includes a segment that was switched before the fork`() throws {
    try write("1/2", 0x200000..<0x202000)
    #expect(files(from: 0x210010).first == "1/2")
    #expect(files(from: 0x330010) == ["3/3", "3/4"])
  }

  @Test func `includes an earlier timeline that went on`() throws {
    try write("1/3", 0x300000..<0x310020)
    #expect(files(from: 0x310010) == ["1/3", "3/3", "3/4"])
  }

  @Test func `is not hidden by the unfinished file of a later timeline`() throws {
    try "1\t0/304100\tx\n2\t0/308100\tx\n3\t0/310010\tx\n".write(
      toFile: wal.path + "/00000004.history", atomically: false, encoding: .utf8)
    try write("4/3", 0x300000..<0x302000)
    #expect(files(from: 0x310010) == ["3/3", "4/3", "3/4"])
  }
}
