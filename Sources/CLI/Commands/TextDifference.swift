// Two texts line by line, as diff -u shows them.

package enum TextDifference {
  /// Lines round a change.
  private static let context = 3

  private enum Line {
    case both(Substring), removed(Substring), added(Substring)

    var isChange: Bool { if case .both = self { false } else { true } }
  }

  /// Empty if they are the same.
  package static func lines(from old: String, to new: String, style: Style) -> [String] {
    // The line ends of Windows are one character each.
    let before = old.split(omittingEmptySubsequences: false, whereSeparator: \.isNewline)
    let after = new.split(omittingEmptySubsequences: false, whereSeparator: \.isNewline)
    let all = merged(before, after)
    var isShown = all.map(\.isChange)
    for (place, line) in all.enumerated() where line.isChange {
      for near in max(0, place - context)...min(all.count - 1, place + context) { isShown[near] = true }
    }
    var result: [String] = []
    for (place, line) in all.enumerated() where isShown[place] {
      if place > 0, !isShown[place - 1], !result.isEmpty { result.append(style.paint("…", .quiet)) }
      switch line {
      case .both(let text): result.append("  " + Words.printable(String(text)))
      case .removed(let text): result.append(style.paint("- " + Words.printable(String(text)), .bad))
      case .added(let text): result.append(style.paint("+ " + Words.printable(String(text)), .good))
      }
    }
    return result
  }

  private static func merged(_ before: [Substring], _ after: [Substring]) -> [Line] {
    // The search is quadratic in the number of changes, so it skips the lines that only one text has.
    let shared = Set(before).intersection(after)
    let old = before.indices.filter { shared.contains(before[$0]) }
    let new = after.indices.filter { shared.contains(after[$0]) }
    var removed = Set(before.indices).subtracting(old)
    var inserted = Set(after.indices).subtracting(new)
    for change in new.map({ after[$0] }).difference(from: old.map { before[$0] }) {
      switch change {
      case .remove(let offset, _, _): removed.insert(old[offset])
      case .insert(let offset, _, _): inserted.insert(new[offset])
      }
    }
    var lines: [Line] = []
    var (left, right) = (0, 0)
    while left < before.count || right < after.count {
      if removed.contains(left) {
        lines.append(.removed(before[left]))
        left += 1
      } else if inserted.contains(right) {
        lines.append(.added(after[right]))
        right += 1
      } else {
        lines.append(.both(before[left]))
        left += 1
        right += 1
      }
    }
    return lines
  }
}
