// The outcome of a run in words for the operator: what has changed, what it costs, and which members lack it.

internal import APIModel
internal import Apply
internal import Control
internal import Kernel
internal import Primitives
internal import Settings

struct ApplyReport {
  var answer: APIApplyAnswer
  private let version: Version

  init(_ outcome: ApplyOutcome, _ version: Version, committed: Version?) {
    let names = version.members.filter { outcome.findings[$0] != nil }.map(\.text).sorted()
    let (result, message): (APIApplyAnswer.Outcome, String) =
      switch outcome.kind {
      case .checked: (.checked, "the configuration is valid on \(names.shortList)")
      case .applied where outcome.problems.isEmpty:
        (.applied, "version \(version.serial) is applied on \(names.shortList)")
      case .applied: (.unfinished, "version \(version.serial) is committed, but not every member has confirmed it")
      case .refused: (.refused, "nothing was applied: \(outcome.summary)")
      case .undone: (.undone, "the change was undone: \(outcome.summary)")
      case .unknown: (.unfinished, outcome.summary)
      }
    self.version = version
    answer = APIApplyAnswer(result, message, serial: committed?.serial ?? 0)
    (answer.problems, answer.override) = (outcome.problems, outcome.override)
    answer.changes = Self.merged(outcome.findings.mapValues(\.changes))
    answer.warnings = Self.merged(outcome.findings.mapValues(\.warnings))
    if outcome.kind == .undone {
      answer.warnings.append("nothing was committed, so a rollback would revert the change before this one")
    }
    guard outcome.kind == .applied else { return }
    answer.warnings += version.members.filter { outcome.findings[$0] == nil }.map {
      "\($0) is unreachable, and will get this version when it reconnects"
    }
  }

  /// A line that only some members have gets their names.
  private static func merged(_ lines: [NodeName: [String]]) -> [String] {
    var seen: Set<String> = []
    return lines.sorted { $0.key < $1.key }.flatMap(\.value).filter { seen.insert($0).inserted }.map { line in
      let members = lines.filter { $0.value.contains(line) }.keys.map(\.text).sorted()
      return members.count == lines.count { !$0.value.isEmpty } && members.count > 1 || lines.count == 1
        ? line : "\(members.shortList): \(line)"
    }
  }

  mutating func addCosts(from before: Configuration, to after: Configuration, _ scope: ChangeScope) {
    func ports(_ one: Configuration) -> Set<UInt16> {
      Set(one.listeners.flatMap(\.bind).map(\.port) + one.directListeners.flatMap(\.bind).map(\.endpoint.port))
    }
    answer.warnings += ports(before).subtracting(ports(after)).sorted().map { "this change closes port \($0)" }
    answer.warnings += LostEndpoints(from: before, to: after).warnings(openPorts: ports(after))
    guard answer.outcome == .checked, !scope.permanent.isEmpty else { return }
    answer.warnings.append(
      "a change to \(scope.permanent.shortList) gets no trial period, and is not undone automatically")
  }

  mutating func addFiles(from installed: Bundle?, to bundle: Bundle, in directory: ConfigurationDirectory) {
    let names = bundle.files.filter { $0.key != ApplyKeys.publicName && installed?.files[$0.key] != $0.value }.keys
      .sorted()
    answer.changes += names.map { "file \($0) is sent to the members" }.fittingFrame
    answer.changes +=
      (installed?.files ?? [:]).keys.filter(bundle.removes).sorted().map { "file \($0) is removed" }.fittingFrame
    guard answer.outcome == .undone else { return }
    let earlier = installed?.files ?? [:]
    let stay = (names + earlier.keys.filter(bundle.removes).sorted()).filter { name in
      ((earlier[name] ?? bundle.files[name])?.isPEM == true || installed?.removes(name) == true)
        && (try? directory.read(name))?.bytes != earlier[name]?.bytes
    }
    guard !stay.isEmpty else { return }
    answer.warnings.append(
      "these files were not reverted on this member: \(stay.shortList) (apply again, or revert them)")
  }

  mutating func addKeptSecrets(_ names: [String]) {
    guard answer.outcome == .undone, !names.isEmpty else { return }
    answer.warnings.append(
      "this member keeps your changes to \(names.shortList), but the others use the previous secrets (run afloat apply here again)"
    )
  }

  mutating func addUndoneEdits(_ paths: [String]) {
    guard case let kept = paths.filter(Files.exists), !kept.isEmpty else { return }
    answer.warnings.append(
      "this member's files were restored; your edits are kept as \(kept.shortList)")
  }

  mutating func addTexts(from before: [UInt8], to after: [UInt8]) {
    (answer.before, answer.after) = (FileText.redacted(before), FileText.redacted(after))
  }
}
