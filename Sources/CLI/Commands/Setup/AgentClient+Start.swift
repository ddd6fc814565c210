// systemd reports the agent as started once its children work, which may be a moment before its socket is open.

internal import APIModel
internal import Kernel
internal import Primitives

extension AgentClient {
  func statusOfStartedAgent() throws -> APIStatus {
    let deadline = Clock.monotonic + timeout
    while isAbsent, Clock.monotonic < deadline { Terminal.pause(.milliseconds(50)) }
    return try get(Endpoints.status)
  }
}
