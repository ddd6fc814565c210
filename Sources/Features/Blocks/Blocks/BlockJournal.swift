// The text of the state file: a line with the format, then one line for each change. Entries merge in any order, so a change is
// appended, and costs the same however long the list is.

package struct BlockJournal: Equatable, Sendable {
  private static let firstLine: String = "afloat-blocks 1\n"

  package let blocks: [Block]
  /// Whole lines that could not be read.
  package private(set) var damagedCount: Int = 0

  package init(_ blocks: [Block]) { self.blocks = blocks }

  /// A last line without its end is an append that a crash has cut short. Nobody has got a confirmation of it.
  package init(bytes: [UInt8]) throws(BlockError) {
    guard bytes.starts(with: Self.firstLine.utf8) else { throw BlockError("it does not have format 1") }
    let lines: [ArraySlice<UInt8>] = bytes.dropFirst(Self.firstLine.utf8.count)
      .split(separator: 10, omittingEmptySubsequences: false).dropLast()
    blocks = lines.compactMap { Block(line: $0) }
    damagedCount = lines.count - blocks.count
  }

  package var bytes: [UInt8] { Array((Self.firstLine + blocks.lines).utf8) }
}
