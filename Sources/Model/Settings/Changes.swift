// The changes between two configurations, for `afloat reload`, `afloat apply` and the event log. The parsed settings decide
// whether anything changes, and the two files supply the words.

internal import Alerts
internal import Control
internal import Primitives

extension Configuration {
  /// A line for each change: "pools.app.check.every: 2s → 1s". Empty if `next` only says the same in other words.
  package func changes(to next: Configuration) -> [String] {
    // Neither a trial nor a rollback depends on these.
    let isRestEqual: Bool =
      node == next.node && hostedNames == next.hostedNames && siteKeyFiles == next.siteKeyFiles
      && exemptRoutes == next.exemptRoutes
    return isRestEqual && meansTheSame(as: next) ? [] : describeChanges(to: next, ignoring: [])
  }

  package func meansTheSame(as other: Configuration) -> Bool { sections(differingFrom: other).isEmpty }

  /// Never empty if the meaning differs. `ignored` are keys whose changes get no line.
  func describeChanges(to next: Configuration, ignoring ignored: [[String]]) -> [String] {
    let keys = KeyChanges(from: WrittenValue(file: bytes), to: WrittenValue(file: next.bytes), ignoring: ignored)
    let lines = keys.lines + addressListChanges(to: next) + contentChanges(to: next)
    // The order of some maps, such as a route's headers, has a meaning too.
    return lines.isEmpty ? sections(differingFrom: next).map { "\($0) changes" } : lines
  }

  private func sections(differingFrom other: Configuration) -> [String] {
    func areEqual<Value: Equatable>(_ list: KeyPath<Configuration, [Value]>, by name: (Value) -> String) -> Bool {
      self[keyPath: list].sorted { name($0) < name($1) } == other[keyPath: list].sorted { name($0) < name($1) }
    }
    // Writing out the default timing is no change.
    var ownCluster = cluster
    ownCluster?.hasDefaultTiming = other.cluster?.hasDefaultTiming ?? false
    let areListenersEqual: Bool =
      areEqual(\.listeners) { $0.name } && areEqual(\.directListeners) { $0.name }
      && addressListChanges(to: other).isEmpty && passwordLists == other.passwordLists
    let isEqual: KeyValuePairs<String, Bool> = [
      "cluster": ownCluster == other.cluster, "vips": areEqual(\.vips) { $0.name },
      "services": areEqual(\.services) { $0.name }, "listeners": areListenersEqual,
      "pools": areEqual(\.pools) { $0.name } && votedPools == other.votedPools, "alerts": areEqual(\.alerts) { $0.id },
      "dns": dns == other.dns,
      "cloud": cloud == other.cloud, "bgp": bgp == other.bgp, "balancer": balancer == other.balancer,
      "log": log == other.log, "api": api == other.api, "haproxy": haproxy == other.haproxy,
    ]
    return isEqual.filter { !$0.value }.map(\.key)
  }

  /// For the password files and error pages that both configurations name.
  private func contentChanges(to next: Configuration) -> [String] {
    func pages(_ one: Configuration) -> [String: ErrorPage] {
      var all: [String: ErrorPage] = [:]
      for var page in one.listeners.flatMap(\.errorPages) + one.pools.flatMap(\.errorPages) {
        page.statuses = 0...0
        all[page.path] = page
      }
      return all
    }
    func changed<Value: Equatable>(
      _ paths: KeyPath<Configuration, [String: Position]>, _ contents: (Configuration) -> [String: Value]
    ) -> [String] {
      let (before, after) = (contents(self), contents(next))
      return self[keyPath: paths].keys.filter { next[keyPath: paths][$0] != nil && before[$0] != after[$0] }.sorted()
    }
    return changed(\.passwordPositions, \.loadedPasswords).map { "password file \($0) changes" }
      + changed(\.checkPasswordPositions, \.checkPasswords).map { "password file \($0) changes" }
      + changed(\.errorPagePositions, pages).map { "error page \($0) changes" }
  }
}
