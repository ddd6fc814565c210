// A drill asks a standby to ignore its own rules for a moment, because the VIP's hook may remove them.

internal import AgentKit
internal import Control
internal import Kernel
internal import Primitives

extension NetworkMonitor {
  enum Message: Codable {
    case hookTrial(vip: String)
  }

  nonisolated func receive(_ event: PeerEvent) {
    guard case .hookTrial(let vip)? = event.message(Message.self) else { return }
    Task { await beginHookTrial(of: vip) }
  }

  func beginHookTrial(of name: String) {
    for vip in plan.cluster.vips.moving(with: name) { hookedPorts.beginTrial(of: vip.name, now: Clock.monotonic) }
  }
}

extension [VIPConfiguration] {
  /// The names of the VIPs whose move runs a hook. In a group, one VIP's hook may open the ports of all.
  var hooked: Set<String> {
    let groups: Set<String> = Set(filter { $0.onChange != nil }.compactMap(\.group))
    return Set(filter { $0.onChange != nil || $0.group.map(groups.contains) == true }.map(\.name))
  }

  func moving(with name: String) -> [VIPConfiguration] {
    let group: String? = first { $0.name == name }?.group
    return filter { $0.name == name || group != nil && $0.group == group }
  }
}
