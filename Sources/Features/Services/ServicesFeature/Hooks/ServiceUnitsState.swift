// The states of systemd's units, and the commands that change them.

internal import Kernel
internal import Primitives

struct UnitFailure: Error {
  var reason: String
}

package struct UnitState: Equatable, Sendable {
  package var name: String
  /// `loaded`, `not-found`, `masked`, `bad-setting`.
  package var load: String
  /// `active`, `reloading`, `inactive`, `failed`, `activating`, `deactivating`.
  package var activity: String
  /// `enabled` where it is started at boot.
  package var file: String
  package var type: String
  /// Of a unit that systemd does not start again: its end is the end of the service.
  package var process: Int32?

  /// Also while it starts or stops: something of it may be at work.
  package var isRunning: Bool { !["inactive", "failed"].contains(activity) }

  var reasonNotToStart: String? {
    switch load {
    case "loaded", "merged": nil
    case "not-found": "the unit \(name) does not exist on this node: install it, or correct the service's `units`"
    case "masked": "\(name) is masked: run systemctl unmask \(name)"
    default: "\(name) cannot be loaded (\(load)): see systemctl status \(name)"
    }
  }

  /// It would run on nodes that do not lead, until the agent has started there.
  var warning: String? {
    file.hasPrefix("enabled")
      ? "\(name) is enabled at boot, but only Afloat may start it: run systemctl disable \(name)" : nil
  }

  var hint: String {
    type == "oneshot" ? ": a unit of Type=oneshot needs RemainAfterExit=yes" : ": see journalctl -u \(name)"
  }

  /// From `systemctl show`: `KEY=VALUE` lines, and an empty line between two units.
  package static func read(_ text: String, of units: [String]) -> [UnitState]? {
    var blocks: [[Substring: Substring]] = [[:]]
    for line in text.split(separator: "\n", omittingEmptySubsequences: false) {
      guard let equals = line.firstIndex(of: "=") else {
        if blocks.last?.isEmpty == false { blocks.append([:]) }
        continue
      }
      blocks[blocks.count - 1][line[..<equals]] = line[line.index(after: equals)...]
    }
    blocks.removeAll(where: \.isEmpty)
    guard blocks.count == units.count else { return nil }
    return zip(units, blocks).map { name, block in
      func value(_ key: Substring) -> String { String(block[key] ?? "") }
      return UnitState(
        name: name, load: value("LoadState"), activity: value("ActiveState"), file: value("UnitFileState"),
        type: value("Type"),
        process: value("Restart") == "no" ? Int32(value("MainPID")).flatMap { $0 > 0 ? $0 : nil } : nil)
    }
  }
}

struct Systemd: Sendable {
  let path: String
  let runner: ServiceProgramRunner

  /// Throws with what systemctl printed, unless it ends with 0.
  func run(_ words: [String], until deadline: Instant) throws(UnitFailure) {
    _ = try answer(words, until: deadline, keepsOutput: false)
  }

  func look(at units: [String], within limit: TimeSpan) throws(UnitFailure) -> [UnitState] {
    let words = ["show", "--property=LoadState,ActiveState,UnitFileState,Type,Restart,MainPID"] + units
    let text = try answer(words, until: Clock.monotonic + limit, keepsOutput: true)
    guard let states = UnitState.read(text, of: units) else {
      throw UnitFailure(reason: "systemctl show \(units.joined(separator: " ")) printed unexpected output")
    }
    return states
  }

  private func answer(_ words: [String], until deadline: Instant, keepsOutput: Bool) throws(UnitFailure) -> String {
    let limit = deadline - Clock.monotonic
    let command = "systemctl \(words.joined(separator: " "))"
    guard limit > .zero else { throw UnitFailure(reason: "timed out before running \(command)") }
    let end = runner.run(
      path, words, environment: ["PATH=/usr/sbin:/usr/bin:/sbin:/bin", "LC_ALL=C"], within: limit,
      keepsOutput: keepsOutput)
    if end.isGood { return String(decoding: end.output, as: UTF8.self) }
    let said = end.lines.joined(separator: " ")
    switch end.way {
    case .notStarted(let cause): throw UnitFailure(reason: "\(cause); a service with `units` requires systemd")
    case .late: throw UnitFailure(reason: "\(command) took longer than \(limit.milliseconds) ms")
    case .interrupted: throw UnitFailure(reason: "\(command) was killed: this node's leader lease has ended")
    default: throw UnitFailure(reason: said.isEmpty ? "\(command) failed" : said)
    }
  }
}
