// An operator's program in a loop that runs several: its time limit, and its output line by line.

package import Primitives

package final class ProgramRun {
  package let deadline: Instant
  private let child: ChildRun
  private var lines = OutputLines()
  package private(set) var isOverdue = false

  /// - Parameter tokens: of the end and of the output, in `poller`.
  package init(
    _ path: String, arguments: [String] = [], environment: [String], deadline: Instant, poller: borrowing Poller,
    tokens: (end: UInt64, output: UInt64)
  ) throws(SystemError) {
    self.deadline = deadline
    child = ChildRun(try Program(path, arguments: arguments, environment: environment))
    do throws(SystemError) { try child.watch(in: poller, tokens: tokens) } catch {
      abandon(poller)
      throw error
    }
  }

  /// Something was printed, or nothing more will come.
  package func readOutput(_ poller: borrowing Poller, _ line: (String) -> Void) {
    child.read(.output, poller) { bytes, _ in lines.take(bytes, line) }
  }

  /// Its time is over: it is ended with all that it started. True the first time.
  package func end() -> Bool {
    defer { isOverdue = true }
    child.killGroup()
    return !isOverdue
  }

  /// Ends a run that nobody waits for.
  package func abandon(_ poller: borrowing Poller) {
    _ = end()
    child.unwatch(in: poller)
    child.reap(within: .milliseconds(200))
  }

  /// The program has ended: how. Nil if it has not. `killsRest`: what it started and left behind is ended too.
  package func ended(_ poller: borrowing Poller, killsRest: Bool, _ line: (String) -> Void) -> ProcessEnding? {
    guard let ending = child.ending(poller, killsRest: killsRest, { bytes, _ in lines.take(bytes, line) }) else {
      return nil
    }
    lines.finish(line)
    return ending
  }
}
