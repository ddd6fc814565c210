// A joined server knows nothing of the members' requests and blocks, so its empty lists would mislead.

internal import APIModel
internal import Kernel

extension AgentClient {
  /// For a command about all members. On a joined server it fails, or warns if that server has listeners of its own.
  func checkScope(of command: String) throws {
    // Other nodes refuse this question.
    do { _ = try ask(Endpoints.membership) } catch ClientFault.refused { return }
    let remedy: String = "(run `afloat \(command)` on a core member)"
    if try get(Endpoints.listeners).isEmpty {
      throw CommandFailure("this server has no listeners, and knows nothing of the members' clients \(remedy)")
    }
    Terminal.write("afloat: warning: this covers only this server's own listeners \(remedy)\n", toError: true)
  }
}
