// A table in a narrow terminal loses nothing. Long texts wrap in their columns, and columns that still do not fit continue in a
// further block, which repeats the first column.

extension Table {
  struct Column {
    let index: Int
    var width: Int
  }

  private static let gap: Int = 2
  /// A text of several words wraps at no less than this.
  private static let narrowestText: Int = 24
  /// A narrower terminal wraps the lines itself.
  private static let narrowestTerminal: Int = 20

  /// - Parameter limit: nil keeps each row on one line.
  func blocks(within limit: Int?) -> [[Column]] {
    let full: [Int] = widths
    func length(_ block: [Column]) -> Int { block.reduce(Self.gap * (block.count - 1)) { $0 + $1.width } }
    let whole: [Column] = full.enumerated().map { Column(index: $0, width: $1) }
    guard let limit, limit >= Self.narrowestTerminal, length(whole) > limit else { return [whole] }
    let first: Column = Column(index: 0, width: min(leastWidth(of: 0), limit / 2))
    var blocks: [[Column]] = [[first]]
    for index in columns.indices.dropFirst() {
      let column: Column = Column(index: index, width: min(leastWidth(of: index), limit - first.width - Self.gap))
      if length(blocks[blocks.count - 1] + [column]) > limit { blocks.append([first]) }
      blocks[blocks.count - 1].append(column)
    }
    // The columns that lack the least get the remaining room first.
    return blocks.map { block in
      var block: [Column] = block
      func lack(_ place: Int) -> Int { full[block[place].index] - block[place].width }
      for place in block.indices.sorted(by: { (lack($0), $0) < (lack($1), $1) }) {
        let room: Int = min(lack(place), limit - length(block))
        block[place].width += room
      }
      return block
    }
  }

  private func leastWidth(of index: Int) -> Int {
    let needs: [Int] = rows.map { row in
      let text: String = row[index].text
      return max(min(text.count, Self.narrowestText), text.split(separator: " ").map(\.count).max() ?? 0)
    }
    return max(columns[index].title.count, needs.max() ?? 0)
  }
}

extension Cell {
  /// Breaks between words, and within a word only if that is longer than a line.
  func split(at width: Int) -> (line: String, rest: String) {
    let space: String.Index? = text.prefix(width + 1).dropFirst().lastIndex(of: " ")
    let line: Substring = space.map { text[..<$0] } ?? text.prefix(max(1, width))
    return (String(line), String(text[line.endIndex...].drop { $0 == " " }))
  }
}
