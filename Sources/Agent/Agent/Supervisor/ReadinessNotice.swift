// Tells systemd that the agent is ready. A command may follow `systemctl start` at once, so the notice waits for the API too.

internal import Kernel
internal import Synchronization

final class ReadinessNotice: Sendable {
  private let manager: ServiceManager
  private let state: Mutex<(status: String?, isListening: Bool)> = Mutex((nil, false))

  init(to manager: ServiceManager) { self.manager = manager }

  func noteChildren(_ status: String) {
    state.withLock { if $0.isListening { manager.ready(status) } else { $0.status = status } }
  }

  func noteAPI() {
    state.withLock {
      $0.isListening = true
      if let status: String = $0.status { manager.ready(status) }
    }
  }
}
