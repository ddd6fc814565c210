// Keeps a starting node ineligible until it would send existing flows to their servers. It ends once, so a reload moves no VIP.

package import Primitives

package struct WarmUp: Sendable {
  package enum Phase: Sendable { case tables, pins, done }

  /// A new elector has heard all living members after this time.
  private static let listening = TimeSpan.seconds(1)
  /// A member with a blocked channel sends no pins.
  private static let timeout = TimeSpan.seconds(5)

  package private(set) var phase = Phase.tables
  private var waitingSince: Instant?
  private var responded: Set<NodeName> = []

  package init() {}

  /// A response in several parts extends the wait.
  package mutating func noteResponse(of peer: NodeName, isComplete: Bool, now: Instant) {
    if isComplete { responded.insert(peer) } else { waitingSince = now }
  }

  package mutating func advance(hasTables: Bool, peers: Set<NodeName>, dead: Set<NodeName>, now: Instant) {
    guard phase != .done, hasTables else { return }
    let (since, missing) = (waitingSince ?? now, peers.subtracting(responded))
    waitingSince = since
    let limit = missing.isSubset(of: dead) ? Self.listening : Self.timeout
    phase = missing.isEmpty || now - since >= limit ? .done : .pins
  }
}
