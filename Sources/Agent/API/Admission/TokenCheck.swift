// Judges the Authorization header, and limits guessing by source address. Tokens are compared as digests, in constant time.

internal import Cryptography
package import Primitives

package struct TokenCheck: Sendable {
  package enum Outcome: Equatable, Sendable {
    case absent, right, readOnly, wrong
    case barred(seconds: Int64)
  }

  /// Different wrong tokens of one source in one period. A client that repeats an outdated token is not guessing.
  package static let maximumGuesses = 10
  package static let period = TimeSpan.seconds(60)
  /// Further sources share one account.
  package static let maximumSources = 1_024
  /// A token of this length cannot be guessed. It passes a bar, which a stranger behind the same address may have caused.
  private static let safeByteCount = 32

  private var digests: [SHA256Digest] = []
  private var readDigests: [SHA256Digest] = []
  private var guesses: [IPAddress?: [SHA256Digest]] = [:]
  private var periodEnd = Instant(nanoseconds: 0)

  package init() {}

  /// True if an earlier token is no longer valid.
  package mutating func take(_ tokens: [[UInt8]], readOnly: [[UInt8]] = []) -> Bool {
    let (next, nextRead) = (tokens.map(SHA256Digest.of), readOnly.map(SHA256Digest.of))
    defer { (digests, readDigests) = (next, nextRead) }
    return !digests.allSatisfy(next.contains) || !readDigests.allSatisfy(nextRead.contains)
  }

  package mutating func judge(_ authorization: String?, from source: IPAddress, now: Instant) -> Outcome {
    // Another scheme may be meant for a proxy in front.
    let parts = (authorization ?? "").split(separator: " ", maxSplits: 1)
    guard parts.count == 2, parts[0].lowercased() == "bearer" else { return .absent }
    let token = Array(parts[1].utf8.drop { $0 == UInt8(ascii: " ") })
    let digest = SHA256Digest.of(token)
    let right: Outcome? = digests.contains(digest) ? .right : readDigests.contains(digest) ? .readOnly : nil
    if let right, token.count >= Self.safeByteCount { return right }
    if now >= periodEnd || guesses.isEmpty { (guesses, periodEnd) = ([:], now + Self.period) }
    let account = guesses[source] != nil || guesses.count < Self.maximumSources ? source : nil
    let earlier = guesses[account] ?? []
    guard earlier.count < Self.maximumGuesses else {
      return .barred(seconds: (periodEnd - now).milliseconds / 1_000 + 1)
    }
    if let right { return right }
    if !earlier.contains(digest) { guesses[account] = earlier + [digest] }
    return .wrong
  }
}
