// `reload --all`: every member checks its own file, then all apply the bytes that they checked. If one fails at that, all go back.
// The asked member leads, and each member takes part in one such reload at a time.

internal import APIModel
package import AgentKit
internal import Control
internal import Kernel
internal import Primitives
internal import ServiceLifecycle
internal import Settings

package actor JointReload: AgentPart {
  package enum Command: Codable, Sendable {
    /// One step of a reload of all members.
    case reload(id: UInt64, JointReloadStep)
    /// Refused while this member leads a reload.
    case confirmReloadEnded
  }

  /// After this long a member takes part in another reload, although the leader has not finished.
  private static let reservation = TimeSpan.seconds(120)
  private static let answerTime = TimeSpan.seconds(15)

  private struct Applied {
    let outcome: ReloadOutcome
    let before: FileContents?
  }

  private struct Asked: Sendable {
    let step: JointReloadStep
    let id: UInt64
    let leader: NodeName
    let reply: PeerReply
  }

  private struct Part {
    let id: UInt64
    let leader: NodeName
    let file: FileContents
    let since = Clock.monotonic
    var commit: Task<Applied, any Error>?
    var revert: Task<Void, any Error>?
  }

  private let node: NodeName
  private let path: String
  private let board: ConfigurationBoard
  /// Nil on a node that is no member.
  private let cluster: Cluster?
  private let asked = AsyncStream.makeStream(of: Asked.self, bufferingPolicy: .bufferingNewest(64))
  private var part: Part?
  private var isLeading = false

  init(path: String, _ context: FeatureContext) {
    (node, self.path, board, cluster) = (context.plan.node, path, context.board, context.cluster)
  }

  package nonisolated func run(_ agent: any RunningAgent) async {
    for await one in asked.stream.cancelOnGracefulShutdown() {
      one.reply.send(after: { await self.answer(one.step, one.id, from: one.leader, agent.configurations) })
    }
  }

  package nonisolated func addRoutes(to table: any RouteTable, _ agent: any RunningAgent) {
    table.post(Endpoints.reloadAll) { request, _ in try await self.reloadAll(request, agent.configurations) }
  }

  package nonisolated func receive(_ event: PeerEvent) {
    guard let (command, reply) = event.command(Command.self) else { return }
    switch command {
    case .reload(let id, let step):
      asked.continuation.yield(Asked(step: step, id: id, leader: event.peer, reply: reply))
    case .confirmReloadEnded: reply.send(after: { await self.confirmEnd() })
    }
  }

  // MARK: Leading

  private func confirmEnd() -> ChannelAnswer {
    isLeading ? .refusal(Refusal(.unavailable, "the reload is under way")) : .recorded(digest: 0)
  }

  func reloadAll(_ request: APIJointReloadRequest, _ reloader: any ConfigurationControl) async throws
    -> APIJointReloadAnswer
  {
    guard cluster != nil else {
      throw Refusal(.conflict, "this node is not a member of a cluster (use afloat reload without --all)")
    }
    guard !isLeading else { throw Refusal(.unavailable, "another reload of all members is under way") }
    isLeading = true
    defer { isLeading = false }
    let (now, next) = membersNowAndNext()
    let members = now.intersection(next).union([node]).sorted()
    let id = UInt64.random(in: 0 ... .max)
    // A task of its own goes on when the client leaves.
    let result = await Task { try await self.lead(request, id, members, reloader) }.result
    _ = await round(.finish, id, members, reloader)
    let answers = Dictionary(uniqueKeysWithValues: try result.get().accepted.map { ($0.key.text, $0.value) })
    return APIJointReloadAnswer(
      applied: request.check != true, members: answers, skipped: now.symmetricDifference(next).sorted().map(\.text))
  }

  private func lead(
    _ request: APIJointReloadRequest, _ id: UInt64, _ members: [NodeName], _ reloader: any ConfigurationControl
  ) async throws
    -> JointReloadRound
  {
    let checked = await round(.prepare(isForced: request.force == true), id, members, reloader)
    if let refusal = checked.refusal(allowsDifferent: request.allowDifferent == true) { throw refusal }
    if request.check == true { return checked }
    let applied = await round(
      .commit(by: "\(request.by ?? "an operator") on \(node), for all members"), id, members, reloader)
    guard applied.faults.isEmpty else { throw applied.refusal(after: await round(.revert, id, members, reloader)) }
    return applied
  }

  private func round(_ step: JointReloadStep, _ id: UInt64, _ members: [NodeName], _ reloader: any ConfigurationControl)
    async -> JointReloadRound
  {
    let asked = members.map { member in (member, Task { await self.ask(member, step, id, reloader) }) }
    var answers: [NodeName: ChannelAnswer] = [:]
    for (member, task) in asked { answers[member] = await task.value }
    return JointReloadRound(members: members, answers: answers)
  }

  private func ask(_ member: NodeName, _ step: JointReloadStep, _ id: UInt64, _ reloader: any ConfigurationControl)
    async -> ChannelAnswer?
  {
    guard member != node else { return await answer(step, id, from: node, reloader) }
    let deadline = Clock.monotonic + (step == .finish ? .seconds(1) : Self.answerTime)
    while Clock.monotonic < deadline {
      let answer = await cluster?.peers.request(
        Command.reload(id: id, step), of: member, timeout: .milliseconds((deadline - Clock.monotonic).milliseconds))
      if case .prepare = step { return answer }
      if answer != nil || step == .finish { return answer }
      // A file with other keys breaks the channel for a moment.
      try? await Task.sleep(for: .milliseconds(200))
    }
    return nil
  }

  // MARK: Taking part

  func answer(_ step: JointReloadStep, _ id: UInt64, from leader: NodeName, _ reloader: any ConfigurationControl) async
    -> ChannelAnswer
  {
    do {
      guard var answer = try await take(step, id, leader, reloader) else { return .recorded(digest: 0) }
      (answer.changes, answer.warnings) = (answer.changes.fittingFrame, answer.warnings.fittingFrame)
      return .reloaded(answer)
    } catch {
      return .refusal(Refusal(.conflict, "\(error)", lines: (error as? Refusal)?.body.lines?.fittingFrame))
    }
  }

  private func take(_ step: JointReloadStep, _ id: UInt64, _ leader: NodeName, _ reloader: any ConfigurationControl)
    async throws -> APIReloadAnswer?
  {
    switch step {
    case .prepare(let isForced):
      await releaseEndedPart(for: leader)
      let file = try contents()
      if let part, part.leader != leader, Clock.monotonic < part.since + Self.reservation,
        part.leader == node || cluster?.peers.connected.contains(part.leader) == true
      {
        throw Refusal(.unavailable, "\(part.leader) is running another reload of all members (try again)")
      }
      part = Part(id: id, leader: leader, file: file)
      return try await reloader.load(file, ReloadTerms(.check, judge: RiskJudge(.reload, isForced: isForced)))
        .answer()
    case .commit(let by):
      let known = try known(id)
      guard known.revert == nil else { throw Refusal(.conflict, "the reload was rolled back") }
      let task = known.commit ?? Task { try await Self.apply(known.file, by: by, reloader) }
      part?.commit = task
      return try await task.value.outcome.answer()
    case .revert:
      let known = try known(id)
      let task =
        known.revert
        ?? Task {
          guard let applied = try? await known.commit?.value else { return }
          guard let before = applied.before else {
            throw Refusal(
              .conflict, "its agent cannot undo the reload automatically (run afloat config rollback on that member)")
          }
          _ = try await Self.apply(before, by: "\(leader), to roll back a reload", reloader)
          // The file on the disk stays as it is, so `status` warns of it.
          await reloader.noteRefusal(
            Refusal(.conflict, "reload --all was rolled back because it failed on another member"))
        }
      part?.revert = task
      try await task.value
    case .finish: if part?.id == id { part = nil }
    }
    return nil
  }

  /// A leader that has restarted or lost its connection sends no `finish`.
  private func releaseEndedPart(for leader: NodeName) async {
    guard let held: Part = part, held.leader != leader, held.leader != node else { return }
    let answer: ChannelAnswer? = await cluster?.peers.request(
      Command.confirmReloadEnded, of: held.leader, timeout: .seconds(2))
    if case .recorded? = answer, part?.id == held.id { part = nil }
  }

  /// Throws only if nothing has changed.
  private static func apply(_ file: FileContents, by: String, _ reloader: any ConfigurationControl) async throws
    -> Applied
  {
    let before = await reloader.acceptedFile()
    do {
      let outcome = try await reloader.load(file, ReloadTerms(.keep, judge: RiskJudge(.reload, isForced: true), by: by))
      if case .needsRestart(let refusal) = outcome { throw refusal }
      return Applied(outcome: outcome, before: before)
    } catch let refusal as Refusal where refusal.kind != .unavailable {
      await reloader.noteRefusal(refusal)
      throw refusal
    }
  }

  private func contents() throws -> FileContents {
    do throws(FileFault) { return try ConfigurationFiles.read(path) } catch {
      throw Refusal(.conflict, "cannot read \(path): \(error.cause)")
    }
  }

  /// A file with errors counts as one with the present members, so that all of them report their errors.
  private func membersNowAndNext() -> (Set<NodeName>, Set<NodeName>) {
    let now = board.configuration.cluster?.members ?? []
    let next = (try? ConfigurationFiles.load(path) { _ in node })?.configuration.cluster?.members ?? now
    return (Set(now.map(\.name)), Set(next.map(\.name)))
  }

  private func known(_ id: UInt64) throws -> Part {
    guard let part, part.id == id else {
      throw Refusal(.conflict, "its agent restarted or began another reload during this one")
    }
    return part
  }
}
