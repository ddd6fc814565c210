// Follows a rolling run until it rests: its steps, the output of its command, and the cause of every longer wait.

internal import APIModel
internal import Control
internal import Kernel
internal import Primitives

struct RollingWatch {
  /// The agent may be away this long, as during its own upgrade.
  private static let patience = TimeSpan.seconds(300)
  /// Shorter waits are usual, and are not explained.
  private static let noteInterval = TimeSpan.seconds(5)

  let connection: ConnectionOptions
  let id: String
  var cursor: Int64
  /// By node: the time of its last line, and the last note that was shown.
  var told: [String: (at: Instant, note: String?)] = [:]

  mutating func untilItsEnd() throws -> APIRolling {
    Terminal.onInterrupt(
      say:
        "\nstopped watching; the run continues (watch it with `afloat rolling`, or end it with `afloat rolling --cancel`)\n"
    )
    while true {
      let run = try fetch(after: cursor)
      show(run)
      if run.state != .running, run.state != .stopping {
        let whole = try fetch(after: nil)
        if whole.state == run.state { return whole }
      }
      Terminal.pause(.milliseconds(200))
    }
  }

  private func fetch(after cursor: Int64?) throws -> APIRolling {
    let deadline = Clock.monotonic + Self.patience
    var hasSaid = false
    while true {
      do {
        let run = try connection.client(timeout: .seconds(5)).get(
          Endpoints.rolling.query(["after": cursor?.description]))
        guard run.id == id else {
          throw CommandFailure("the watched run has ended, and a new run has started (see afloat events)")
        }
        return run
      } catch ClientFault.unreachable(let words) {
        guard Clock.monotonic < deadline else {
          throw CommandFailure("stopped watching: \(words); the run continues when the agent starts")
        }
        if !hasSaid { say("the agent does not respond; the run continues when the agent is back") }
        hasSaid = true
        Terminal.pause(.milliseconds(200))
      }
    }
  }

  private mutating func show(_ run: APIRolling) {
    let now = Clock.monotonic
    cursor = run.cursor
    for line in run.lines {
      let text = String(line.text.map { $0 == "\t" ? " " : $0 })
      say(line.node + (line.output ? " | " : ": ") + text)
      told[line.node] = (now, nil)
    }
    for node in run.nodes where !["done", "skipped", "failed"].contains(node.phase) {
      let last = told[node.name] ?? (at: now, note: nil)
      told[node.name] = last
      guard let note = node.note, note != last.note, now - last.at >= Self.noteInterval else { continue }
      say("\(node.name): waiting: \(note)")
      told[node.name] = (now, note)
    }
  }

  /// With --json, standard output has the result alone.
  private func say(_ line: String) {
    Terminal.write(connection.views.lines(Words.printable(line)), toError: connection.json)
  }
}
