// Writes each move of a VIP to another member into this member's event log, and each holder's cause into its status, so that an
// operator may ask any member.

internal import AgentKit
internal import Control
internal import Kernel
internal import Primitives

actor MoveRecorder: AgentPart, ClusterReading {
  enum Message: Codable {
    /// The sender has become the holder, or is the holder and has just connected. The causes are by VIP.
    case vipsGained([String: String])
  }

  /// Longer causes are cut, so that those of all VIPs fit a frame of the channel.
  private static let maximumCauseByteCount: Int = 150

  nonisolated let cluster: Cluster
  private var tracker: MoveTracker

  init(_ cluster: Cluster) {
    self.cluster = cluster
    tracker = MoveTracker(node: cluster.plan.node)
  }

  func step(_ step: inout ClusterStep) { carryOut(tracker.observe(controls.view.elector?.vips, now: Clock.monotonic)) }

  func receive(_ event: PeerEvent) {
    if case .disconnected = event.kind { tracker.lose(event.peer) }
    if case .connected = event.kind { sendCauses(to: event.peer) }
    guard case .vipsGained(let causes)? = event.message(Message.self) else { return }
    for (vip, cause) in causes.sorted(by: { $0.key < $1.key }) {
      carryOut(tracker.hear(vip: vip, from: event.peer, cause: Self.cut(cause), now: Clock.monotonic))
    }
  }

  func contribute(to sources: inout APISources) {
    for (index, vip) in (sources.view.elector?.vips ?? []).enumerated() {
      sources.view.elector?.vips[index].cause = tracker.cause(of: vip)
    }
  }

  /// A member that has just started has missed the announcements.
  private func sendCauses(to peer: NodeName) {
    var causes: [String: String] = [:]
    for vip in controls.view.elector?.vips ?? [] where vip.holder == plan.node {
      causes[vip.name] = Self.cut(tracker.cause(of: vip))
    }
    if !causes.isEmpty { peers.send(Message.vipsGained(causes), to: peer) }
  }

  private func carryOut(_ effects: [MoveTracker.Effect]) {
    var gained: [String: String] = [:]
    for effect in effects {
      switch effect {
      case .announce(let vip, let cause): gained[vip] = Self.cut(cause)
      case .record(let vip, let cause): controls.record("vip_moved", subject: vip, cause: cause)
      }
    }
    if !gained.isEmpty { peers.send(Message.vipsGained(gained), to: nil) }
  }

  private static func cut(_ cause: String) -> String {
    String(decoding: cause.utf8.prefix(maximumCauseByteCount), as: UTF8.self)
  }
}
