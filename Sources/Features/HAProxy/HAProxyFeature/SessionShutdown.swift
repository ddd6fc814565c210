// `shutdown sessions server` on every member, since only a VIP's holder has the server's clients.

internal import AgentKit
internal import Primitives

struct SessionShutdown: AgentPart {
  enum Command: Codable, Sendable {
    case resetTunnels(pool: String, server: String)
  }

  let context: FeatureContext

  /// Returns the members that have not confirmed.
  func reset(_ server: String, in pool: String, by user: String) async -> [String] {
    context.controls.record("sessions_reset", subject: "\(pool)/\(server)", cause: "asked by \(user)")
    context.controls.resetTunnels(of: server, in: pool)
    return await context.cluster?.peers.spread(Command.resetTunnels(pool: pool, server: server)).map(\.node.text) ?? []
  }

  func receive(_ event: PeerEvent) {
    guard case (.resetTunnels(let pool, let server), let reply)? = event.command(Command.self) else { return }
    context.controls.resetTunnels(of: server, in: pool)
    reply.send(.recorded(digest: 0))
  }
}
