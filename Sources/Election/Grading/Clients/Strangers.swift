// The failing clients of a group that has never been served. They may be unwelcome, or no member may have a way back to them.

internal import Primitives

struct Strangers: Sendable {
  private static let fewest: Int = 3
  private static let memory: TimeSpan = .seconds(60)
  /// Further ports are ignored until these have had no failure for `memory`.
  private static let maximumPortCount: Int = 16

  /// By port: the newest clients.
  private var failedAt: [UInt16: [IPAddress: Instant]] = [:]

  /// Only clients that repeat their segments count, because most scanners do not.
  mutating func note(_ client: IPAddress, at port: UInt16, now: Instant) {
    if failedAt[port] == nil { failedAt = failedAt.filter { $0.value.values.contains { now - $0 < Self.memory } } }
    guard failedAt[port] != nil || failedAt.count < Self.maximumPortCount else { return }
    var clients: [IPAddress: Instant] = failedAt[port] ?? [:]
    if clients[client] == nil, clients.count == Self.fewest,
      let oldest = clients.min(by: { ($0.value, $0.key) < ($1.value, $1.key) })
    {
      clients[oldest.key] = nil
    }
    clients[client] = now
    failedAt[port] = clients
  }

  /// At any ports.
  func areFailing(now: Instant) -> Bool {
    Set(failedAt.values.flatMap { $0.filter { now - $0.value < Self.memory }.keys }).count >= Self.fewest
  }

  /// By port, if enough clients have failed there, and the last one within `time`.
  func failing(within time: TimeSpan, now: Instant) -> [UInt16: [IPAddress]] {
    failedAt.filter { _, clients in
      clients.values.count { now - $0 < Self.memory } == Self.fewest && clients.values.contains { now - $0 < time }
    }.mapValues { $0.keys.sorted() }
  }
}
