// A drill asks a standby to ignore its own rules for a moment, because the VIP's hook may remove them.

internal import AgentKit
internal import Control
internal import Grading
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
    checks.withState { $0.beginHookTrial(of: name, now: Clock.monotonic) }
  }
}
