// Messages that the sites of the previous release have exchanged while a name moved.

import Foundation
import Sites
import Testing

@Suite struct `The recorded messages between sites` {
  private static let file = URL(fileURLWithPath: #filePath).deletingLastPathComponent()
    .appendingPathComponent("../../../../integration/release/upgrade/samples/b983acc1/frames/sites").standardizedFileURL
  private static let tagByteCount = 16
  private static let typeOffset = 44

  @Test func `are read whole, and written with the same bytes`() throws {
    let recorded: [[UInt8]] = try String(contentsOf: Self.file, encoding: .utf8).split(separator: "\n").map { line in
      let digits = Array(line)
      let bytes = stride(from: 0, to: digits.count, by: 2).compactMap { UInt8(String(digits[$0...$0 + 1]), radix: 16) }
      return Array(bytes.dropLast(Self.tagByteCount))
    }
    for bytes in recorded {
      let message = try #require(SiteMessage(bytes[...]))
      #expect(message.bytes.starts(with: bytes))
    }
    // An ask, a reply and a move.
    #expect(Set(recorded.map { $0[Self.typeOffset] }).isSuperset(of: [0, 3, 4]))
  }
}
