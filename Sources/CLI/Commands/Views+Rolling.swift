// A rolling run in words: its state, the nodes that need attention, and the commands that help.

internal import APIModel
internal import Control

extension Views {
  func rolling(_ run: APIRolling, listsAll: Bool) -> String {
    var lines = [run.summary]
    for node in run.nodes where listsAll || node.note != nil {
      lines.append("  \(node.name): \(node.phase)" + (node.note.map { ": \($0)" } ?? ""))
      guard node.drained, ["failed", "skipped"].contains(node.phase) else { continue }
      lines.append(
        "  \(node.name) stays drained" + (run.state == .stopped ? "" : " until you run afloat undrain \(node.name)"))
    }
    if run.state == .stopped {
      lines += [
        "afloat rolling --resume          continues at the failed node, once you have repaired it",
        "afloat rolling --resume --skip   skips the failed node and continues",
        "afloat rolling --cancel          ends the run",
      ]
    }
    return lines.map { line in
      let text: Substring = line.drop { $0 == " " }
      return self.lines(Words.printable(String(text)), indent: line.count - text.count)
    }.joined()
  }
}
