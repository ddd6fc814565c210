// The traffic of all listeners during some time, for the dashboard's plots. Tallies of several times and members add up.

package import Primitives

package struct TrafficTally: Codable, Equatable, Sendable {
  /// So many neighbours of `LatencyBuckets` form one class, which gives two classes for each doubling.
  package static let bucketsPerClass: Int = 4
  package static let classCount: Int = LatencyBuckets.count / bucketsPerClass

  package var requests: UInt64
  /// Responses with a status of 500 or more.
  package var errors: UInt64
  package var refusals: UInt64
  /// The times to the first byte, counted by class. Empty classes at the end may be absent.
  package var latencies: [UInt32]

  package init(requests: UInt64 = 0, errors: UInt64 = 0, refusals: UInt64 = 0, latencies: [UInt32] = []) {
    (self.requests, self.errors, self.refusals, self.latencies) = (requests, errors, refusals, latencies)
  }

  package mutating func add(_ other: TrafficTally) {
    requests &+= other.requests
    errors &+= other.errors
    refusals &+= other.refusals
    for (place, count) in other.latencies.enumerated() {
      if place < latencies.count { latencies[place] &+= count } else { latencies.append(count) }
    }
  }
}

/// The traffic of one balancer during the `span` that has just ended.
package struct TrafficSample: Codable, Equatable, Sendable {
  package var tally: TrafficTally
  package var span: TimeSpan

  package init(_ tally: TrafficTally, span: TimeSpan) { (self.tally, self.span) = (tally, span) }
}
