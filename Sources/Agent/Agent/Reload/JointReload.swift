// `reload --all`: every member checks its own file, then all apply the bytes that they checked. If one fails at that, all go back.
// The asked member leads, and each member takes part in one such reload at a time.

internal import APIModel
package import AgentKit
internal import Control
internal import Kernel
internal import Primitives
internal import Settings

package actor JointReload: AgentPart {
  package enum Command: Codable, Sendable {
    /// One step of a reload of all members.
    case reload(id: UInt64, JointReloadStep)
  }

  /// After this long a member takes part in another reload, although the leader has not finished.
  private static let reservation = TimeSpan.seconds(120)
  private static let answerTime = TimeSpan.seconds(15)
  /// An answer has to fit into one frame of the channel; further lines are dropped, longer ones cut.
  private static let maximumLineCount = 50
  private static let maximumLineLength = 400

  private struct Part {
    let id: UInt64
    let leader: NodeName
    let file: FileContents
    let since = Clock.monotonic
    var commit: Task<Reloader.Applied, any Error>?
    var revert: Task<Void, any Error>?
  }

  private let node: NodeName
  private let reloader: Reloader
  /// Nil on a node that is no member.
  private let cluster: Cluster?
  private var part: Part?
  private var isLeading = false

  init(node: NodeName, reloader: Reloader, cluster: Cluster?) {
    self.node = node
    self.reloader = reloader
    self.cluster = cluster
  }

  package nonisolated func addRoutes(to table: any RouteTable, _ agent: any RunningAgent) {
    table.post(Endpoints.reloadAll) { request, _ in try await self.reloadAll(request) }
  }

  package nonisolated func receive(_ event: PeerEvent) {
    guard case (.reload(let id, let step), let reply)? = event.command(Command.self) else { return }
    reply.send(after: { await self.answer(step, id, from: event.peer) })
  }

  // MARK: Leading

  func reloadAll(_ request: APIJointReloadRequest) async throws -> APIJointReloadAnswer {
    guard cluster != nil else {
      throw Refusal(.conflict, "this node is not a member of a cluster (use afloat reload without --all)")
    }
    guard !isLeading else { throw Refusal(.unavailable, "another reload of all members is under way") }
    isLeading = true
    defer { isLeading = false }
    let (now, next) = await reloader.membersNowAndNext()
    let members = now.intersection(next).union([node]).sorted()
    let id = UInt64.random(in: 0 ... .max)
    // A task of its own goes on when the client leaves.
    let result = await Task { try await self.lead(request, id, members) }.result
    _ = await round(.finish, id, members)
    let answers = Dictionary(uniqueKeysWithValues: try result.get().accepted.map { ($0.key.text, $0.value) })
    return APIJointReloadAnswer(
      applied: request.check != true, members: answers, skipped: now.symmetricDifference(next).sorted().map(\.text))
  }

  private func lead(_ request: APIJointReloadRequest, _ id: UInt64, _ members: [NodeName]) async throws
    -> JointReloadRound
  {
    let checked = await round(.prepare(isForced: request.force == true), id, members)
    if let refusal = checked.refusal(allowsDifferent: request.allowDifferent == true) { throw refusal }
    if request.check == true { return checked }
    let applied = await round(.commit(by: "\(request.by ?? "an operator") on \(node), for all members"), id, members)
    guard applied.faults.isEmpty else { throw applied.refusal(after: await round(.revert, id, members)) }
    return applied
  }

  private func round(_ step: JointReloadStep, _ id: UInt64, _ members: [NodeName]) async -> JointReloadRound {
    let asked = members.map { member in (member, Task { await self.ask(member, step, id) }) }
    var answers: [NodeName: ChannelAnswer] = [:]
    for (member, task) in asked { answers[member] = await task.value }
    return JointReloadRound(members: members, answers: answers)
  }

  private func ask(_ member: NodeName, _ step: JointReloadStep, _ id: UInt64) async -> ChannelAnswer? {
    guard member != node else { return await answer(step, id, from: node) }
    if let report = cluster?.reports[member]?.report, report.reloadsJointly != true {
      return .refusal(
        Refusal(.conflict, "its version lacks reload --all (upgrade it, or run afloat reload on each member)"))
    }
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

  func answer(_ step: JointReloadStep, _ id: UInt64, from leader: NodeName) async -> ChannelAnswer {
    do {
      guard var answer = try await take(step, id, leader) else { return .recorded(digest: 0) }
      (answer.changes, answer.warnings) = (Self.shortened(answer.changes), Self.shortened(answer.warnings))
      return .reloaded(answer)
    } catch {
      return .refusal(Refusal(.conflict, "\(error)", lines: (error as? Refusal)?.body.lines.map(Self.shortened)))
    }
  }

  private func take(_ step: JointReloadStep, _ id: UInt64, _ leader: NodeName) async throws -> APIReloadAnswer? {
    switch step {
    case .prepare(let isForced):
      let file = try await reloader.contents()
      if let part, part.leader != leader, Clock.monotonic < part.since + Self.reservation,
        part.leader == node || cluster?.peers.connected.contains(part.leader) == true
      {
        throw Refusal(.unavailable, "\(part.leader) is running another reload of all members (try again)")
      }
      part = Part(id: id, leader: leader, file: file)
      return try await reloader.check(file, isForced: isForced ?? true)
    case .commit(let by):
      let known = try known(id)
      guard known.revert == nil else { throw Refusal(.conflict, "the reload was rolled back") }
      let task = known.commit ?? Task { [reloader] in try await reloader.apply(known.file, by: by) }
      part?.commit = task
      return try await task.value.answer.get()
    case .revert:
      let known = try known(id)
      let task =
        known.revert
        ?? Task { [reloader] in
          guard let applied = try? await known.commit?.value else { return }
          try await reloader.revert(to: applied.before, for: leader)
        }
      part?.revert = task
      try await task.value
    case .finish: if part?.id == id { part = nil }
    }
    return nil
  }

  private func known(_ id: UInt64) throws -> Part {
    guard let part, part.id == id else {
      throw Refusal(.conflict, "its agent has restarted or joined another reload meanwhile")
    }
    return part
  }

  private static func shortened(_ lines: [String]) -> [String] {
    let rest = lines.count - maximumLineCount
    return lines.prefix(maximumLineCount).map { String($0.prefix(maximumLineLength)) }
      + (rest > 0 ? ["and \(rest) more"] : [])
  }
}
