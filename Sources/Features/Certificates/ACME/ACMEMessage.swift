// The agents' messages about certificates. Each node reports its state per name, and fetches a better certificate from a peer
// that reports one. Any message may be lost: reports and fetches are repeated.

package enum ACMEMessage: Codable, Equatable, Sendable {
  /// At most `NameReport.mostPerMessage`.
  case reports([NameReport])
  /// The sender asks for all reports.
  case ask
  /// The sender's configuration no longer has this name.
  case withdrawn(String)
  case fetch(String)
  /// The file with chain and key.
  case certificate(name: String, file: String)
}

package struct NameReport: Codable, Equatable, Sendable {
  /// So many reports with the longest names and causes fit a frame of the channel.
  package static let mostPerMessage = 24

  package var name: String
  /// See `NameTerms.digest`.
  var terms: UInt64
  var certificate: IssuedCertificate?
  package var attempt: Attempt?
  package var renewAt: Seconds?
  /// The cause for which the sender's last probe of the name failed.
  package var probeFault: String?
  /// True while the sender runs a job that changes the name's TXT records, and otherwise absent.
  var isPublishing: Bool?
  /// True if the node of the unfinished `attempt` has long been unreachable for the sender, and otherwise absent.
  var missesOrderer: Bool?

  var isPlausible: Bool {
    [certificate?.notBefore, certificate?.notAfter, renewAt].allSatisfy { $0?.isPlausibleTime ?? true }
  }
}
