// One line of the event log, as the elector reports it.

package import Primitives

package struct ElectorEvent: Codable, Equatable, Sendable {
  package enum Kind: String, Codable, Sendable {
    case vipGained, vipLost, vipAddressFailed, memberAlive, memberSuspect, memberDead, handoverDone, warning
    /// Members that are heard otherwise are not heard on the interface; they have been heard there for a while again.
    case pathLost, pathBack
    case connectionsEnded
  }
  package var kind: Kind
  /// VIP, member or interface.
  package var subject: String
  package var cause: String
  package var unixNanoseconds: Int64
  /// Times of the steps in words → nanoseconds ("detect", "decide", "activate"), where there were any.
  package var steps: [String: Int64]
  /// Of `connectionsEnded`.
  package var count: Int?
  /// Of a gain or loss that may be a false alarm: the opposite event would follow within this time.
  package var revertsWithin: TimeSpan?

  package init(kind: Kind, subject: String, cause: String, unixNanoseconds: Int64, steps: [String: Int64] = [:]) {
    self.kind = kind
    self.subject = subject
    self.cause = cause
    self.unixNanoseconds = unixNanoseconds
    self.steps = steps
  }
}
