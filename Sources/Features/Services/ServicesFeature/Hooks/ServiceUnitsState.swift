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
  /// A job of systemd waits or runs.
  var hasJob: Bool
  /// systemd gave up waiting for its last start or stop.
  var hasTimedOut: Bool
  var hasTasks: Bool
  /// See `UnitGuard`.
  var isGuarded: Bool
  var stopsWhenUnneeded: Bool
  /// systemd passes its stop on to these units, and its start to those.
  var stopped: [String]
  var started: [String]
  /// systemd starts it before these units, and stops it after them.
  var precedes: [String]

  fileprivate static let stopProperties: [Substring] = [
    "ConsistsOf", "BoundBy", "RequiredBy", "RequisiteOf", "PropagatesStopTo",
  ]
  fileprivate static let startProperties: [Substring] = ["Wants", "Requires", "BindsTo", "Upholds"]

  var isStopping: Bool { isRunning && (hasJob || activity == "deactivating") }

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

  /// Without the guard, it would run on nodes that do not lead, until the agent has started there.
  var warning: String? {
    file.hasPrefix("enabled") && !isGuarded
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
      func names(_ keys: [Substring]) -> [String] { keys.flatMap { Self.names(in: value($0)) } }
      return UnitState(
        name: name, load: value("LoadState"), activity: value("ActiveState"), file: value("UnitFileState"),
        type: value("Type"),
        process: value("Restart") == "no" ? Int32(value("MainPID")).flatMap { $0 > 0 ? $0 : nil } : nil,
        hasJob: !value("Job").isEmpty, hasTimedOut: value("Result") == "timeout",
        hasTasks: Int(value("TasksCurrent")) ?? 0 > 0, isGuarded: value("DropInPaths").contains(UnitGuard.dropIn),
        stopsWhenUnneeded: value("StopWhenUnneeded") == "yes", stopped: names(stopProperties),
        started: names(startProperties), precedes: names(["Before"]))
    }
  }

  /// The file systems among `group` to which systemd passes the stop of its first unit on.
  static func dependentMounts(in group: [UnitState]) -> Set<String> {
    var reached: Set<String> = Set(group.prefix(1).map(\.name))
    for state in group where reached.contains(state.name) { reached.formUnion(state.stopped) }
    return reached.filter { $0.hasSuffix(".mount") }
  }

  /// systemctl quotes a name with a backslash, as a shell would need it.
  private static func names(in list: String) -> [String] {
    list.split(separator: " ").map {
      $0.hasPrefix("\"") ? String($0.dropFirst().dropLast()).replacing("\\\\", with: "\\") : String($0)
    }
  }
}

struct Systemd: Sendable {
  let path: String
  let runner: ServiceProgramRunner

  /// Further related units are not followed.
  private static let maximumRelatedCount: Int = 256
  private static let properties: String =
    "LoadState,ActiveState,UnitFileState,Type,Restart,MainPID,Job,Result,TasksCurrent,DropInPaths,StopWhenUnneeded,"
    + "Before,"
    + (UnitState.stopProperties + UnitState.startProperties).joined(separator: ",")

  /// Throws with what systemctl printed, unless it ends with 0.
  func run(_ words: [String], until deadline: Instant) throws(UnitFailure) {
    _ = try answer(words, until: deadline, keepsOutput: false)
  }

  func look(at units: [String], within limit: TimeSpan) throws(UnitFailure) -> [UnitState] {
    guard !units.isEmpty else { return [] }
    // A name may begin with a dash, as in -.mount.
    let words = ["show", "--property=\(Self.properties)", "--"] + units
    let text = try answer(words, until: Clock.monotonic + limit, keepsOutput: true)
    guard let states = UnitState.read(text, of: units) else {
      throw UnitFailure(reason: "systemctl show \(units.joined(separator: " ")) printed unexpected output")
    }
    return states
  }

  /// The unit, and then all that stop with it, such as a target's services.
  func stopGroup(of unit: String, within limit: TimeSpan) throws(UnitFailure) -> [UnitState] {
    var (group, judged): ([UnitState], [String: UnitState]) = ([], [:])
    var next: [UnitState] = try look(at: [unit], within: limit)
    while !next.isEmpty, group.count < Self.maximumRelatedCount {
      group += next
      let stopped: Set<String> = Set(next.flatMap(\.stopped))
      let names: [String] = stopped.union(next.flatMap(\.started)).subtracting(group.map(\.name)).sorted()
      let new: [String] = Array(names.filter { judged[$0] == nil }.prefix(Self.maximumRelatedCount))
      for state in try look(at: new, within: limit) { judged[state.name] = state }
      next = names.compactMap { judged[$0] }.filter { stopped.contains($0.name) || $0.stopsWhenUnneeded }
    }
    return group
  }

  /// Then every other stop in systemd's queue waits for the agent's end.
  func isStoppingOnlyAgent(within limit: TimeSpan) -> Bool {
    let words: [String] = ["list-jobs", "--no-legend", "--full"]
    let text: String = (try? answer(words, until: Clock.monotonic + limit, keepsOutput: true)) ?? ""
    // Each line has a job's number, unit, type and state.
    let jobs: [[Substring]] = text.split(separator: "\n").map { $0.split(separator: " ") }
    let stops: [[Substring]] = jobs.filter {
      $0.count == 4 && $0[3] == "running" && ["stop", "restart"].contains($0[2])
    }
    return stops.count == 1 && stops[0][1] == "afloat.service"
  }

  private func answer(_ words: [String], until deadline: Instant, keepsOutput: Bool) throws(UnitFailure) -> String {
    let limit = deadline - Clock.monotonic
    let command = "systemctl \(words.filter { !$0.hasPrefix("--") }.joined(separator: " "))"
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
