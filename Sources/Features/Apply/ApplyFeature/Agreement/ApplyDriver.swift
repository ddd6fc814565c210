// Drives this member's `ApplyNode`: it feeds it ticks and verified messages, and carries its effects out.

internal import APIModel
internal import AgentKit
internal import Apply
internal import Control
internal import Kernel
internal import Primitives
internal import ServiceLifecycle
internal import Settings
internal import Synchronization

actor ApplyDriver: AgentPart, FileWatching, ClusterReading {
  enum Message: Codable {
    case apply(ApplyMessage)
  }

  enum Command: Codable, Sendable {
    case bundlePiece(content: String, index: Int)
    /// The response has the findings for the installed version.
    case localFiles
    case reachableMembers
    /// The response lists the ID of the installed version, if there is one.
    case installedVersion
    case runningTrial(aborts: Bool)
    /// The response names the files that may have failed the trial of the version with this ID.
    case suspectFiles(version: String)
    /// The version with this ID was undone. The response has warnings about the member's own copies of its files.
    case undoCopies(version: String)
  }

  /// Further versions replace the oldest, which is then verified again.
  private static let maximumVerifiedCount = 8

  private(set) var node: ApplyNode
  /// Nil while `cluster.apply` is off.
  private var keys: Result<ApplyKeys, Refusal>? {
    didSet {
      let key = try? keys?.get().noticeKey
      sharedNoticeKey.withLock { $0 = key }
    }
  }
  private let sharedNoticeKey = Mutex<[UInt8]?>(nil)
  private let versionGap: Mutex<String?> = Mutex(nil)
  private let place: ApplyPlace
  let worker: ApplyWorker
  private let jobs = AsyncStream.makeStream(of: ApplyJob.self)
  private var proposer: CheckedContinuation<ApplyOutcome, Never>?
  private var isProposing = false
  private var loadedAt: ClockReading = .now
  private(set) var agent: (any RunningAgent)?
  private var verified: [Version] = []
  /// Members whose last message had a signature of another key.
  private var strangers: Set<NodeName> = []
  /// A job's result that waits for the disk.
  private var unstored: ApplyJob.Result?
  private var diskProblem: String?
  /// The member does not vote without its record.
  private let recordProblem: Refusal?

  nonisolated var cluster: Cluster { place.cluster }

  /// For the channel's thread, which must not wait for the disk.
  nonisolated var noticeKey: [UInt8]? { sharedNoticeKey.withLock { $0 } }

  init(_ place: ApplyPlace) {
    let (file, name) = (place.store.recordFile, place.plan.node)
    let stored = Result { try file.read() }
    self.place = place
    worker = ApplyWorker(place)
    node = ApplyNode(name: name, record: (try? stored.get())?.value ?? ApplyRecord())
    recordProblem =
      if case .failure(let error) = stored { Refusal(.conflict, "cannot read \(file.path): \(error)") } else { nil }
    if let damage = (try? stored.get())?.damage {
      place.controls.record("warning", subject: name.text, cause: "\(file.path) was set aside, since \(damage)")
    }
  }

  func usableKeys() throws -> ApplyKeys {
    loadKeys()
    guard let keys else {
      throw Refusal(
        .conflict, "cluster.apply is off on this member",
        advice: "set `cluster.apply: yes` and install apply.key on each member, "
          + "or copy the configuration file to each member yourself and run afloat reload --all")
    }
    return try keys.get()
  }

  private func loadKeys() {
    // A run that turns apply off still waits for the confirmations.
    guard place.board.configuration.cluster?.apply == true else { return keys = proposer == nil ? nil : keys }
    keys =
      recordProblem.map { .failure($0) } ?? Result { () throws(Refusal) in try ApplyKeys(in: place.directory.root) }
    guard let usable = try? keys?.get() else { return }
    verified.removeAll { !usable.verifies($0) }
    if usable.signing != nil, (try? place.directory.read(ApplyKeys.publicName))?.bytes != usable.publicFile.bytes {
      try? place.directory.write(usable.publicFile, to: ApplyKeys.publicName, directoryModes: [:])
    }
  }

  // MARK: Events

  /// The operator's edits in place share the fate of the version. `kept` names their copies after an undo.
  func propose(
    _ version: Version, _ terms: ApplyTerms, _ bundle: Bundle, running: FileContents, _ agent: any RunningAgent
  ) async throws
    -> (outcome: ApplyOutcome, kept: [String])
  {
    guard !isProposing else {
      return (ApplyOutcome(refusal: "another apply is under way, started on \(plan.node)"), [])
    }
    isProposing = true
    defer { isProposing = false }
    guard !terms.isCheck, version.watch > .zero else { return (await propose(version, terms), []) }
    var kept = try await worker.adoptEdits(bundle, version, running: running)
    let outcome = await propose(version, terms)
    try await worker.settleEdits(undoing: [.undone, .unknown].contains(outcome.kind))
    if outcome.kind == .undone { kept += try await worker.restoreCertificates(bundle, version, agent) }
    return (outcome, kept)
  }

  /// Follows an undo, and returns warnings.
  func undoCopiesOnPeers(of version: Version) async -> [String] {
    var warnings: [String] = []
    for peer in place.reachable.sorted() {
      let response = await peers.request(Command.undoCopies(version: version.id), of: peer, timeout: .seconds(5))
      warnings += response?.decoded(as: [String].self) ?? []
    }
    return warnings
  }

  private func propose(_ version: Version, _ terms: ApplyTerms) async -> ApplyOutcome {
    tick()
    return await withCheckedContinuation { continuation in
      proposer = continuation
      if !handle(.propose(version, terms)) {
        proposer.take()?.resume(returning: ApplyOutcome(refusal: diskProblem ?? ""))
      }
    }
  }

  func step(_ step: inout ClusterStep) {
    if (try? keys?.get()) == nil || place.board.configuration.cluster?.apply != true { loadKeys() }
    if (try? keys?.get()) != nil || proposer != nil || node.isInTrial { tick() }
    if node.isBusy(now: step.now) { step.hasDeadline = true }
    place.parsed.dropUnused(now: step.now)
    let missed = keys == nil ? nil : node.missedVersion(now: step.now)
    let gap = missed.map { "it could not install version \($0.serial) of the configuration" }
    versionGap.withLock { $0 = gap }
  }

  nonisolated var missingFiles: (cause: String, mayPass: Bool)? { versionGap.withLock { $0.map { ($0, false) } } }

  func follow(_ plan: SupervisorPlan) {
    loadedAt = .now
    loadKeys()
  }

  func hasUnloadedFiles() async -> Bool {
    guard let agent else { return false }
    // A file may have changed before or after a step of the clock.
    let since: Int64 = min(loadedAt.unixNanoseconds, loadedAt.dated(by: .now).unixNanoseconds)
    return await place.hasUnloadedFiles(since: since, agent)
  }

  private func tick() {
    if let result = unstored, handle(.done(result)) { unstored = nil }
    let configuration = place.board.configuration
    let isEdited = place.store.entries.last.map { $0.configuration != configuration.digest } ?? false
    let voters: VoterSet = voterSet
    var surroundings: ApplyNode.Surroundings = ApplyNode.Surroundings(
      voters: voters.names, reachable: place.reachable,
      isHolder: controls.view.elector?.vips.contains { $0.role == .holder } ?? false,
      isEdited: isEdited && worker.restartReason == nil)
    (surroundings.isRecovering, surroundings.formerVoters) = (voters.isRecovering, voters.former)
    handle(.tick(surroundings))
  }

  func receive(_ event: PeerEvent) {
    guard let keys = try? keys?.get() else { return }
    if case (.bundlePiece(let content, let index), let reply)? = event.command(Command.self) {
      return reply.send(after: { [place] in
        guard let piece = place.store.piece(index, of: content) else {
          throw Refusal(.notFound, "this member does not have the files of the requested configuration version")
        }
        return try ChannelAnswer(encoding: piece)
      })
    }
    if case (.localFiles, let reply)? = event.command(Command.self) {
      return reply.send(after: { [place] in
        var findings = place.store.installed.map { LocalFiles(place).findings(for: $0) } ?? ApplyFindings()
        if await self.hasUnloadedFiles() {
          findings.changes.append("files that have changed on its disk will be loaded")
        }
        return try ChannelAnswer(encoding: findings)
      })
    }
    if case (.reachableMembers, let reply)? = event.command(Command.self) {
      return reply.send(after: { [place] in try ChannelAnswer(encoding: place.reachable.sorted()) })
    }
    if case (.installedVersion, let reply)? = event.command(Command.self) {
      let installed = [node.record.installed].compactMap(\.self)
      return reply.send(after: { try ChannelAnswer(encoding: installed) })
    }
    if case (.suspectFiles(let version), let reply)? = event.command(Command.self) {
      return reply.send(after: { [worker] in
        try ChannelAnswer(encoding: await worker.suspects(of: version).fittingFrame)
      })
    }
    if case (.undoCopies(let version), let reply)? = event.command(Command.self), let agent {
      return reply.send(after: { [worker] in
        try ChannelAnswer(encoding: try await worker.undoCopies(of: version, agent).fittingFrame)
      })
    }
    if case (.runningTrial(let aborts), let reply)? = event.command(Command.self) {
      let origin = aborts ? event.peer : nil
      return reply.send(after: { [worker] in try ChannelAnswer(encoding: [await worker.hasTrial(abortedFrom: origin)]) }
      )
    }
    guard case .apply(let message)? = event.message(Message.self) else { return }
    if !message.versions.isEmpty { strangers.remove(event.peer) }
    for version in message.versions where !verified.contains(version) {
      guard keys.verifies(version) else {
        strangers.insert(event.peer)
        // After a new apply.key, the next version builds on one that the old key signed.
        if version == node.record.committed { continue }
        return
      }
      verified = (verified + [version]).suffix(Self.maximumVerifiedCount)
    }
    handle(.message(message, from: event.peer))
  }

  /// False if the disk has refused the record, and the event has had no effect.
  @discardableResult
  private func handle(_ event: ApplyNode.Event) -> Bool {
    var next = node
    let effects = next.handle(event, now: Clock.monotonic)
    if case .store(let record)? = effects.first, !worker.hasRetired {
      do { try place.store.recordFile.write(record, makesDirectory: true) } catch {
        diskProblem = "\(plan.node) cannot save its state for afloat apply: \(error)"
        return false
      }
      diskProblem = nil
    }
    if next.isBusy(now: Clock.monotonic), !node.isBusy(now: Clock.monotonic) { cluster.steps.post() }
    node = next
    for effect in effects {
      switch effect {
      case .store: break
      case .send(let message, let peer): peers.send(Message.apply(message), to: peer)
      case .start(let job): jobs.continuation.yield(job)
      case .finish(let outcome): proposer.take()?.resume(returning: outcome)
      }
    }
    return true
  }

  /// Returns the problem while the disk still refuses the record. No apply succeeds until then.
  func retryDisk() -> String? {
    if diskProblem != nil, !worker.hasRetired,
      (try? place.store.recordFile.write(node.record, makesDirectory: true)) != nil
    {
      diskProblem = nil
    }
    return diskProblem
  }

  func run(_ agent: any RunningAgent) async {
    self.agent = agent
    defer { self.agent = nil }
    for await job in jobs.stream.cancelOnGracefulShutdown() {
      let result = await worker.perform(job, node.record, agent)
      if !handle(.done(result)) { unstored = result }
    }
    keys = nil
    var outcome = ApplyOutcome(
      refusal:
        "the agent is stopping; once it is running again, run `afloat config list` to see whether the change was applied"
    )
    outcome.kind = .unknown
    proposer.take()?.resume(returning: outcome)
  }

  // MARK: Reloads and the status

  func prepare(_ reload: inout Reload) throws -> PreparedReload? {
    // A reload is the way out of a trial whose undo keeps failing.
    guard node.isInTrial, !reload.isCheck, !worker.isLoading, node.lastingObstacle(now: Clock.monotonic) == nil else {
      return nil
    }
    throw Refusal(
      .unavailable, "`afloat apply` is testing a new configuration on this member",
      advice: "try again when it has finished")
  }

  func contribute(to sources: inout APISources) {
    let own = Condition.Subject.node(plan.node.text)
    sources.warn(.restartNeeded, own, worker.restartReason)
    guard let keys else { return }
    if case .failure(let refusal) = keys { sources.warn(.applyUnavailable, own, refusal.description) }
    sources.warn(.stateNotStored, .agent, diskProblem)
    for peer in strangers.intersection(place.reachable).sorted() {
      sources.warn(
        .applyUnavailable, .node(peer.text), "\(peer) has a different apply key (copy apply.key from one member to all)"
      )
    }
    if case let kept = place.directory.keptEdits, !kept.isEmpty {
      sources.warn(
        .editReplaced, own,
        "afloat apply replaced hand-edited files, and saved the edited copies in \(kept.shortList) (merge or delete them)"
      )
    }
    if sources.configuration.cluster?.keyFiles.last?.path.hasSuffix(".previous") == true {
      sources.warn(
        .configurationWarning, .cluster,
        "a key rotation is unfinished, so the old key is still valid (run afloat key rotate)")
    }
    sources.conditions += node.conditions
  }
}

extension ApplyNode {
  fileprivate var conditions: [Condition] {
    var problems = states.mapValues { (serial: $0.committed?.serial, reason: $0.failure) }
    problems[name] = (record.committed?.serial, record.failure ?? lastingObstacle(now: Clock.monotonic))
    var conditions = problems.sorted { $0.key < $1.key }.compactMap { member, problem in
      problem.reason.map {
        Condition(
          .versionNotInstalled, .node(member.text),
          "\(member) does not run version \(problem.serial ?? 0) of the configuration: \($0)",
          remedy: "fix the cause, and run afloat apply")
      }
    }
    if case let others = conflicting.map(\.text), !others.isEmpty {
      conditions.append(
        Condition(
          .versionConflict, .cluster,
          "\(name) and \(others.shortList) have committed different configurations",
          remedy: "run afloat apply --force on the member whose file should win", nodes: others))
    }
    return conditions
  }
}
