// A password as PostgreSQL stores it: `SCRAM-SHA-256$ITERATIONS:SALT$STOREDKEY:SERVERKEY` (RFC 5802, RFC 5803).

internal import Cryptography
internal import FoundationEssentials

enum PasswordVerifier {
  private typealias Words = (UInt64, UInt64, UInt64, UInt64)

  /// A verifier with more iterations counts as another password, because a check must not take seconds.
  private static let maximumIterations: Int = 1_000_000

  static func matches(_ verifier: String, password: String) -> Bool {
    let parts: [String] = verifier.split { $0 == "$" || $0 == ":" }.map(String.init)
    guard parts.count == 5, parts[0] == "SCRAM-SHA-256", let iterations = Int(parts[1]),
      (1...maximumIterations).contains(iterations), let salt = Data(base64Encoded: parts[2]),
      let serverKey = Data(base64Encoded: parts[4])
    else { return false }
    let key: AuthenticationKey = AuthenticationKey(bytes: Array(password.utf8))
    var block: SHA256Digest = (Array(salt) + [0, 0, 0, 1]).withUnsafeBytes(key.digest)
    var salted: Words = words(of: block)
    for _ in 1..<iterations {
      block = block.withUnsafeBytes(key.digest)
      let next: Words = words(of: block)
      salted = (salted.0 ^ next.0, salted.1 ^ next.1, salted.2 ^ next.2, salted.3 ^ next.3)
    }
    let saltedKey: AuthenticationKey = withUnsafeBytes(of: salted) { AuthenticationKey(bytes: $0) }
    return Array("Server Key".utf8).withUnsafeBytes(saltedKey.digest).bytes == Array(serverKey)
  }

  private static func words(of digest: SHA256Digest) -> Words {
    digest.withUnsafeBytes { $0.loadUnaligned(as: Words.self) }
  }
}
