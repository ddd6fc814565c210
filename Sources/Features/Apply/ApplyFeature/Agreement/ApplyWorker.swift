// Carries out the agreement's jobs, one at a time: it fetches bundles, and checks, tries, reverts and installs them.

internal import APIModel
internal import AgentKit
internal import Apply
internal import Control
internal import Kernel
internal import Primitives
internal import Settings
internal import Synchronization

actor ApplyWorker: ClusterReading {
  private struct Flags {
    var isLoading = false
    var restartReason: String?
    var hasRetired = false
  }

  /// The job may succeed later.
  private struct Postponed: Error { let reason: String }

  /// A member that has just started waits this long at most for its first checks, which a trial is compared with.
  private static let startTime = TimeSpan.seconds(20)

  private let place: ApplyPlace
  private let flags = Mutex(Flags())
  private let startedAt = Clock.monotonic
  private var watch: TrialWatch?
  /// The ID of the version that may replace edited secrets. Only a check learns of `--force`.
  private var forcedVersion: String?
  /// The ID of the version that was last tried here, and `TrialWatch.suspects`.
  private var lastTrial: (version: String, suspects: [String])?
  /// The member on which an operator has aborted the running trial.
  private var abortOrigin: NodeName?
  private var lastChecked: Version?
  /// A repeated install must not fill the history.
  private var numberedVersion: String?

  init(_ place: ApplyPlace) { self.place = place }

  nonisolated var cluster: Cluster { place.cluster }
  /// The reload that is under way is this worker's own.
  nonisolated var isLoading: Bool { flags.withLock { $0.isLoading } }
  nonisolated var restartReason: String? { flags.withLock { $0.restartReason } }
  nonisolated var hasRetired: Bool { flags.withLock { $0.hasRetired } }
  private var installer: Installer<ConfigurationDirectory> { Installer(place.directory) }

  private var edits: Installer<ConfigurationDirectory> { Installer(place.directory.ofEdits) }

  /// Comes before this member proposes a version with a trial. Returns the names under which an undo keeps the edits.
  func adoptEdits(_ bundle: Bundle, _ version: Version, running: FileContents) throws -> [String] {
    try edits.adoptEdits(bundle, version, running: Bundle.File(running), installed: restorableFiles(running))
  }

  private func restorableFiles(_ running: FileContents) -> [String: Bundle.File] {
    let files = place.store.installed?.files ?? [:]
    let named = place.board.configuration.namedFiles(in: running.bytes, file: place.directory.file)
    // A renewed certificate or a replaced key has been in use since it was written, and its earlier content may be void.
    let live = Set(named.secrets.union(named.certificates).compactMap(place.directory.name))
    return files.filter { name, file in !file.isPEM && !name.isAtOrBelow(anyOf: live) }
  }

  /// A holder may never have tried the version that failed, so its edits go back here. After a refusal they stay.
  func settleEdits(undoing: Bool) throws { try undoing ? edits.undo() : place.directory.ofEdits.writeJournal(nil) }

  /// Another tool may have copied the failed files to this member too, where a restart would load them. Returns warnings.
  func undoCopies(of id: String, _ agent: any RunningAgent) async throws -> [String] {
    guard let version = lastChecked, version.id == id else { return [] }
    let bundle = try await fetch(version)
    let running = try await accepted(agent)
    guard lastChecked?.id == id, watch == nil, !place.directory.hasJournal, !place.directory.ofEdits.hasJournal
    else { return [] }
    let recent = restorableFiles(running).filter { name, _ in
      // An older copy has served well since long before this version.
      guard let stamp = try? FileStamp(path: "\(place.directory.root)/\(name)") else { return bundle.removes(name) }
      return abs(Clock.unixNanoseconds - stamp.changedUnixNanoseconds) < FileDrift.editingTime.nanoseconds
    }
    let kept = try edits.adoptEdits(bundle, version, running: Bundle.File(running), installed: recent)
    try edits.undo()
    // The revert has loaded the copied error pages.
    if !kept.isEmpty { _ = try? await load(running, ReloadTerms(.keep, by: "afloat apply, to undo a trial"), agent) }
    let staying = (place.store.installed?.files ?? [:]).filter { name, earlier in
      guard let tried = bundle.files[name]?.bytes, tried != earlier.bytes else { return false }
      return (try? place.directory.read(name))?.bytes == tried
    }.keys.sorted()
    let warnings = kept.filter { Files.exists("\(place.directory.root)/\($0)") }
      .map { "\(plan.node) had the same edits on its disk, and has set them aside as \($0)" }
    guard !staying.isEmpty else { return warnings }
    return warnings + [
      "\(plan.node) still uses its own copies of \(staying.shortList) (revert them if they caused the failure)"
    ]
  }

  /// A member that catches up tries a committed version, which nobody can abort.
  func hasTrial(abortedFrom origin: NodeName?) -> Bool {
    guard watch?.isCatchingUp == false else { return false }
    abortOrigin = origin ?? abortOrigin
    return true
  }

  func suspects(of version: String) -> [String] {
    lastTrial.flatMap { $0.version == version ? $0.suspects : nil } ?? []
  }

  /// Follows a failed trial. Unlike a sound renewal, a wrong certificate goes back too. Returns the names of the kept edits.
  func restoreCertificates(_ bundle: Bundle, _ version: Version, _ agent: any RunningAgent) async throws -> [String] {
    guard place.store.installed?.files.contains(where: { bundle.files[$0.key] != $0.value && $0.value.isPEM }) == true
    else { return [] }
    var names = Set(agent.wrongCertificates.compactMap(place.directory.name))
    names.formUnion(suspects(of: version.id))
    for peer in place.reachable {
      let response = await peers.request(
        ApplyDriver.Command.suspectFiles(version: version.id), of: peer, timeout: .seconds(3))
      names.formUnion(response?.decoded(as: [String].self) ?? [])
    }
    // An expired certificate is no better than its replacement, and the balancer would not load it again.
    let reader = agent.parts.first(offering: (any TLSFileReader).self)
    let earlier = ChangedCertificates(in: bundle, place).earlierFiles(of: names) {
      reader?.facts(of: $0.bytes, entry: nil).hasExpired == true
    }
    let kept = try edits.adoptEdits(bundle, version, running: bundle.main, installed: earlier)
    try edits.undo()
    // Otherwise the balancer would serve the wrong certificate until the next poll, up to ten seconds later.
    if !kept.isEmpty, watch == nil {
      _ = try? await load(try await accepted(agent), ReloadTerms(.keep, by: "afloat apply, to undo a trial"), agent)
    }
    return kept
  }

  func perform(_ job: ApplyJob, _ record: ApplyRecord, _ agent: any RunningAgent) async -> ApplyJob.Result {
    do {
      if watch == nil { try installer.undo() }
      switch job {
      case .fetch(let version):
        _ = try await fetch(version)
        return .done
      case .check(let version, let terms):
        lastChecked = version
        defer { place.store.tidy(keeping: record) }
        return .checked(try await check(try await fetch(version), version, terms, isBehind: record.isBehind, agent))
      case .startTrial(let version, let isCommitted):
        return try await startTrial(try await localBundle(of: version), version, isCommitted: isCommitted, agent)
      case .judge(let isSpreading):
        if let abortOrigin { return .failed(["a rollback on \(abortOrigin) has aborted the trial"]) }
        var judged = watch
        defer {
          watch = judged
          if let judged { lastTrial?.suspects = judged.suspects }
        }
        return await judged?.judge(agent, isSpreading: isSpreading) ?? .done
      case .revert: return try await revert(agent)
      case .install(let version): return try await install(try await localBundle(of: version), version, agent)
      }
    } catch {
      // A running trial keeps its files until its revert.
      if watch == nil { try? installer.undo() }
      if let postponed = error as? Postponed { return .later(postponed.reason) }
      let refusal = error as? Refusal
      if job == .revert || refusal?.kind == .unavailable { return .later("\(error)") }
      return .failed((refusal?.body.lines ?? [Sandbox.explained("\(error)")]).fittingFrame)
    }
  }

  private func fetch(_ version: Version) async throws -> Bundle {
    for peer in place.reachable.shuffled() where place.store.bundle(version.content) == nil {
      var bytes: [UInt8] = []
      for index in 0..<BundleStore.Piece.maximumCount {
        let command = ApplyDriver.Command.bundlePiece(content: version.content, index: index)
        guard
          let piece = await peers.request(command, of: peer, timeout: .seconds(3))?.decoded(as: BundleStore.Piece.self)
        else { break }
        bytes += piece.bytes
        guard piece.isLast else { continue }
        try place.store.put(bytes)
        break
      }
    }
    guard let bundle = place.store.bundle(version.content) else {
      throw Postponed(reason: "no reachable member has the files of this configuration version")
    }
    guard bundle.format <= Bundle.sealedFormat else {
      throw Refusal(
        .conflict, "this member's Afloat release is too old to read the configuration sent to it (upgrade Afloat)")
    }
    if let problem = bundle.problem { throw Refusal(.conflict, problem) }
    return bundle
  }

  private func load(_ file: FileContents, _ terms: ReloadTerms, _ agent: any RunningAgent) async throws -> ReloadOutcome
  {
    flags.withLock { $0.isLoading = true }
    defer { flags.withLock { $0.isLoading = false } }
    return try await agent.configurations.load(file, terms)
  }

  private func accepted(_ agent: any RunningAgent) async throws -> FileContents {
    guard let file = await agent.configurations.acceptedFile() else { throw Postponed(reason: "its agent is starting") }
    return file
  }

  // MARK: Jobs

  private func check(
    _ bundle: Bundle, _ version: Version, _ terms: ApplyTerms, isBehind: Bool, _ agent: any RunningAgent
  ) async throws
    -> ApplyFindings
  {
    guard version.members.contains(plan.node) else { return ApplyFindings() }
    if version.watch > .zero, !isBehind, !isUndoable(bundle, after: try await accepted(agent)) {
      throw Refusal(
        .conflict,
        "the new file changes members, keys, quorum or services on this member, "
          + "and such a change cannot be undone if the trial fails",
        advice: "compare the new file with this member's current one, or use --watch 0 to apply it without a trial")
    }
    try WitnessSecrets(place: place).checkIsComplete(bundle)
    if !terms.isForced { try checkSecrets(in: bundle) }
    let running = try await accepted(agent)
    let local = LocalFiles(place)
    if !terms.isCheck { forcedVersion = terms.isForced ? version.id : nil }
    let files = bundle.files.merging(local.kept(beside: bundle, isForced: terms.isForced)) { $1 }
    let differences = local.findings(for: bundle, isForced: terms.isForced)
    let (restored, kept) = (differences.changes, differences.warnings)
    let command: PlannedCommand =
      version.watch == .zero ? .applyWithoutTrial : bundle.isRollback == true ? .rollback : .apply
    var judge: RiskJudge = RiskJudge(command, isForced: terms.isForced)
    judge.lacksOverride = terms.lacksForce == true
    var reload = ReloadTerms(.check, judge: judge)
    // Joins, removals and rotations cannot be forced.
    let changed = !isBehind && isUndoable(bundle, after: running) ? ChangedCertificates(in: bundle, place) : nil
    reload.examine = { (changed?.risks($0.certificates) ?? []) + self.unusableDirectories(of: $0, in: bundle) }
    for (name, file) in files {
      for path in [LoadedConfiguration.resolve(name, besides: place.directory.file), "\(place.directory.root)/\(name)"]
      {
        reload.files[path] = file.contents
      }
    }
    _ = try place.directory.read(place.directory.mainName)
    try installer.prepareCheck(bundle, replacing: local.unusedPEMFiles(of: bundle, running: Bundle.File(running)))
    let outcome = try await load(bundle.main.contents, reload, agent)
    try installer.undo()
    guard case .needsRestart(let refusal) = outcome else {
      let answer = try outcome.answer()
      return ApplyFindings(
        changes: (answer.changes + restored).fittingFrame, warnings: (answer.warnings + kept).fittingFrame)
    }
    if restartReason != nil, !terms.isForced, let saved = place.store.installed,
      saved.main.bytes != bundle.main.bytes || saved.files != bundle.files
    {
      throw Refusal(
        .conflict, "its agent loads no further change until it is restarted: \(refusal.cause)",
        advice: "restart it first; `afloat apply --watch 0 --force` saves a change without loading it")
    }
    guard terms.allowsRestart else {
      throw Refusal(
        .conflict, refusal.cause,
        advice: "a trial cannot test a change that needs a restart; use --watch 0 to write the file without a trial")
    }
    return ApplyFindings(changes: restored.fittingFrame, warnings: ([refusal.cause] + kept).fittingFrame)
  }

  /// A trial without clients would pass. The coordinator has judged the modes of the directories that the bundle carries.
  private nonisolated func unusableDirectories(of reload: Reload, in bundle: Bundle) -> [Risk] {
    let next = reload.configuration
    guard next.mayHoldVIPs(reload.plan.node) else { return [] }
    let known = Set(place.board.configuration.servedDirectories)
    let problems = next.folderWarnings { path in
      let isSent = place.directory.name(of: path).flatMap { bundle.directoryModes[$0] } != nil
      return isSent || known.contains(path) ? nil : Files.faultOfServedFolder(path)
    }
    return problems.map { Risk(.filesUnusable, $0, remedy: "correct the path or the directory") }
  }

  private func checkSecrets(in bundle: Bundle) throws {
    guard let name = LocalFiles(place).conflictingSecret(in: bundle) else { return }
    throw Refusal(
      .conflict,
      "its secret file \(name) has changes that were never applied, and the new version changes that file too",
      advice: "merge both changes, copy the result to \(plan.node) and to the applying member, and apply again; "
        + "or override with --force")
  }

  /// The version's files as this member installs them. A member that catches up has had no check.
  private func localBundle(of version: Version) async throws -> Bundle {
    var bundle = try await fetch(version)
    let isForced = forcedVersion == version.id
    if version.members.contains(plan.node) { try WitnessSecrets(place: place).checkIsComplete(bundle) }
    if !isForced, watch == nil, version.members.contains(plan.node) { try checkSecrets(in: bundle) }
    let kept = LocalFiles(place).kept(beside: bundle, isForced: isForced)
    bundle.files.merge(kept) { $1 }
    return bundle
  }

  private func startTrial(_ bundle: Bundle, _ version: Version, isCommitted: Bool, _ agent: any RunningAgent)
    async throws
    -> ApplyJob.Result
  {
    let running = try await accepted(agent)
    if isCommitted {
      guard isUndoable(bundle, after: running) else { return try await install(bundle, version, agent) }
      if Clock.monotonic < startedAt + Self.startTime, await TrialWatch.isStarting(agent) {
        return .later("its health checks have not finished")
      }
    }
    let installed = place.store.installed
    let edited = (installed?.files ?? [:]).filter { bundle.files[$0.key]?.bytes != $0.value.bytes }.map(\.key)
    var next = await TrialWatch(
      place, from: running, trying: try? place.parsed.configuration(bundle.main.bytes),
      changed: try bundle.files.filter { try place.directory.read($0.key) != $0.value }.map(\.key), edited: edited,
      isRollback: bundle.isRollback, agent)
    next.isCatchingUp = isCommitted
    next.newCertificates = Set(
      bundle.files.filter { installed?.files[$0.key]?.bytes != $0.value.bytes && $0.value.isPEM }.keys)
    try installer.prepareTrial(bundle, over: installed)
    let outcome = try await load(bundle.main.contents, ReloadTerms(.trial, by: "\(version.author), as a trial"), agent)
    if case .needsRestart(let refusal) = outcome {
      guard isCommitted else { throw refusal }
      return try await install(bundle, version, agent)
    }
    if case .late(let refusal) = outcome { next.problem = refusal.description }
    (watch, lastTrial, abortOrigin) = (next, (version.id, []), nil)
    return .done
  }

  /// False if the bundle changes members, keys, quorum or services.
  private func isUndoable(_ bundle: Bundle, after running: FileContents) -> Bool {
    guard let before = try? place.parsed.configuration(running.bytes),
      let after = try? place.parsed.configuration(bundle.main.bytes)
    else { return true }
    let keys = place.keys(of: after, in: bundle)
    return ChangeScope(from: before, to: after, keysDiffer: keys != plan.cluster.keys).permanent.isEmpty
  }

  private func revert(_ agent: any RunningAgent) async throws -> ApplyJob.Result {
    // The configuration goes back even if a file cannot.
    let undone = Result { for one in [installer, edits] { try one.undo() } }
    let outcome = try await load(
      try await accepted(agent), ReloadTerms(.keep, by: "afloat apply, to undo a trial"), agent)
    if case .needsRestart(let refusal) = outcome { throw refusal }
    try undone.get()
    if watch.take() != nil {
      controls.record("apply_undone", subject: plan.node.text, cause: "the previous configuration was restored")
    }
    return .done
  }

  private func install(_ whole: Bundle, _ version: Version, _ agent: any RunningAgent) async throws -> ApplyJob.Result {
    guard version.members.contains(plan.node) else {
      await retire(version, discardsFiles: true)
      return .installed
    }
    try place.former.add(plan.cluster.members.filter { !version.members.contains($0.name) }.map(\.address))
    // A member that leaves has to learn of the commit before this one hangs up on it.
    if !place.reachable.isSubset(of: version.members) { try await Task.sleep(for: .seconds(1)) }
    try await MovedMembers(in: try? place.parsed.configuration(whole.main.bytes), place)
      .waitUntilSaved(version)
    let installed = place.store.installed
    // The operator's edits are either committed now, or the installer keeps them.
    try place.directory.ofEdits.writeJournal(nil)
    let secrets: WitnessSecrets = WitnessSecrets(place: place)
    let bundle: Bundle = try secrets.surrenderingKey(for: whole, version, over: installed)
    try installer.install(bundle, over: installed)
    try secrets.discardEarlier(than: bundle)
    var terms = ReloadTerms(.keep, by: "\(version.author), as version \(version.serial)")
    terms.needsOwnNumber = installed?.files ?? bundle.files != bundle.files && numberedVersion != version.id
    let outcome = try await load(bundle.main.contents, terms, agent)
    numberedVersion = version.id
    let entry = BundleStore.Entry(
      version: version, configuration: StableHash.hash(bundle.main.bytes),
      number: agent.configurations.acceptedNumbers().last)
    var restart: String?
    if case .needsRestart(let refusal) = outcome {
      restart = "version \(version.serial) is saved but not yet in effect: \(refusal)"
    }
    flags.withLock { $0.restartReason = restart }
    // The version runs now, so an error of the disk only postpones the rest.
    do {
      try StaticContent(of: bundle, place.board.configuration, in: place.directory).openDirectories(
        changedSince: installed)
      let kept = try installer.finish(bundle, version, over: installed)
      try place.store.note(entry)
      let edits = kept.isEmpty ? "" : "; hand edits are kept as \(kept.shortList)"
      controls.record(
        "applied", subject: plan.node.text, cause: "version \(version.serial) by \(version.author)\(edits)")
    } catch { throw Postponed(reason: "\(error)") }
    watch = nil
    return .installed
  }

  // MARK: This member's removal

  /// The agent stops even if its files stay, since it would take the VIPs.
  func retire(_ version: Version, discardsFiles: Bool) async {
    controls.record("member_removed", subject: plan.node.text, cause: "by \(version.author); this agent is stopping")
    // The coordinator waits for this member's confirmation.
    if !place.reachable.isEmpty { try? await Task.sleep(for: .milliseconds(500)) }
    do { if discardsFiles { _ = try discardMembership(version) } } catch {
      controls.record("warning", subject: plan.node.text, cause: "cannot delete the cluster's keys: \(error)")
    }
    Retirement.stopAgent()
  }

  /// Returns the new path of the configuration file.
  func discardMembership(_ version: Version) throws -> String {
    let kept = try Retirement(place: place).discardFiles(version)
    flags.withLock { $0.hasRetired = true }
    try? place.store.clear()
    try? place.formerState.mark()
    return kept
  }
}
