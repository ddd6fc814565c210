// Turns an operator's file into a signed version, proposes it, and words the outcome.

internal import APIModel
internal import AgentKit
internal import Apply
internal import Control
internal import Cryptography
internal import Kernel
internal import Primitives
internal import Settings

struct ApplyOrders: ClusterReading, Sendable {
  struct Draft {
    var main: Bundle.File
    /// For messages.
    var path: String
    /// Contents that replace those on this member's disk, where the configuration names them.
    var files: [String: Bundle.File] = [:]
    /// Names of files that the members remove.
    var removed: [String] = []
    var terms = ApplyTerms()
    /// Nil: the usual one, where a trial is possible.
    var watch: TimeSpan?
    var by: String?
  }

  let place: ApplyPlace
  let driver: ApplyDriver

  init(_ place: ApplyPlace, _ driver: ApplyDriver) { (self.place, self.driver) = (place, driver) }

  var cluster: Cluster { place.cluster }

  func apply(_ request: APIApplyRequest, _ agent: any RunningAgent) async throws -> APIApplyAnswer {
    let path = request.file ?? place.directory.file
    var main: Bundle.File
    do throws(FileFault) { main = Bundle.File(try ConfigurationFiles.read(path)) } catch {
      throw Refusal(.invalid, "the agent cannot read \(path): \(error.cause)")
    }
    if let own = try place.directory.read(place.directory.mainName) { (main.mode, main.group) = (own.mode, own.group) }
    return try await submit(try Draft(main: main, path: path, request), agent)
  }

  func running(_ agent: any RunningAgent) async throws -> FileContents {
    guard let file = await agent.configurations.acceptedFile() else {
      throw Refusal(.unavailable, "the agent is starting")
    }
    return file
  }

  func parse(_ bytes: [UInt8], shownAs path: String? = nil) throws -> Configuration {
    do throws(SettingsError) { return try Configuration.parse(bytes, file: place.directory.file) } catch {
      var shown = error
      shown.file = path ?? error.file
      throw Refusal(.invalid, "\(shown.file) has errors, so nothing was applied", lines: shown.lines)
    }
  }

  func signingKeys() async throws -> (all: ApplyKeys, signing: SigningKey) {
    let keys = try await driver.usableKeys()
    guard let signing = keys.signing else {
      throw Refusal(
        .conflict, "\(plan.node) has no apply.key, as a witness should", advice: "run this on another member")
    }
    return (keys, signing)
  }

  func submit(_ draft: Draft, _ agent: any RunningAgent) async throws -> APIApplyAnswer {
    let (keys, signing) = try await signingKeys()
    let running = try await running(agent)
    let (before, after) = (try parse(running.bytes), try parse(draft.main.bytes, shownAs: draft.path))
    guard let members = after.cluster, members.members.contains(where: { $0.name == plan.node }), after.node == nil
    else {
      throw Refusal(
        .invalid, "a file for all members must list \(plan.node) in cluster.members, and must not have the key node:")
    }
    var (bundle, warnings) = try collect(
      draft, after, known: before.namedFiles(in: running.bytes, file: place.directory.file))
    bundle.files[ApplyKeys.publicName] = keys.publicFile
    bundle.replaces = before.digest
    if let problem = bundle.problem { throw Refusal(.invalid, problem) }
    let (installed, node) = (place.store.installed, await driver.node)
    if node.isSettled(on: place.reachable), running.bytes == bundle.main.bytes, installed?.main.bytes == running.bytes,
      installed?.files == bundle.files
    {
      let serial = node.record.committed?.serial ?? 0
      return APIApplyAnswer(.unchanged, "nothing changes: the members run version \(serial)", serial: serial)
    }
    let scope = ChangeScope(from: before, to: after, keysDiffer: place.keys(of: after, in: bundle) != plan.cluster.keys)
    var version = Version(after: node.heads)
    version.watch = try Self.watch(of: scope, asked: draft.watch)
    (version.members, version.voters) = (members.members.map(\.name), members.voterNames)
    (version.author, version.time) = ("\(draft.by ?? "root")@\(plan.node)", Clock.unixNanoseconds / 1_000_000_000)
    version.content = try place.store.put(bundle)
    version.signature = Hexadecimal.text(signing.sign(Array(version.signedText.utf8)))
    let outcome = await driver.propose(version, draft.terms)
    var report = ApplyReport(outcome, version, committed: await driver.node.record.committed)
    report.addCosts(from: before, to: after, scope)
    report.addFiles(from: installed, to: bundle)
    report.answer.warnings += warnings
    report.addUndoneEdit(place.directory)
    if draft.terms.isCheck {
      (report.answer.before, report.answer.after) = (
        FileText.shownWithoutSecrets(running.bytes), FileText.shownWithoutSecrets(bundle.main.bytes)
      )
    }
    return report.answer
  }

  /// A token or an authority's key that the file names for the first time is made here, if it is missing.
  private func collect(_ draft: Draft, _ configuration: Configuration, known: Configuration.NamedFiles) throws -> (
    Bundle, [String]
  ) {
    let named = configuration.namedFiles(in: draft.main.bytes, file: place.directory.file)
    let collector = try BundleCollector(main: draft.main, named, in: place.directory)
    var bundle = collector.bundle
    bundle.files.merge(draft.files) { $1 }
    bundle.owned += draft.removed
    for path in named.generated.subtracting(known.generated) where !Files.exists(path) {
      if let name = place.directory.name(of: path), bundle.files[name] == nil { bundle.files[name] = .newKey() }
    }
    return (bundle, collector.warnings)
  }

  private static func watch(of scope: ChangeScope, asked: TimeSpan?) throws -> TimeSpan {
    guard scope.voterChangeCount <= 1 else {
      throw Refusal(
        .conflict, "the file adds or removes \(scope.voterChangeCount) voters",
        advice: "change one at a time, so that majorities overlap")
    }
    guard !scope.permanent.isEmpty, asked != .zero else {
      return asked ?? .milliseconds(APIApplyRequest.usualWatchMilliseconds)
    }
    guard scope.other.isEmpty else {
      throw Refusal(
        .conflict,
        "a change of \(scope.permanent.shortList) cannot be undone, so it must come without the other changes above",
        advice: "apply them one after the other, or all without a trial by --watch 0", override: "--watch 0",
        lines: scope.other.fittingFrame)
    }
    return .zero
  }
}

extension ApplyOrders.Draft {
  init(main: Bundle.File, path: String, _ request: APIApplyRequest) throws {
    self.init(main: main, path: path)
    guard (0...APIApplyRequest.longestWatchMilliseconds).contains(request.watchMilliseconds ?? 0) else {
      throw Refusal(.invalid, "a trial lasts from 0 to 10 minutes")
    }
    (watch, by) = (request.watchMilliseconds.map { .milliseconds($0) }, request.by)
    (terms.isCheck, terms.isForced) = (request.check == true, request.force == true)
    (terms.allowsMissing, terms.allowsRestart) = (request.allowMissing == true, watch == .zero)
  }
}

extension ApplyNode {
  /// This member and `others` run the same committed version.
  func isSettled(on others: Set<NodeName>) -> Bool {
    record.committed != nil && record.isCurrent
      && others.allSatisfy { states[$0]?.isCurrent == true && states[$0]?.committed == record.committed }
  }
}
