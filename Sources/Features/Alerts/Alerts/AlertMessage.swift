// The messages between the alert desks of a cluster. Fields and cases may be added; older versions skip the whole message.

internal import Primitives

package struct AlertMessage: Codable, Equatable, Sendable {
  enum Body: Codable, Equatable, Sendable {
    case report(DeskReport)
    /// A page of the origin's facts. They are complete when their digest is this one.
    case facts([Fact], digest: UInt64)
    case records([AlertRecord])
  }

  /// These counts keep the longest message within a frame of the channel.
  static let factsPerPage = 32
  static let recordsPerPage = 5

  var origin: NodeName
  /// The origin's working links. A peer passes the message on to its other peers.
  var linked: [NodeName]
  var body: Body
  /// For the dates in a page of records.
  var ages: [Timeline.Age]?
}

struct DeskReport: Codable, Equatable, Sendable {
  /// Rises with each report, so that a relayed copy cannot replace a newer one.
  var stamp: Int64 = 0
  /// The node with the lowest one writes the ledger. Nil while a node starts, so a crash loop holds nothing up.
  var seniority: Int64?
  var factsDigest: UInt64
  var ledgerDigest: UInt64
  /// These nodes should send their facts again.
  var lacks: [NodeName]
  var duties: [String: Duty]
}

/// One node's standing with one receiver.
struct Duty: Codable, Equatable, Sendable {
  var kinds: [String]
  /// The stamp of the last failure, which puts the node at the end of the line of senders.
  var failedAt: Int64?
  var isSending = false
  /// Failures since the cluster last reached the receiver.
  var failures = 0
  /// The cause of this node's last failure, until it succeeds.
  var fault: String?
  /// The receiver gave it with that failure. It binds all nodes.
  var advice: RetryAdvice?
  var sent = 0
}
