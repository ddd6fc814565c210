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
    /// Set if Afloat has edited the running file itself: the serial that the edit is based on.
    var base: Int?
    var terms = ApplyTerms()
    /// Nil: the usual one, where a trial is possible.
    var watch: TimeSpan?
    var by: String?
    var warnings: [String] = []
    /// Files that an operator has put into a distributed directory, and has never applied, stay on this member.
    var isRollback: Bool = false
    /// The level of the machine that joins with this version.
    var joining: [NodeName: ProtocolLevel] = [:]
  }

  let place: ApplyPlace
  let driver: ApplyDriver

  init(_ place: ApplyPlace, _ driver: ApplyDriver) { (self.place, self.driver) = (place, driver) }

  var cluster: Cluster { place.cluster }

  func apply(_ request: APIApplyRequest, _ agent: any RunningAgent) async throws -> APIApplyAnswer {
    // Read before the file, which a catch-up may replace at any moment.
    let record = await driver.node.record
    let path = request.file ?? place.directory.file
    var main: Bundle.File
    do throws(FileFault) { main = Bundle.File(try ConfigurationFiles.read(path)) } catch {
      throw Refusal(.invalid, "the agent cannot read \(path): \(error.cause)")
    }
    if let own = try place.directory.read(place.directory.mainName) {
      (main.mode, main.group) = (own.mode & (main.mode | 0o600), own.group)
    }
    let draft = try Draft(main: main, path: path, request)
    return try await submit(record.isBehind && !draft.terms.isForced ? try catchingUp(draft, record) : draft, agent)
  }

  func running(_ agent: any RunningAgent) async throws -> FileContents {
    guard let file = await agent.configurations.acceptedFile() else {
      throw Refusal(.unavailable, "the agent is starting")
    }
    return file
  }

  func parse(_ bytes: [UInt8], shownAs path: String? = nil) throws -> Configuration {
    do throws(SettingsError) { return try place.parsed.configuration(bytes) } catch {
      var shown = error
      shown.file = path ?? error.file
      throw Refusal(.invalid, "\(shown.file) has errors, so nothing was applied", lines: shown.lines)
    }
  }

  func signingKeys() async throws -> (all: ApplyKeys, signing: SigningKey) {
    let keys = try await driver.usableKeys()
    guard let signing = keys.signing else {
      throw Refusal(
        .conflict,
        "\(plan.node) has no apply.key (which is normal for a witness), so it cannot change the cluster's configuration",
        advice: "run this on another member")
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
        .invalid,
        "the file must list \(plan.node) in cluster.members, and must not set `node:`, because all members share the same file"
      )
    }
    try keepSurvivors(in: members)
    var (bundle, warnings) = try collect(draft)
    GeneratedSecrets(place: place).complete(&bundle, running: running.bytes, members: members.members.map(\.name))
    bundle.files[ApplyKeys.publicName] = keys.publicFile

    if let problem = bundle.problem { throw Refusal(.invalid, problem) }
    let (installed, node) = (place.store.installed, await driver.node)
    bundle.replaces = Array(([before.digest] + (installed?.replaces ?? [])).prefix(Version.maximumAncestorCount))
    let content = StaticContent(of: bundle, after, in: place.directory)
    let earlier = installed.map { StaticContent(of: $0, before, in: place.directory) }
    warnings += try draft.judge(content.risks(since: earlier))
    let (stored, exposures) = try WitnessSecrets(place: place).sealed(bundle, after, joining: draft.joining, keys)
    warnings += exposures
    if node.isSettled, earlier?.directoryModes == content.directoryModes, running.bytes == bundle.main.bytes,
      installed?.main.bytes == running.bytes, installed?.format == stored.format,
      installed?.files == bundle.files, let kept = await draft.base == nil ? warningsUnlessDrifted() : [],
      kept.isEmpty || !draft.terms.isForced
    {
      return await unchanged(node.record.committed?.serial ?? 0, warnings: kept + draft.warnings + exposures, agent)
    }
    try refuseSideEffects(
      of: draft, bundle, members, node.record, installed: installed?.main.bytes == running.bytes ? installed : nil)
    let scope = try scope(from: before, to: after, bundle, node.record)
    warnings += try await preflight(draft, ConfigurationChange(from: before, to: after), bundle, node.record, agent)
    var version = Version(after: node.heads)
    version.watch = try Self.watch(of: scope, asked: draft.watch)
    let scripts = ChangedScripts(from: before, to: after) { path in
      place.directory.name(of: path).map { installed?.files[$0] != bundle.files[$0] } ?? false
    }
    if let scripts, version.watch > .zero, !draft.isRollback {
      if draft.watch == nil { version.watch = max(version.watch, scripts.watch) }
      warnings += scripts.warnings(watch: version.watch)
    }
    if version.watch > .zero, !draft.terms.isForced, !draft.isRollback {
      warnings += try draft.judge(await unreachableHolders())
    }
    (version.members, version.voters) = (members.members.map(\.name), members.voterNames)
    (version.author, version.time) = ("\(draft.by ?? "root")@\(plan.node)", Clock.unixNanoseconds / 1_000_000_000)
    version.content = try place.store.put(stored)
    version.signature = Hexadecimal.text(signing.sign(Array(version.signedText.utf8)))
    var terms = draft.terms
    terms.isStaged = !before.movesAddresses(to: after) && !before.changesReach(to: after)
    let (outcome, kept) = try await driver.propose(version, terms, bundle, running: running, agent)
    if outcome.kind == .undone { warnings += await driver.undoCopiesOnPeers(of: version) }
    var report = ApplyReport(outcome, version, committed: await driver.node.record.committed)
    report.addCosts(from: before, to: after, scope)
    if report.answer.outcome == .applied, driver.worker.restartReason != nil {
      report.answer.message = "version \(version.serial) is saved, but takes effect only after a restart"
    }
    if before.cluster?.name != members.name, agent.parts.first(offering: (any ServerRegistry).self)?.hasServers == true
    {
      warnings.append("a new cluster.name locks out all joined servers, so each of them must join again")
    }
    report.addFiles(from: installed, to: bundle, in: place.directory)
    report.addKeptSecrets(
      place.secrets(in: bundle).filter { installed?.files[$0.key]?.bytes ?? $0.value != $0.value }.keys.sorted())
    if [.checked, .applied].contains(report.answer.outcome) {
      warnings += agent.lostCertificateNames.values.sorted().fittingFrame
    }
    report.answer.warnings += warnings + draft.warnings
    report.addUndoneEdits(kept.map { "\(place.directory.root)/\($0)" })
    if draft.terms.isCheck { report.addTexts(from: running.bytes, to: bundle.main.bytes) }
    return report.answer
  }

  private func unchanged(_ serial: Int, warnings: [String], _ agent: any RunningAgent) async -> APIApplyAnswer {
    var answer = APIApplyAnswer(.unchanged, "no changes: the members already run version \(serial)", serial: serial)
    answer.warnings = place.directory.undoneEdits.suffix(3).map {
      "\($0) holds an edit that was undone after a failed trial (fix and apply that file, or delete it)"
    }
    answer.warnings += warnings
    let sources = await agent.sources()
    answer.warnings += sources.conditions.filter { $0.code == .certificateUnusable }.map(\.message)
    answer.warnings += sources.configuration.voidAccessRules.keys.sorted().fittingFrame
    return answer
  }

  /// The files that other members keep. Nil if a member has lost or edited a file that a new version would restore or load.
  private func warningsUnlessDrifted() async -> [String]? {
    guard await !driver.hasUnloadedFiles() else { return nil }
    var warnings: [String] = []
    for peer in place.reachable.sorted() {
      let response = await peers.request(ApplyDriver.Command.localFiles, of: peer, timeout: .seconds(3))
      guard let findings = response?.decoded(as: ApplyFindings.self), findings.changes.isEmpty else { return nil }
      warnings += findings.warnings.map { "\(peer): \($0)" }
    }
    return warnings
  }

  /// The voters of a recovery change only once no lost member is listed, so they would wait for a removed survivor for good.
  private func keepSurvivors(in next: Configuration.Cluster) throws {
    let voters: VoterSet = voterSet
    guard voters.isRecovering,
      let dropped: NodeName = plan.cluster.members.map(\.name).first(where: {
        (voters.names + voters.former).contains($0) && !next.voterNames.contains($0)
      })
    else { return }
    throw Refusal(
      .conflict, "\(dropped) must stay a voter until the recovery is finished",
      advice: "first replace or remove the lost members (see afloat status)")
  }

  /// A stale file must not retire a member, and a join or a rotation must carry no other change along.
  private func refuseSideEffects(
    of draft: Draft, _ bundle: Bundle, _ next: Configuration.Cluster, _ record: ApplyRecord, installed: Bundle?
  ) throws {
    guard let base = draft.base else {
      guard let dropped = place.reachable.subtracting(next.members.map(\.name)).min() else { return }
      throw Refusal(
        .conflict, "the running member \(dropped) is missing from cluster.members",
        advice: "add it, or run afloat members remove \(dropped) first")
    }
    guard base == record.committed?.serial ?? 0 else {
      throw Refusal(.unavailable, "another configuration change was committed in the meantime", advice: "try again")
    }
    guard let installed else { return }
    let deleted = installed.files.keys.filter { name in bundle.owned.contains { name.hasPrefix($0 + "/") } }
    let changed = (Array(bundle.files.keys) + deleted).filter {
      draft.files[$0] == nil && installed.files[$0]?.bytes != bundle.files[$0]?.bytes
    }
    guard let name = changed.min() else { return }
    throw Refusal(
      .conflict, "the file \(name) on \(plan.node) has changed since the last apply",
      advice: "run afloat apply on that member first")
  }

  /// A member that is behind compares with the version that the others run.
  private func scope(from running: Configuration, to after: Configuration, _ bundle: Bundle, _ record: ApplyRecord)
    throws -> ChangeScope
  {
    var (before, keys) = (running, plan.cluster.keys)
    if record.isBehind {
      guard let newest = record.committed.flatMap({ place.store.bundle($0.content) }) else {
        throw Refusal(
          .unavailable, "\(plan.node) is still fetching the latest configuration",
          advice: "try again, or use another member")
      }
      before = try parse(newest.main.bytes)
      keys = place.keys(of: before, in: newest)
    }
    return ChangeScope(from: before, to: after, keysDiffer: place.keys(of: after, in: bundle) != keys)
  }

  private func collect(_ draft: Draft) throws -> (Bundle, [String]) {
    let named = try place.parsed.namedFiles(draft.main.bytes)
    let collector = try BundleCollector(main: draft.main, named, in: place.directory)
    var bundle = collector.bundle
    if draft.isRollback, let installed = place.store.installed {
      bundle.files = bundle.files.filter { !installed.removes($0.key) }
    }
    bundle.files.merge(draft.files) { $1 }
    bundle.isRollback = draft.isRollback
    bundle.main.mode &= 0o770
    bundle.owned += draft.removed
    for name in draft.removed { bundle.files[name] = nil }
    return (bundle, collector.warnings)
  }

  private static func watch(of scope: ChangeScope, asked: TimeSpan?) throws -> TimeSpan {
    guard scope.voterChangeCount <= 1 else {
      throw Refusal(
        .conflict, "the file adds or removes \(scope.voterChangeCount) voters",
        advice: "change voters one at a time to keep the quorum safe")
    }
    guard !scope.permanent.isEmpty, asked != .zero else {
      return asked ?? .milliseconds(APIApplyRequest.usualWatchMilliseconds)
    }
    guard scope.other.isEmpty else {
      throw Refusal(
        .conflict,
        "a change to \(scope.permanent.shortList) cannot be undone automatically, so it cannot be combined with the other changes above",
        advice: "apply them separately, or skip the trial with --watch 0", override: "--watch 0",
        lines: scope.other.fittingFrame)
    }
    return .zero
  }
}

extension ApplyOrders.Draft {
  init(main: Bundle.File, path: String, _ request: APIApplyRequest) throws {
    self.init(main: main, path: path)
    guard (0...APIApplyRequest.longestWatchMilliseconds).contains(request.watchMilliseconds ?? 0) else {
      throw Refusal(.invalid, "the trial duration must be between 0 and 10 minutes")
    }
    (watch, by) = (request.watchMilliseconds.map { .milliseconds($0) }, request.by)
    (terms.isCheck, terms.isForced) = (request.check == true, request.force == true)
    (terms.allowsMissing, terms.allowsRestart) = (request.allowMissing == true, watch == .zero)
  }
}
