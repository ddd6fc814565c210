// Two drains that are typed at the same moment on two nodes must not both be admitted by `max_draining`. So a node decides about a
// drain only while a majority of the voters leaves the decision to it; each of them tells the drains that it knows of. Two
// majorities share a voter, which knows the first drain when the second is decided.

package import APIModel
package import AgentKit
internal import Control
internal import Fitness
internal import Intents
internal import Kernel
package import Primitives

/// The promises of one voter about drains.
struct DrainTurn: Sendable {
  /// Longer than a decision takes: the others have five seconds to record it.
  static let length = TimeSpan.seconds(12)

  private var id: UInt64 = 0
  private var until = Instant(nanoseconds: 0)

  /// False while another decision is under way.
  mutating func begin(_ id: UInt64, now: Instant) -> Bool {
    guard self.id == id || now >= until else { return false }
    self.id = id
    until = now + Self.length
    return true
  }

  mutating func end(_ id: UInt64) { if self.id == id { until = Instant(nanoseconds: 0) } }
}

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
    // A drain that is only checked, or forced, or recorded already, needs no turn.
    let node = request.node.flatMap { NodeName($0) }
    let isThere = node.map { view.all[$0] != nil } ?? false
    guard request.check != true, request.force != true, !isThere else {
      return try await decideDrain(request, from: origin)
    }
    let voters: [NodeName] = voterSet.names
    guard voters.count >= 3 else { return try await decideDrain(request, from: origin) }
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
      // Where no majority answers, each side decides for itself.
      if 2 * known.count > voters.count || 2 * votes.count <= voters.count {
        for part in known where !part.registers.isEmpty {
          try await cluster.overrides.update { _ = try $0.admit(part) }
        }
        return try await decideDrain(request, from: origin)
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
    reports[voter].map { Clock.monotonic - $0.at <= DrainProgress.freshFor } ?? false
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
