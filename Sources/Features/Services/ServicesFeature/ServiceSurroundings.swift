// The calls that a service's lane makes to the rest of the agent.

package import Control
package import Intents
package import Primitives
package import Services

/// The rest of the agent, as a service sees it. Nothing here may wait.
package struct ServiceSurroundings: Sendable {
  package var send: @Sendable (_ service: String, ServiceMessage, _ to: NodeName, VoteMark) -> Void
  /// The elector goes by it from now on.
  package var wish: @Sendable (ServiceWish) -> Void
  /// For the log of events.
  package var record: @Sendable (_ kind: String, _ service: String, _ cause: String) -> Void
  /// The ports are behind the fence, so that this node may lead.
  package var isFenced: @Sendable (_ service: String) -> Bool
  /// Something changed that others are to know.
  package var changed: @Sendable () -> Void
  /// See `NodeControls.resetClients`. This one waits, so it has a queue of its own.
  package var resetClients: @Sendable (_ service: String, _ outgoing: Bool) -> Void
  /// See `NodeControls.setPrimary`.
  package var setPrimary: @Sendable (_ service: String, Bool) -> Void = { _, _ in }
  /// Ends this pause for all members, unless a later one has replaced it.
  package var endPause: @Sendable (_ service: String, PauseIntent) -> Void

  package init(
    send: @escaping @Sendable (_ service: String, ServiceMessage, _ to: NodeName, VoteMark) -> Void,
    wish: @escaping @Sendable (ServiceWish) -> Void,
    record: @escaping @Sendable (_ kind: String, _ service: String, _ cause: String) -> Void,
    isFenced: @escaping @Sendable (_ service: String) -> Bool, changed: @escaping @Sendable () -> Void = {},
    resetClients: @escaping @Sendable (_ service: String, _ outgoing: Bool) -> Void = { _, _ in },
    endPause: @escaping @Sendable (_ service: String, PauseIntent) -> Void = { _, _ in }
  ) {
    self.endPause = endPause
    self.resetClients = resetClients
    self.send = send
    self.wish = wish
    self.record = record
    self.isFenced = isFenced
    self.changed = changed
  }
}
