// The steps of a tcp check: each one sends its words, and waits for the expected ones.

internal import Control
internal import Health
internal import Primitives

extension HealthProbe {
  private var expected: [UInt8] {
    if stepIndex > 0 { steps[stepIndex - 1].expect } else if case .tcp(_, let first) = kind { first } else { [] }
  }

  /// For a failure of a check with several steps.
  var stepWords: String { steps.isEmpty ? "" : " (at expect step \(stepIndex + 1))" }

  /// Begins each step whose predecessor has its answer. An outcome if sending fails.
  mutating func takeSteps() -> CheckOutcome? {
    if case .database(let database, let user) = kind {
      for words in DatabaseGreeting(database, user: user).laterMessages(after: received).dropFirst(stepIndex) {
        stepIndex += 1
        request += session?.seal(words) ?? words
      }
    }
    while stepIndex < steps.count, let end = Self.end(of: expected, in: received[...]) {
      let words = steps[stepIndex].send
      stepIndex += 1
      // The rest of an earlier answer must not pass for the answer to new words.
      received.removeFirst(words.isEmpty ? end : received.count)
      if !words.isEmpty { request += session?.seal(words) ?? words }
    }
    return send()
  }

  func judge(_ ended: Bool, _ now: Instant) -> CheckOutcome? {
    if Self.contains(received[...], expected) { return .success("answered in \(Self.words(now - started))") }
    if !ended { return nil }
    return received.isEmpty
      ? .failure("the connection was closed before a response\(stepWords)") : unexpected(received[...])
  }

  /// Any word that the check sends may be a password, except the command at the start of a step.
  func unexpected(_ response: ArraySlice<UInt8>) -> CheckOutcome {
    let sent: [ArraySlice<UInt8>] = ([message] + steps.map(\.send)).flatMap { $0.split { $0 <= 32 }.dropFirst() }
    return .failure("unexpected response\(stepWords): \(Excerpt.of(response, hiding: sent))")
  }

  static func contains(_ bytes: ArraySlice<UInt8>, _ part: [UInt8]) -> Bool { end(of: part, in: bytes) != nil }

  private static func end(of part: [UInt8], in bytes: ArraySlice<UInt8>) -> Int? {
    guard let first = part.first else { return bytes.startIndex }
    return bytes.indices.first { bytes[$0] == first && bytes[$0...].starts(with: part) }.map { $0 + part.count }
  }
}
