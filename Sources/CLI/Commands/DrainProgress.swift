// What is printed while a drain is watched: on a terminal a block that is rewritten in place, elsewhere a line whenever
// something has changed.

package import APIModel
internal import Control

package struct DrainProgress {
  /// A line for a log only counts the further ones.
  private static let blockersInLine: Int = 4

  package let node: String
  package let isTerminal: Bool
  package let views: Views
  private var linesOnScreen = 0
  private var lastBlocking: [String] = []
  private var hasStarted = false
  private var missing = 0

  package init(node: String, isTerminal: Bool, views: Views) {
    self.node = node
    self.isTerminal = isTerminal
    self.views = views
  }

  /// What to print, and the exit status once the watch is over. `drain` is nil if the agent knows of none.
  package mutating func update(_ drain: APIDrain?, elapsedSeconds: Int64) -> (text: String, exitStatus: Int32?) {
    guard let drain else {
      // A restarted agent may need a moment to read what it knows.
      missing += 1
      if missing < 10 { return ("", nil) }
      return (erase() + views.lines("the drain of \(node) was cancelled (afloat events names the cause)"), 1)
    }
    missing = 0
    let time = Words.span(seconds: elapsedSeconds)
    switch drain.phase {
    case .drained:
      let error: String = drain.error.map { ", but \($0)" } ?? ""
      return (erase() + views.lines("\(node) is drained (\(time))\(ended(drain))\(error)"), drain.error == nil ? 0 : 1)
    case .deadlinePassed:
      // The deadline may be that of an earlier request, and may have passed before this command began.
      let allowed: String =
        drain.deadline.map { Words.span(seconds: ($0.unixNanoseconds &- drain.since.unixNanoseconds) / 1_000_000_000) }
        ?? time
      let head: String = views.lines("\(node) was not empty at the deadline (\(allowed))\(ended(drain)); remaining:")
      return (erase() + head + views.blockers(of: drain), 4)
    case .draining: break
    }
    let head: String = "draining \(node), \(time)" + (drain.blocking.isEmpty ? "" : ", waiting for")
    if isTerminal {
      let block: String = views.lines(head) + views.blockers(of: drain)
      let text: String = erase() + block
      linesOnScreen = block.count { $0 == "\n" }
      return (text, nil)
    }
    let rest: Int = drain.blocking.count - Self.blockersInLine
    let blocking: [String] = drain.blocking.prefix(Self.blockersInLine).map(\.text) + (rest > 0 ? ["\(rest) more"] : [])
    guard blocking != lastBlocking || !hasStarted else { return ("", nil) }
    hasStarted = true
    lastBlocking = blocking
    return (views.lines(head + (blocking.isEmpty ? "" : " ") + blocking.joined(separator: "; ")), nil)
  }

  private func ended(_ drain: APIDrain) -> String {
    drain.ended.map { ", \($0) connection\($0 == 1 ? "" : "s") reset" } ?? ""
  }

  /// Goes back to the start of the block and clears it.
  private mutating func erase() -> String {
    defer { linesOnScreen = 0 }
    return linesOnScreen == 0 ? "" : "\u{1b}[\(linesOnScreen)A\u{1b}[J"
  }

  static func json(_ drain: APIDrain) throws -> String {
    try JSONLine.text(drain)
  }
}
