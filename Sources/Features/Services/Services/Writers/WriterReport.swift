// The one message about a pool with `balance: one`, and the record that it spreads. Their shapes are the wire format.

package import Primitives

/// The choice of a writer. Every member keeps the record with the highest term that it has seen.
package struct WriterRecord: Hashable, Codable, Sendable {
  package var term: Term
  /// The server's address as the file writes it, so that a renamed server stays the writer.
  package var server: String
  package var cause: String
  package var unixMilliseconds: Int64

  package init(term: Term, server: String, cause: String, unixMilliseconds: Int64) {
    (self.term, self.server, self.cause, self.unixMilliseconds) = (term, server, cause, unixMilliseconds)
  }
}

/// One member's view of one server.
package enum WriterVerdict: String, Codable, Sendable {
  case up, down
  /// It is drained, in maintenance, or has weight 0.
  case leaving
  /// It has had no check yet.
  case unknown
}

package struct WriterReport: Equatable, Codable, Sendable {
  /// A request for a lease. The lease counts from `sentAt`, on the clock of the member that asks.
  package struct Request: Equatable, Codable, Sendable {
    /// Differs after each start of the agent.
    package var life: UInt64
    package var sentAt: Instant
  }

  package var record: WriterRecord?
  /// The sender's balancer has confirmed that it has no connection to any other server than the record's.
  package var isFenced: Bool
  /// Nil while the sender's balancer does not report.
  package var request: Request?
  /// The receiver's last request, if the sender grants it for the record's server.
  package var grant: Request?
  /// By the servers' addresses. Nil while the sender's balancer does not report.
  package var verdicts: [String: WriterVerdict]?
}
