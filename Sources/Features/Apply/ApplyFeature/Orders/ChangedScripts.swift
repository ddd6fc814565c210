// A changed script keeps its earlier verdict until enough runs have failed, which may take longer than a trial.

internal import APIModel
internal import Control
internal import Primitives
internal import Settings

struct ChangedScripts {
  /// A trial needs this long to act on a verdict.
  private static let margin: TimeSpan = .seconds(3)

  private let slowest: (path: String, delay: TimeSpan)

  /// Nil if no script has new content or new settings. A new script needs no wait, because its first result counts.
  init?(from before: Configuration, to after: Configuration, isEdited: (_ path: String) -> Bool) {
    let earlier = Self.required(by: before)
    var delays: [(path: String, delay: TimeSpan)] = []
    for check in Self.required(by: after) where earlier.contains(where: check.runsSameCommand) {
      guard isEdited(check.path) || !earlier.contains(check) else { continue }
      delays.append((check.path, max(check.every, check.timeout) * Int64(check.fall) + check.timeout))
    }
    // `UnprovenServers` covers new settings of a pool's check.
    for check in after.pools.map(\.check) where before.pools.contains(where: { $0.check.kind == check.kind }) {
      guard case .script(let path) = check.kind, isEdited(path) else { continue }
      delays.append((path, check.every + (check.fast + check.timeout) * Int64(check.fall)))
    }
    guard let last = delays.max(by: { $0.delay < $1.delay }) else { return nil }
    slowest = (last.path, last.delay + Self.margin)
  }

  private static func required(by configuration: Configuration) -> [ScriptCheck] {
    let all = configuration.vips.flatMap(\.requires) + (configuration.dns?.names ?? []).flatMap(\.requires)
    return all.compactMap { if case .script(let check) = $0.kind { check } else { nil } }
  }

  /// Standbys run a version for half of the watch first, so they find the failure before the holder has the script.
  var watch: TimeSpan { min(slowest.delay * 2, .milliseconds(APIApplyRequest.longestWatchMilliseconds)) }

  func warnings(watch: TimeSpan) -> [String] {
    guard watch < slowest.delay else { return [] }
    return [
      "the trial is too short to judge the script \(slowest.path), "
        + "whose failure would show only after \(slowest.delay.milliseconds / 1_000) s (run afloat status then)"
    ]
  }
}
