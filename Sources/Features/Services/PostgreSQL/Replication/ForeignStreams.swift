// Finds the streams that use a member's name and slot, but go to another server than the member's own.
// The proof is a WAL sender that streams before and after a probe in which the member's own server had no WAL receiver.

package import Primitives

package struct ForeignStreams: Sendable {
  private struct Sender {
    var node: NodeName
    var seenAt: Instant
    var isForeign: Bool = false
  }

  /// By process ID. A sender stays foreign until it ends, because the member's own receiver keeps trying to connect.
  private var senders: [Int32: Sender] = [:]

  package init() {}

  /// The members whose names a foreign stream uses.
  package var nodes: [NodeName] { Set(senders.values.filter(\.isForeign).map(\.node)).sorted() }

  package func contains(_ sender: Int32) -> Bool { senders[sender]?.isForeign == true }

  /// - Parameter streaming: the members' streams by the process ID of their senders, from a query that ended at `now`.
  /// - Parameter withoutReceiver: the start of each member's last probe, if that found no receiver and ended before the query.
  package mutating func update(streaming: [Int32: NodeName], withoutReceiver: [NodeName: Instant], now: Instant) {
    senders = streaming.reduce(into: [:]) { [known = senders] all, stream in
      var sender =
        known[stream.key].flatMap { $0.node == stream.value ? $0 : nil } ?? Sender(node: stream.value, seenAt: now)
      if let probedAt = withoutReceiver[sender.node], probedAt > sender.seenAt { sender.isForeign = true }
      all[stream.key] = sender
    }
  }
}
