// Drives a core member's rolling run: it shows the cluster to `RollingRun`, writes the record, and then begins the jobs.
// Without an active run it waits on a stream, and has neither timer nor thread.

internal import APIModel
internal import AgentKit
internal import Control
internal import Drains
internal import Kernel
internal import Primitives
internal import ServiceLifecycle
internal import Synchronization
internal import Zone

actor RollingKeeper: AgentPart {
  private static let stepInterval = Duration.milliseconds(100)
  /// Between tries to write the end of a run to a disk that refuses it.
  private static let writeInterval = Duration.seconds(2)

  private struct Current {
    /// Its record is the one that the run began with.
    var head: StoredRolling
    var run: RollingRun

    init(_ stored: StoredRolling) { (head, run) = (stored, RollingRun(stored.record, now: Clock.monotonic)) }

    var stored: StoredRolling {
      var stored = head
      stored.record = run.record
      if run.state.isOver { stored.command = nil }
      return stored
    }
  }

  private let core: RollingCluster
  private let store: RollingStore
  private let journal = RollingJournal()
  private let overdue = Mutex<[NodeName]>([])
  private let underWay: Mutex<[NodeName]> = Mutex([])
  private let wakes = AsyncStream.makeStream(of: Void.self, bufferingPolicy: .bufferingNewest(1))
  private let isUnfinished: Atomic<Bool> = Atomic(false)
  private var current: Current? {
    didSet { isUnfinished.store(current?.run.state.isOver == false, ordering: .relaxed) }
  }
  private var written: StoredRolling?
  private var isStarting = false
  private var jobs: [NodeName: Task<Void, Never>] = [:]
  private var endings: [(job: RollingRun.Job, name: NodeName, fault: String?)] = []
  private var warning: String?

  init(_ core: RollingCluster, directory: String, runDirectory: String) {
    let store = RollingStore(directory: directory, runDirectory: runDirectory)
    self.core = core
    self.store = store
    do {
      guard let stored = try store.read() else { return }
      guard stored.record.node == core.plan.node else {
        throw Refusal(.conflict, "it was started on another member, \(stored.record.node)")
      }
      written = stored
      let loaded: Current = Current(stored)
      isUnfinished.store(!loaded.run.state.isOver, ordering: .relaxed)
      current = loaded
      underWay.withLock { $0 = stored.record.targets.filter(\.phase.isUnderWay).map(\.name) }
    } catch {
      warning =
        "the rolling run in \(store.path) cannot continue: \(error) "
        + "(run `afloat undrain` for any node that it left drained; a new run replaces the file)"
    }
  }

  func run(_ agent: any RunningAgent) async throws {
    wakes.continuation.yield()
    await cancelWhenGracefulShutdown { await self.work(agent.drains) }
    // The endings of these jobs are not recorded, so the next start repeats them. This node's own command may be the restart.
    let others = jobs.filter { $0.key != current?.head.record.node }.values
    for job in others { job.cancel() }
    if current?.head.command != nil { for job in others { await job.value } }
  }

  nonisolated func step(_ step: inout ClusterStep) {
    step.report.boot = core.bootID
    step.report.runTargets = underWay.withLock { $0 }
    step.report.hasRollingRun = isUnfinished.load(ordering: .relaxed) ? true : nil
    if step.report.hasRollingRun == true { step.hasDeadline = true }
    step.report.overdue = overdue.withLock { $0.isEmpty ? nil : $0 }
  }

  nonisolated func receive(_ event: PeerEvent) {
    guard case (.reboot(let boot), let reply)? = event.command(RollingCluster.Command.self) else { return }
    reply.send(after: { [core] in await core.reboot(from: boot, for: event.peer) })
  }

  func contribute(to sources: inout APISources) {
    sources.warn(.stateNotStored, .agent, warning)
    guard current?.run.state.isOver == false, let run = try? show(after: .max) else { return }
    sources.shown.rolling = run
    guard run.state == .stopped else { return }
    let failed = run.nodes.filter { $0.note != nil }.map(\.name)
    sources.conditions.append(
      Condition(.rollingStopped, .cluster, run.summary, remedy: current?.run.remedy, nodes: failed))
  }

  // MARK: Requests

  func begin(_ request: APIRollingRequest, _ drains: any DrainControl) async throws -> APIRolling {
    let (stored, warnings) = try await core.planRolling(request, drains)
    guard !isStarting, current?.run.state.isOver ?? true else {
      throw Refusal(
        .conflict,
        "this member already has a rolling run (watch it with `afloat rolling`, or end it with `afloat rolling --cancel`)"
      )
    }
    let next = Current(stored)
    var answer = APIRolling(stored, next.run, drained: [], isBrief: false)
    answer.warnings = stored.warnings + warnings
    if request.check == true {
      answer.state = .planned
      return answer
    }
    isStarting = true
    defer { isStarting = false }
    if let fault = await write(stored) {
      // A hung disk may still store the refused run, which the next agent would carry out.
      store.stage(written)
      Task { [store] in await store.write() }
      throw Refusal(.unavailable, fault)
    }
    current = next
    core.core.setMissedRun(stored.title, of: (stored.absent ?? []).compactMap(\.serial))
    journal.clear()
    note("started", "\(DrainProgress.count(answer.total, "node")), by \(stored.by)")
    wakes.continuation.yield()
    return answer
  }

  func resume(_ order: APIRollingOrder) async throws -> APIRolling {
    let state = try existing().run.state
    guard state == .stopped else {
      throw Refusal(.conflict, "only a stopped run can be resumed, and this one is \(state)")
    }
    note("resumed", "by \(order.by ?? "an operator")")
    return try await obey { $0.resume(skipping: order.skip == true, now: Clock.monotonic) }
  }

  func cancel(_ order: APIRollingOrder, isRoot: Bool) async throws -> APIRolling {
    let run = try existing().run
    guard !run.state.isOver else { throw Refusal(.conflict, "nothing to cancel: the last run is \(run.state) already") }
    guard isRoot || run.record.wish == .proceed else {
      throw Refusal(
        .forbidden,
        "the run is already being cancelled; a second cancel kills its running commands, which only root may do")
    }
    note("cancelling", "by \(order.by ?? "an operator")")
    if run.record.wish != .proceed { for job in jobs.values { job.cancel() } }
    return try await obey { $0.cancel() }
  }

  /// With a cursor the answer is brief, and has the later lines.
  func show(after cursor: Int64? = nil) throws -> APIRolling {
    let current = try existing()
    let news = journal.read(after: cursor ?? .max)
    var shown = APIRolling(
      current.head, current.run, drained: core.drained(by: current.head.author), isBrief: cursor != nil)
    (shown.lines, shown.cursor) = news
    shown.warnings = current.head.warnings + (warning.map { [$0] } ?? [])
    return shown
  }

  private func existing() throws -> Current {
    guard let current else {
      throw Refusal(
        .notFound,
        warning ?? "this member has no rolling run (a run exists only on the core member where it was started)")
    }
    return current
  }

  private func obey(_ order: (inout RollingRun) -> Void) async throws -> APIRolling {
    let cursor = journal.read(after: .max).cursor
    change(order)
    let fault = await save()
    wakes.continuation.yield()
    if let fault {
      throw Refusal(.unavailable, "the request could not be saved, and applies only until the agent restarts: \(fault)")
    }
    var answer = try show()
    answer.cursor = cursor
    return answer
  }

  // MARK: Steps

  private func work(_ drains: any DrainControl) async {
    if current?.run.awaitsOwnResult == true, let fault = await RollingUnit.awaitOwnResult() {
      change { $0.takeOwnResult(fault: fault, now: Clock.monotonic) }
    }
    for await _ in wakes.stream {
      while !Task.isCancelled, let current, current.run.state.isActive || current.stored != written {
        if current.run.state.isActive { await advance(drains) } else { _ = await save() }
        try? await Task.sleep(for: current.run.state.isActive ? Self.stepInterval : Self.writeInterval)
      }
    }
    takeEndings()
    _ = await save()
  }

  private func takeEndings() {
    for (job, name, fault) in exchange(&endings, with: []) {
      change { $0.ended(job, of: name, fault: fault, now: Clock.monotonic) }
    }
  }

  private func advance(_ drains: any DrainControl) async {
    takeEndings()
    guard let before = current else { return }
    let sights = core.sights(of: before.run.underWay, author: before.head.author)
    guard !Task.isCancelled else { return }
    let wanted = change { $0.step(sights, now: Clock.monotonic) }
    let fault = await save()
    for (job, target) in wanted {
      let isAbandoned = job == .act && current?.run.record.wish == .abandon
      // An untouched node gets its work back even while the disk is full.
      let unwritten = job == .undrain && target.action == .notBegun ? nil : fault
      if let fault = isAbandoned ? "the run was cancelled" : Task.isCancelled ? "the agent was stopped" : unwritten {
        endings.append((job, target.name, fault))
        continue
      }
      jobs[target.name] = Task {
        let fault = await perform(job, target, before.head, drains)
        jobs[target.name] = nil
        endings.append((job, target.name, fault))
      }
    }
  }

  /// Tells of the change, and returns the jobs that it asks for.
  @discardableResult
  private func change(_ event: (inout RollingRun) -> Void) -> [(RollingRun.Job, RollingTarget)] {
    guard var next = current else { return [] }
    let before = next.run.state
    event(&next.run)
    var wanted: [(RollingRun.Job, RollingTarget)] = []
    for effect in next.run.takeEffects() {
      switch effect {
      case .begin(let job, let target): wanted.append((job, target))
      case .tellMoved(let flows, let target):
        let message: String = "moved \(DrainProgress.count(flows, "UDP flow")) off the node"
        journal.add(message, of: target.name)
        core.controls.record("rolling_flows_moved", subject: target.name.text, cause: message)
      case .tell(let target):
        noteOutcome(of: target, in: next.head)
        if let words = target.news(reboots: next.run.record.reboots) { journal.add(words, of: target.name) }
        if let cause = target.cause {
          core.controls.record("rolling_\(target.phase)", subject: target.name.text, cause: cause)
        }
      }
    }
    current = next
    let names: [NodeName] = next.run.overdue
    overdue.withLock { $0 = names }
    underWay.withLock { [targets = next.run.underWay] in $0 = targets.map(\.name) }
    let state = next.run.state
    if state != before, !state.isActive {
      note(state.rawValue, APIRolling(next.head, next.run, drained: [], isBrief: true).summary)
    }
    return wanted
  }

  private func noteOutcome(of target: RollingTarget, in run: StoredRolling) {
    guard let serial: Serial = target.serial else { return }
    if target.phase == .done { core.core.setMissedRun(nil, of: [serial]) }
    if target.phase == .skipped, core.zone.register.kept[serial] != nil {
      core.core.setMissedRun(run.title, of: [serial])
    }
  }

  /// Returns the cause of a failure.
  private func perform(
    _ job: RollingRun.Job, _ target: RollingTarget, _ head: StoredRolling, _ drains: any DrainControl
  ) async -> String? {
    do {
      switch job {
      case .drain: try await core.drain(target, for: head, drains)
      case .undrain: try await core.undrain(target, author: head.author, drains)
      case .act:
        // The disk may have taken long since the last look.
        guard core.drained(by: head.author).contains(target.name) else {
          return "the node was undrained outside this run"
        }
        if head.record.reboots { return await core.reboot(target).map { "it could not be rebooted: \($0)" } }
        guard let command = head.command else {
          return "the saved run in \(store.path) has no command (cancel the run and start a new one)"
        }
        if let names = head.absentVariables {
          return "the command lost its variables \(names.shortList) in a reboot (cancel the run and start a new one)"
        }
        guard let address = core.address(of: target) else { return "the node's address is unknown" }
        let variables = ["AFLOAT_NODE": target.name.text, "AFLOAT_ADDRESS": address.description]
        return await command.run(
          adding: variables, isForThisNode: target.name == head.record.node, timeout: head.record.timeout
        ) { [journal] in
          journal.add($0, of: target.name, isOutput: true)
        }
      }
      return nil
    } catch {
      guard job == .drain, let run: RollingRun = current?.run else { return "\(error)" }
      return run.explain(refusal: "\(error)", drained: Set(core.allDrains.keys))
    }
  }

  private func save() async -> String? {
    guard !isStarting, let stored = current?.stored, stored != written else { return nil }
    return await write(stored)
  }

  private func write(_ stored: StoredRolling) async -> String? {
    store.stage(stored)
    let fault: String? = await store.write()
    if fault == nil { written = stored }
    // A run that could not start leaves nothing to warn of.
    if fault == nil || !isStarting { warning = fault }
    return fault
  }

  private func note(_ kind: String, _ cause: String) {
    core.controls.record("rolling_\(kind)", subject: current?.head.action ?? "", cause: cause)
  }
}
