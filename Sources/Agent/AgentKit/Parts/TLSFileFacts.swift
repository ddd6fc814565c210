// The content of a file for TLS that need not be on the disk, so that `apply` can compare two versions of it.

package struct TLSFileFacts: Sendable {
  /// Of its server certificate, if that is valid now.
  package var names: [String] = []
  package var hasExpired = false
  /// By the hash of the issuer's name: the Unix time of its newest list, and the serial numbers in that list.
  package var revocations: [UInt: (issued: Int64, serials: Set<String>)] = [:]

  package init() {}

  /// The revoked serial numbers that `next` admits again; nil stands for no `client_crl`. An authority may drop entries from a newer
  /// list. If the file has no list of that authority, all its clients are refused.
  package func readmitted(by next: TLSFileFacts?) -> [String] {
    revocations.flatMap { issuer, list -> Set<String> in
      guard let next else { return list.serials }
      guard let other = next.revocations[issuer], other.issued <= list.issued else { return [] }
      return list.serials.subtracting(other.serials)
    }.sorted()
  }
}

package protocol TLSFileReader: Sendable {
  /// `entry` is the name of a file that is found through its directory. Its ending decides whether it is served.
  func facts(of bytes: [UInt8], entry: String?) -> TLSFileFacts
  /// Of the revocation list that the balancer uses for this path. The file may be older, damaged or gone.
  func factsInUse(ofList path: String) async -> TLSFileFacts
  /// For each file: whether its chain leads to a root of the system.
  func arePubliclyTrusted(_ files: [[UInt8]]) -> [Bool]
}
