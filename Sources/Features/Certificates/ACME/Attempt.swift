// The cluster's latest order for one name, and the wait that follows it. An attempt is on the disk as a failure before it starts,
// so an agent that crashes again and again does not use up the authority's limits.

package import Primitives

package struct OrderFailure: Error, Codable, Equatable, Sendable, CustomStringConvertible {
  package var cause: String
  /// The authority may have counted the attempt against its limits.
  package var isCounted: Bool
  /// The wait that the authority asked for.
  package var retryAfter: Seconds?

  package init(_ cause: String, isCounted: Bool = true, retryAfter: Seconds? = nil) {
    self.cause = cause
    self.isCounted = isCounted
    self.retryAfter = retryAfter
  }

  package var description: String { cause }
}

package struct Attempt: Codable, Equatable, Sendable {
  package enum Outcome: Codable, Equatable, Sendable {
    /// The order is running, or no node has noticed its interruption yet.
    case unknown
    case issued
    case failed(String)
  }

  /// A longer Retry-After counts as this.
  static let longestWait = 7 * Seconds.day
  /// Counters stop or wrap here.
  static let largestCount = 1_000
  /// The waits from the start of an interrupted order. Further interruptions count as failures, so a crash loop places four
  /// orders in its first hour. Let's Encrypt allows five failures.
  private static let waitsAfterInterruption: [Seconds] = [10, .minute, 5 * .minute]
  /// This text is part of the protocol: members recognise an interruption by it.
  private static let interrupted = Outcome.failed("the order was interrupted")

  /// See `NameTerms.digest`.
  package var terms: UInt64
  package var node: NodeName
  package var startedAt: Seconds
  package var outcome = Outcome.unknown
  /// No node orders before this time.
  package var retryAt: Seconds
  /// Orders in a row that failed although the name had passed its probe.
  var failures: Int
  /// Attempts in a row that did not get as far as an order.
  var misses: Int
  /// The orderer's place in the ranking. It advances with every failure, since the fault may lie with the node.
  var turn: Int
  /// A name that fails its probe is not ordered before this time.
  var unprobedRetryAt: Seconds
  /// Interrupted orders since the last success.
  var interruptions: Int?
  /// The fingerprint of a certificate that an operator wants replaced.
  var unwanted: UInt64?

  /// For a running order: an earlier one since the last success has brought no certificate.
  package var isRetry: Bool { failures > 1 || misses > 0 || interruptions != nil }

  /// `held` is the certificate that the order is to replace.
  init(after last: Attempt?, terms: UInt64, node: NodeName, replacing held: IssuedCertificate? = nil, now: Seconds) {
    self.terms = terms
    self.node = node
    // It must supersede the last attempt also where this node's clock is behind.
    startedAt = max(now, (last?.startedAt ?? 0) + 1)
    failures = min(Self.largestCount, (last?.failures ?? 0) + 1)
    misses = last?.misses ?? 0
    (interruptions, unwanted) = (last?.interruptions, last?.unwanted)
    // An interrupted order could not pass the turn on.
    turn = ((last?.turn ?? 0) + (last?.outcome == .unknown ? 1 : 0)) % Self.largestCount
    let longest = held?.longestRetryDelay ?? .day
    retryAt = now + min(longest, failures == 1 ? .hour : failures == 2 ? 4 * .hour : .day)
    unprobedRetryAt = now + longest
  }

  /// The pause keeps a wrong clock or a wrong renewal window from causing one order after another.
  /// The clock that dated this attempt was set back. The later start makes the peers take the corrected waits.
  mutating func redate(by span: Seconds, now: Seconds) {
    guard startedAt > now, outcome != .unknown else { return }
    (startedAt, retryAt, unprobedRetryAt) = (startedAt + 1, max(0, retryAt + span), max(0, unprobedRetryAt + span))
  }

  mutating func succeed(with certificate: IssuedCertificate, now: Seconds) {
    outcome = .issued
    (failures, misses, unprobedRetryAt, interruptions) = (0, 0, 0, nil)
    retryAt = now + min(6 * .hour, certificate.lifetime / 10)
  }

  mutating func fail(_ failure: OrderFailure, wasProbed: Bool, now: Seconds) {
    outcome = .failed(failure.cause.asCause)
    if failure.isCounted {
      misses = 0
      // The failure was expected, so the next order may follow as soon as the name passes its probe.
      if !wasProbed { (failures, retryAt) = (failures - 1, now) }
    } else {
      failures -= 1
      unprobedRetryAt = 0
      retryAt = now + min(.hour, 30 << min(misses, 7))
      misses = min(Self.largestCount, misses + 1)
    }
    turn = (turn + 1) % Self.largestCount
    retryAt = max(retryAt, now + max(0, min(Self.longestWait, failure.retryAfter ?? 0)))
  }

  /// It uses no clock, so all nodes that notice the interruption arrive at the same attempt.
  mutating func interrupt() {
    outcome = Self.interrupted
    turn = (turn + 1) % Self.largestCount
    let count = interruptions ?? 0
    guard count < Self.waitsAfterInterruption.count else { return }
    (interruptions, failures, unprobedRetryAt) = (count + 1, max(0, failures - 1), 0)
    retryAt = min(retryAt, startedAt + Self.waitsAfterInterruption[count])
  }

  /// An orderer that was only cut off knows the outcome better than its peers.
  private var certainty: Int { outcome == .unknown ? 0 : outcome == Self.interrupted ? 1 : 2 }

  func supersedes(_ other: Attempt?) -> Bool {
    guard let other else { return true }
    return (startedAt, node, certainty) > (other.startedAt, other.node, other.certainty)
  }

  /// The later of both attempts. A request to replace the certificate with the fingerprint `held` always survives.
  func merged(into known: Attempt?, held: UInt64?) -> Attempt {
    guard let known else { return self }
    let isNews = supersedes(known)
    var result = isNews ? self : known
    let other = isNews ? known : self
    if result.unwanted == nil || (held != nil && other.unwanted == held) { result.unwanted = other.unwanted }
    return result
  }

  /// A request for renewal outlasts a change of settings, as an attempt that has no wait and precedes all others.
  func carried(to terms: UInt64) -> Attempt? {
    if terms == self.terms { return self }
    guard unwanted != nil else { return nil }
    var next = Attempt(after: nil, terms: terms, node: node, now: 0)
    (next.outcome, next.failures, next.unwanted) = (.issued, 0, unwanted)
    return next
  }

  /// An attempt from a clock that was far ahead must not hold up renewals for years.
  func isCredible(now: Seconds) -> Bool {
    (0...now + .day).contains(startedAt)
      && [retryAt, unprobedRetryAt].allSatisfy((0...now + .day + Self.longestWait).contains)
      && [failures, misses, turn, interruptions ?? 0].allSatisfy((0...Self.largestCount).contains)
  }
}

extension String {
  /// The domain whose control proves this name.
  package var withoutWildcard: String { hasPrefix("*.") ? String(dropFirst(2)) : self }

  /// Causes quote other hosts and end up on terminals, so they are cut to 600 bytes of printable ASCII.
  package var asCause: String {
    String(decoding: utf8.prefix(600).map { (32..<127).contains($0) ? $0 : 32 }, as: UTF8.self)
  }
}
