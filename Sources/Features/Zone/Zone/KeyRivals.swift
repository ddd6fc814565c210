// Other addresses from which one server's key was shown. If the server reports on afterwards, they are copies of its machine.
// A copy must not take the server's place when a partition hides the server from this member.

internal import Primitives

struct KeyRivals: Sendable {
  /// Further addresses count as copies from the moment at which the first of these does.
  private static let maximumCount = 16

  private var firstSeen: [IPAddress: Instant] = [:]

  mutating func note(_ address: IPAddress, now: Instant) {
    if firstSeen[address] == nil, firstSeen.count < Self.maximumCount { firstSeen[address] = now }
  }

  mutating func remove(_ address: IPAddress) { firstSeen[address] = nil }

  func bars(_ address: IPAddress, lastHeard: Instant?, now: Instant) -> Bool {
    let seen = firstSeen[address] ?? (firstSeen.count == Self.maximumCount ? firstSeen.values.min() : nil)
    guard let seen, let lastHeard else { return false }
    // A server that has only changed its address may still have a report under way.
    return lastHeard > seen + ZoneTiming.report && now < lastHeard + ZoneTiming.copyWait
  }
}
