// The newest view of this node, written by the supervisor's thread, read by the API and by whoever follows changes.

package import AgentKit
internal import Synchronization

package final class StateBoard: Sendable {
  private let state = Mutex(NodeView())
  private let followers = Followers()

  package init() {}

  package var view: NodeView { state.withLock { $0 } }

  package func update(_ change: (inout NodeView) -> Void) {
    refresh {
      change(&$0)
      return true
    }
  }

  /// As `update`, but the view's revision grows only if `change` returns true.
  func refresh(_ change: (inout NodeView) -> Bool) {
    state.withLock { if change(&$0) { $0.revision += 1 } }
    followers.wake()
  }

  /// Yields after each update; bursts are merged.
  package func changes() -> AsyncStream<Void> { followers.add() }
}
