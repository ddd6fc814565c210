// Collects the voters' grants of the `DrainTurn` over the channel, and grants this member's.

package import APIModel
package import AgentKit
internal import Control
internal import Drains
internal import Fitness
internal import Intents
internal import Kernel
package import Primitives

extension DrainController {
  package enum Command: Codable, Sendable {
    /// Let the sender alone decide about drains until it says `endDrainTurn` with the same number.
    case beginDrainTurn(UInt64)
  }

  package enum Message: Codable {
    /// The sender has decided about a drain.
    case endDrainTurn(UInt64)
  }

  /// A voter's answer; nil if it does not answer in time, or knows nothing of turns.
  private enum Vote: Sendable { case granted(Intents), busy }

  private static let patience = TimeSpan.seconds(8)
  private static let viewPolls: Int = 30
  private static let answerTime = Duration.seconds(1)

  package func drain(_ request: APIDrainRequest, from origin: NodeName) async throws -> APIDrainAnswer {
    try await drain(request, try change(for: request, from: origin))
  }

  package func drain(forRun request: APIDrainRequest) async throws {
    var change: DrainChange = try change(for: request, from: plan.node)
    change.isFromRun = true
    _ = try await drain(request, change)
  }

  private func drain(_ request: APIDrainRequest, _ change: DrainChange) async throws -> APIDrainAnswer {
    let origin: NodeName = change.origin
    // A cloud may take longer to respond than a turn lasts.
    if request.force != true, let node = NodeName(request.node ?? origin.text) {
      let held = (controls.view.elector?.vips ?? []).filter { $0.holder == node }.map(\.name)
      if !held.isEmpty {
        // This node's view lags behind a member that has just been undrained or started.
        for _ in 0..<Self.viewPolls
        where electedVIPs.map(placement).contains(where: { $0.holder == node && $0.relief == nil }) {
          try await Task.sleep(for: .milliseconds(50))
        }
        _ = try RiskJudge(.drain, subject: "cannot drain \(node)").judge(
          await parts.risks(of: .rerouting(held, to: nil)))
      }
    }
    // A drain that is only checked, or forced, or recorded already, or of an absent server, needs no turn.
    let node = request.node.flatMap { NodeName($0) }
    let isThere = node.map { view.all[$0] != nil || view.registry?.keptServer($0) != nil } ?? false
    guard request.check != true, request.force != true, !isThere else {
      return try await decideDrain(request, change)
    }
    let voters: [NodeName] = voterSet.names
    guard DrainTurn.isNeeded(voterCount: voters.count) else { return try await decideDrain(request, change) }
    let deadline = Clock.monotonic + Self.patience
    await enterDrainQueue()
    defer { leaveDrainQueue() }
    while true {
      // Hundreds of servers may ask at once. Most are refused here, and do not compete for the turn.
      if let node, view.isServer(node), view.all[node] == nil { try await admitDrain(of: node, from: origin) }
      guard Clock.monotonic < deadline else {
        throw Refusal(.unavailable, "timed out waiting for another drain request to be processed: try again")
      }
      let id = UInt64.random(in: 1 ... .max)
      let votes = await beginTurn(id, voters)
      defer { endTurn(id, voters) }
      let known = votes.compactMap { if case .granted(let intents) = $0 { intents } else { nil } }
      if DrainTurn.mayDecide(granted: known.count, responded: votes.count, voterCount: voters.count) {
        for part in known where !part.registers.isEmpty {
          try await cluster.overrides.update { _ = try $0.admit(part) }
        }
        return try await decideDrain(request, change)
      }
      // The other one goes on meanwhile.
      endTurn(id, voters)
      try await Task.sleep(for: .milliseconds(Int.random(in: 20...200)))
    }
  }

  /// One drain of this node competes for the turn at a time, or many would keep each other from a majority.
  private func enterDrainQueue() async {
    if drainQueue == nil { drainQueue = [] } else { await withCheckedContinuation { drainQueue?.append($0) } }
  }

  private func leaveDrainQueue() {
    if drainQueue?.isEmpty == false { drainQueue?.removeFirst().resume() } else { drainQueue = nil }
  }

  private func isReporting(_ voter: NodeName) -> Bool {
    reports[voter].map { Clock.monotonic - $0.at <= NodeReport.freshFor } ?? false
  }

  private func beginTurn(_ id: UInt64, _ voters: [NodeName]) async -> [Vote] {
    let own = plan.node
    return await withTaskGroup(of: Vote?.self) { group in
      for voter in voters {
        group.addTask {
          if voter == own {
            guard let drains = await self.grantTurn(id) else { return Vote.busy }
            return Vote.granted(drains)
          }
          switch await self.cluster.peers.request(Command.beginDrainTurn(id), of: voter, timeout: Self.answerTime) {
          case .drainTurn(let drains?): return Vote.granted(drains)
          case .drainTurn(nil): return Vote.busy
          // A voter that still reports is only slow, and may be deciding another drain.
          default: return await self.isReporting(voter) ? Vote.busy : nil
          }
        }
      }
      var votes: [Vote] = []
      for await vote in group { if let vote { votes.append(vote) } }
      return votes
    }
  }

  package func receive(_ event: PeerEvent) {
    if case .endDrainTurn(let turn)? = event.message(Message.self) { drainTurn.end(turn) }
    guard case (.beginDrainTurn(let turn), let reply)? = event.command(Command.self) else { return }
    let drains = grantTurn(turn)
    // The drains of servers go first, so the asker has them when it decides.
    if drains != nil { view.registry?.shareDrains(with: event.peer) }
    reply.send(.drainTurn(drains))
  }

  /// The drains that this node knows of; nil while another decision is under way.
  private func grantTurn(_ id: UInt64) -> Intents? {
    guard drainTurn.begin(id, now: Clock.monotonic) else { return nil }
    let intents = intents
    return intents.part(of: intents.drains.keys.sorted().map { IntentKey.drain(of: $0) })
  }

  private func endTurn(_ id: UInt64, _ voters: [NodeName]) {
    drainTurn.end(id)
    for voter in voters where voter != plan.node { peers.send(Message.endDrainTurn(id), to: voter) }
  }
}
