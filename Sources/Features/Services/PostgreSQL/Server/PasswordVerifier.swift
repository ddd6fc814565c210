// A password as PostgreSQL stores it: `SCRAM-SHA-256$ITERATIONS:SALT$STOREDKEY:SERVERKEY` (RFC 5802, RFC 5803).

internal import Cryptography
internal import FoundationEssentials

enum PasswordVerifier {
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
    var salted: SIMD4<UInt64> = .zero
    for _ in 0..<iterations {
      salted ^= block.withUnsafeBytes { $0.loadUnaligned(as: SIMD4<UInt64>.self) }
      block = block.withUnsafeBytes(key.digest)
    }
    let saltedKey: AuthenticationKey = withUnsafeBytes(of: salted) { AuthenticationKey(bytes: $0) }
    return Array("Server Key".utf8).withUnsafeBytes(saltedKey.digest).bytes == Array(serverKey)
  }
}
