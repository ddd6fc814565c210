// Warns of settings that load, but do something else than their author probably meant. Most are spellings of other proxies.
// A finding that makes an access rule void is an error.

import Control
import Primitives

struct Lint {
  /// Further findings are only counted. Void access rules come first.
  private static let maximumFindingCount = 40

  private struct Finding {
    let message: String
    /// The listener on which an access rule is void.
    let exposedListener: String?
    let position: Position
    let subject: String
  }

  let probe = PatternProbe()
  let coverage: MatchCoverage
  /// For single alternatives of a route. It has its own limit, which long lists reach much sooner.
  let partCoverage: MatchCoverage
  let pools: [PoolConfiguration]
  /// The names of the routes that have a finding about their order.
  var hiddenRoutes: Set<String> = []
  /// Of the routes of the listener under review.
  var lookup: RouteLookup = RouteLookup([])
  /// Of the listener, route or address list under review.
  var position: Position = Position(line: 1, column: 1)
  /// See `VoidAccessRule.subject`.
  var subject: String = ""
  private var findings: [Finding] = []

  var syntax: ForeignSyntax { ForeignSyntax(probe: probe) }
  var variables: ForeignVariable { ForeignVariable(probe: probe) }

  private init(pools: [PoolConfiguration]) {
    self.pools = pools
    (coverage, partCoverage) = (MatchCoverage(probe: probe), MatchCoverage(probe: probe))
  }

  static func addWarnings(to configuration: inout Configuration, _ references: References) {
    var lint = Lint(pools: configuration.pools)
    lint.settleClients(of: &configuration)
    for listener in configuration.listeners { lint.review(listener, references) }
    for pool in configuration.pools { lint.review(pool) }
    lint.reviewNameService(configuration)
    if let log = configuration.log.access { lint.review(log) }
    lint.report(to: &configuration)
  }

  /// For the usable address lists, once all are loaded.
  static func addWarnings(to configuration: inout Configuration, on files: [AddressFile]) {
    var lint = Lint(pools: [])
    if !files.isEmpty { lint.settleClients(of: &configuration) }
    lint.report(to: &configuration)
    for file in files { addWarnings(to: &configuration, on: file) }
  }

  private static func addWarnings(to configuration: inout Configuration, on file: AddressFile) {
    var lint = Lint(pools: [])
    lint.position = configuration.addressListPositions[file.list.path] ?? lint.position
    lint.subject = file.list.path
    for listener in configuration.listeners where listener.forwardedTrustFiles.contains(file.list.path) {
      lint.reviewWidth(of: file.widest.map { [$0] } ?? [], trustedBy: listener.refusingStrangers)
    }
    lint.reviewMisfits(in: file, of: configuration.listeners)
    if let line = file.lineWithSeveral {
      lint.add(
        "\(file.list.path):\(line): the addresses after ; are read as a comment "
          + "(write one on each line, or start the comment with #)",
        exposing: configuration.listeners.first { $0.addressFiles.contains(file.list.path) })
    }
    lint.report(to: &configuration)
  }

  private func report(to configuration: inout Configuration) {
    var seen: Set<String> = []
    let distinct = findings.filter { seen.insert($0.message).inserted }
    let ranked = distinct.filter { $0.exposedListener != nil } + distinct.filter { $0.exposedListener == nil }
    for finding in ranked.prefix(Self.maximumFindingCount) {
      configuration.warnings.append(finding.message)
      configuration.voidAccessRules[finding.message] = finding.exposedListener.map {
        VoidAccessRule(listener: $0, position: finding.position, subject: finding.subject)
      }
    }
    if ranked.count > Self.maximumFindingCount {
      configuration.warnings.append(
        "\(ranked.count - Self.maximumFindingCount) more settings have warnings of this kind")
    }
  }

  /// `exposing`: the listener, if the finding makes one of its access rules void.
  mutating func add(_ message: String, exposing listener: ListenerConfiguration? = nil) {
    let prefix = listener == nil ? "" : "an access rule is void: "
    findings.append(
      Finding(message: prefix + message, exposedListener: listener?.name, position: position, subject: subject))
  }

  mutating func add(
    _ owner: String, _ key: String, _ found: Misreading?, exposing listener: ListenerConfiguration? = nil
  ) {
    guard let found else { return }
    add("\(owner): \(key) \(found.fact) (\(found.remedy))", exposing: listener)
  }

  /// Whether values under this name are credentials, which must not appear in a message.
  func isSecret(_ name: String) -> Bool {
    probe.finds("(?i)auth|token|secret|key|pass|sess|sig|verif|cookie", in: name)
  }
}
