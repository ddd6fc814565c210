// Text for people: aligned columns, colour only where it is wanted, times and numbers in words.

package import APIModel
internal import Control

/// What the words are for.
package struct Style: Sendable {
  package enum Tone: Sendable { case good, warning, bad, quiet, strong }
  package var isColoured: Bool
  /// Characters in a line of the terminal; nil where lines may be of any length.
  package var width: Int?

  package init(isColoured: Bool, width: Int? = nil) { (self.isColoured, self.width) = (isColoured, width) }

  func paint(_ text: String, _ tone: Tone?) -> String {
    guard isColoured, let tone, !text.isEmpty else { return text }
    let code =
      switch tone {
      case .good: "32"
      case .warning: "33"
      case .bad: "31"
      case .quiet: "2"
      case .strong: "1"
      }
    return "\u{1b}[\(code)m\(text)\u{1b}[0m"
  }
}

struct Cell: ExpressibleByStringInterpolation {
  var text: String
  var tone: Style.Tone?

  init(_ text: String, _ tone: Style.Tone? = nil) {
    // Names and causes come from other nodes: no control character reaches the terminal.
    self.text = Words.printable(text)
    self.tone = tone
  }
  init(stringLiteral value: String) { self.init(value) }
}

/// Columns as wide as their widest cell, two spaces apart; the last one is not padded.
struct Table {
  enum Alignment { case left, right }
  var columns: [(title: String, alignment: Alignment)]
  var rows: [[Cell]] = []

  init(_ columns: [(title: String, alignment: Alignment)]) { self.columns = columns }

  mutating func add(_ cells: Cell...) {
    precondition(cells.count == columns.count, "one cell per column")
    rows.append(cells)
  }

  var widths: [Int] {
    columns.indices.map { index in max(columns[index].title.count, rows.map { $0[index].text.count }.max() ?? 0) }
  }

  /// Without the columns of `dispensable`, from the first on, for which lines of `width` characters have no room; if that is not
  /// enough, with shorter names in the first column.
  func fitted(to width: Int?, dispensable: [String]) -> Table {
    guard let width else { return self }
    var table = self
    func excess() -> Int { table.widths.reduce(2 * (table.columns.count - 1), +) - width }
    for title in dispensable where excess() > 0 {
      guard let index = table.columns.firstIndex(where: { $0.title == title }) else { continue }
      table.columns.remove(at: index)
      for row in table.rows.indices { table.rows[row].remove(at: index) }
    }
    let room = max(Self.shortestName, table.widths[0] - excess())
    for row in table.rows.indices where table.rows[row][0].text.count > room {
      table.rows[row][0].text = table.rows[row][0].text.prefix(room - 1) + "…"
    }
    return table
  }
  private static let shortestName = 8

  func text(_ style: Style) -> String {
    blocks(within: style.width).map { text(of: $0, style) }.joined(separator: "\n")
  }

  private func text(of block: [Column], _ style: Style) -> String {
    var text: String = ""
    for row in [columns.map { Cell($0.title, .quiet) }] + rows {
      var rest: [Cell]? = row
      while let cells = rest { rest = appendLine(cells, of: block, style, to: &text) }
    }
    return text
  }

  /// Returns the parts of the cells that need another line, if there are any.
  private func appendLine(_ cells: [Cell], of block: [Column], _ style: Style, to text: inout String) -> [Cell]? {
    var (rest, place, blanks): ([Cell]?, Int, Int) = (nil, 0, 0)
    // This module is not optimised, and an iterator would double the time for a thousand rows.
    while place < block.count {
      let (column, cell): (Column, Cell) = (block[place], cells[block[place].index])
      var (part, length): (String, Int) = (cell.text, cell.text.count)
      if length > column.width {
        var later: [Cell] = rest ?? cells.map { Cell("", $0.tone) }
        (part, later[column.index].text) = cell.split(at: column.width)
        (rest, length) = (later, part.count)
      }
      let (padding, isRight): (Int, Bool) = (column.width - length, columns[column.index].alignment == .right)
      if length > 0 {
        text += String(repeating: " ", count: blanks + (isRight ? padding : 0)) + style.paint(part, cell.tone)
        blanks = isRight ? 0 : padding
      } else {
        blanks += padding
      }
      (place, blanks) = (place + 1, blanks + 2)
    }
    text += "\n"
    return rest
  }
}

package enum Words {
  /// `12 s`, `3 m`, `5 h`, `4 d`; `0 s` for anything shorter than a second.
  package static func span(seconds: Int64) -> String {
    switch seconds {
    case ..<60: "\(max(0, seconds)) s"
    case ..<3_600: "\(seconds / 60) m"
    case ..<172_800: "\(seconds / 3_600) h"
    default: "\(seconds / 86_400) d"
    }
  }

  /// `just now`, `12 s ago`; a moment in the future is `just now` (clocks differ).
  package static func ago(_ time: APITime?, now: APITime) -> String {
    guard let time else { return "-" }
    let seconds = (now.unixNanoseconds - time.unixNanoseconds) / 1_000_000_000
    return seconds < 1 ? "just now" : "\(span(seconds: seconds)) ago"
  }

  /// `in 9 m`, or `now`.
  static func until(_ time: APITime, now: APITime) -> String {
    let seconds = (time.unixNanoseconds - now.unixNanoseconds) / 1_000_000_000
    return seconds < 1 ? "now" : "in \(span(seconds: seconds))"
  }

  /// Two to three digits: `0.21 ms`, `3.4 ms`, `120 ms`, `2.5 s`.
  package static func milliseconds(_ value: Double?) -> String {
    guard let value, value.isFinite else { return "-" }
    if value >= 1_000 { return decimal(value / 1_000, 1) + " s" }
    return decimal(value, value < 1 ? 2 : value < 100 ? 1 : 0) + " ms"
  }

  static func percent(_ share: Double?) -> String {
    guard let share, share.isFinite else { return "-" }
    let percent = share * 100
    return percent == 0 ? "0%" : percent < 0.1 ? "<0.1%" : decimal(percent, percent < 10 ? 1 : 0) + "%"
  }

  static func decimal(_ value: Double, _ places: Int) -> String {
    let factor = places == 0 ? 1.0 : places == 1 ? 10.0 : 100.0
    // Beyond 2^53 nothing is left behind the point anyway.
    guard abs(value) < 1e12 else { return "\(value)" }
    let scaled = Int64((value * factor).rounded())
    if places == 0 { return "\(scaled)" }
    let fraction = String(abs(scaled) % Int64(factor))
    let sign = scaled < 0 ? "-" : ""
    return "\(sign)\(abs(scaled) / Int64(factor))." + String(repeating: "0", count: places - fraction.count) + fraction
  }

  /// `1 server`, `2 servers`.
  static func count(_ count: Int, _ noun: String) -> String { "\(count) \(noun)\(count == 1 ? "" : "s")" }

  /// Control characters replaced, so that a name or a cause cannot steer the terminal.
  static func printable(_ text: String) -> String {
    guard text.unicodeScalars.contains(where: isControl) else { return text }
    var view = String.UnicodeScalarView()
    view.append(contentsOf: text.unicodeScalars.map { isControl($0) ? "\u{fffd}" : $0 })
    return String(view)
  }

  private static func isControl(_ scalar: Unicode.Scalar) -> Bool {
    scalar.value < 32 || (127...159).contains(scalar.value) || (0x2028...0x202e).contains(scalar.value)
  }
}
