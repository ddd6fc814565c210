// The metrics of shares and of the tunnel.

internal import APIModel
internal import AgentKit
internal import Control

extension MetricsText {
  mutating func addSteering(_ sources: APISources) {
    let shares = sources.shown.shares.sorted { $0.key < $1.key }.flatMap { vip, shares in
      shares.map { (labels: [("vip", vip), ("member", $0.node)], member: $0) }
    }
    if !shares.isEmpty {
      self.each("steering_ready", .gauge, "1 while the member gets new connections of the VIP.", shares, \.labels) {
        $0.member.ready ? 1 : 0
      }
      self.each("steering_share", .gauge, "The member's share of the VIP.", shares, \.labels) { $0.member.share }
      self.each("steering_connections", .gauge, "Open connections at the VIP's listeners.", shares, \.labels) {
        $0.member.connections
      }
    }
    guard let status = sources.view.elector?.steering else { return }
    family("steering_accepted_total", .counter, "SYNs that this node has accepted for the VIP.")
    for (name, vip) in status.vips.sorted(by: { $0.key < $1.key }) {
      sample("steering_accepted_total", [("vip", name)], "\(vip.acceptedCount)")
    }
    family("steering_frames_total", .counter, "Frames of the tunnel that found no connection or were dropped.")
    for (kind, count) in status.counters.sorted(by: <) { sample("steering_frames_total", [("kind", kind)], "\(count)") }
    one("steering_unreachable_members", .gauge, "Voters that respond to no probe.", [], "\(status.unreachable.count)")
  }
}
