// A recent failed handshake for a name that a client chose. It ejects no server, so only a warning tells its cause.

internal import Primitives
internal import Synchronization

final class NameFailures: Sendable {
  private static let span = TimeSpan.seconds(60)
  private let last = Mutex<(words: String, at: Instant)?>(nil)

  /// A warning stays for its whole span, so that clients cannot flood the log with new ones.
  func note(now: Instant, _ words: () -> String) {
    guard warning(now: now) == nil else { return }
    let text = words()
    last.withLock { $0 = (text, now) }
  }

  func warning(now: Instant) -> String? {
    guard let last = last.withLock({ $0 }), now - last.at < Self.span else { return nil }
    return last.words
  }
}
