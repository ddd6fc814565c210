// Hands everything that comes from other agents to the parts, one event at a time, and answers to the requests that wait for them.

internal import AgentKit
internal import Drains
internal import Kernel
internal import Primitives

package struct PeerRouter: Sendable {
  private let cluster: Cluster
  private let parts: [any AgentPart]

  init(_ cluster: Cluster, parts: [any AgentPart]) {
    self.cluster = cluster
    self.parts = parts
  }

  /// Until the task is cancelled.
  func run() async {
    for await event in cluster.peers.events {
      let isChange: Bool = isChange(event)
      defer { if isChange { requestStep(after: event) } }
      switch event {
      case .connected(let peer, let hello): await tell(.connected(hello), from: peer)
      case .disconnected(let peer, _):
        cluster.update {
          $0.reports[peer] = nil
          $0.clockSkews.disconnect(peer)
        }
        cluster.peers.abandonRequests(of: peer)
        await tell(.disconnected, from: peer)
      case .message(let peer, let message): await receive(message, from: peer)
      }
    }
  }

  /// During a drain, each member may send ten changed reports a second.
  private func requestStep(after event: ClusterLink.Event) {
    if case .message(_, .report) = event { cluster.steps.postSpaced() } else { cluster.steps.post() }
  }

  /// Many of the parts' own messages are periodic, so a part asks for a step itself if one of them matters.
  private func isChange(_ event: ClusterLink.Event) -> Bool {
    switch event {
    case .connected, .disconnected, .message(_, .intents): return true
    case .message(let peer, .report(var report)):
      let before: NodeReport? = cluster.reports[peer]?.report
      report.clock = before?.clock
      return report != before
    case .message: return false
    }
  }

  private func receive(_ message: ChannelMessage, from peer: NodeName) async {
    switch message {
    case .hello, .keepAlive: break
    case .intents(let part): _ = await cluster.overrides.admit(part, from: peer)
    case .report(let report):
      // A report speaks for its sender only.
      guard report.node == peer else { return }
      let now = Clock.monotonic
      cluster.update { state in
        state.reports[peer] = .init(report: report, at: now)
        guard let clock = report.clock else { return }
        state.drainClock.hear(clock.drains, now: now)
        state.clockSkews.note(peer, unixNanoseconds: clock.unixNanoseconds, now: .now)
      }
      await tell(.report(report), from: peer)
    case .command(let id, let command):
      await tell(.command(command, PeerReply(to: id, of: peer, by: cluster.peers.link)), from: peer)
    // An answer passes through here, so that the messages before it have taken effect.
    case .answer(let id, let answer): cluster.peers.finish(id, of: peer, with: answer)
    case .other(let value): await tell(.message(value), from: peer)
    }
  }

  private func tell(_ kind: PeerEvent.Kind, from peer: NodeName) async {
    let event = PeerEvent(kind, from: peer)
    for part in parts { await part.receive(event) }
  }
}
