// The content of a file for TLS that need not be on the disk, so that `apply` can compare two versions of it.

package struct TLSFileFacts: Sendable {
  /// Of its server certificate, if that is valid now.
  package var names: [String] = []
  package var hasExpired = false
  /// By the hash of the issuer's name: the Unix time of its newest list, and the serial numbers in that list.
  package var revocations: [UInt: (issued: Int64, serials: Set<String>)] = [:]

  package init() {}
}

package protocol TLSFileReader: Sendable {
  /// `entry` is the name of a file that is found through its directory. Its ending decides whether it is served.
  func facts(of bytes: [UInt8], entry: String?) -> TLSFileFacts
  /// For each file: whether its chain leads to a root of the system.
  func arePubliclyTrusted(_ files: [[UInt8]]) -> [Bool]
}
