// The port to the newest part of this node's log of events.

package import APIModel
internal import Control

package protocol EventSource: Sendable {
  /// Oldest first, at most `limit`, not older than `since`.
  func newest(_ limit: Int, since: APITime?) -> [APIEvent]
  /// The kept events behind a cursor, and the next cursor. A cursor counts the events since the agent's start, from 0.
  func events(after cursor: Int) -> (events: [APIEvent], cursor: Int)
  /// Yields after new events; bursts are merged.
  func changes() -> AsyncStream<Void>
}
