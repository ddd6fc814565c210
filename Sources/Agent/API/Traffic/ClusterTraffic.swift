// The response of GET /v1/traffic.

package import APIModel
internal import Control

package struct ClusterTraffic: Codable, Sendable {
  package struct Point: Codable, Equatable, Sendable {
    /// The start of the step.
    package var time: APITime
    package var requests: UInt64
    package var errors: UInt64
    package var refusals: UInt64
    /// Of the times to the first byte; absent without any.
    package var medianMicroseconds: UInt64?
    package var p99Microseconds: UInt64?

    init(_ time: APITime, _ tally: TrafficTally) {
      self.time = time
      (requests, errors, refusals) = (tally.requests, tally.errors, tally.refusals)
      medianMicroseconds = Self.quantile(0.5, of: tally.latencies)
      p99Microseconds = Self.quantile(0.99, of: tally.latencies)
    }

    /// Within a class, the times count as evenly spread.
    private static func quantile(_ share: Double, of classes: [UInt32]) -> UInt64? {
      var rank: Double = share * classes.reduce(0) { $0 + Double($1) }
      for (place, count) in classes.enumerated() where count > 0 {
        if Double(count) >= rank {
          let start: UInt64 = LatencyBuckets.start(place * TrafficTally.bucketsPerClass)
          let end: UInt64 = LatencyBuckets.start((place + 1) * TrafficTally.bucketsPerClass)
          return start + UInt64(Double(end - start) * rank / Double(count))
        }
        rank -= Double(count)
      }
      return nil
    }

    enum CodingKeys: String, CodingKey {
      case time, requests, errors, refusals
      case medianMicroseconds = "p50_us"
      case p99Microseconds = "p99_us"
    }
  }

  static let endpoint: APIEndpoint<NoBody, ClusterTraffic> = APIEndpoint(get: "/v1/traffic")

  var stepMilliseconds: Int64
  /// Oldest first, without gaps.
  var points: [Point]
  /// Members that do not report their traffic at present.
  var missing: [String]

  enum CodingKeys: String, CodingKey {
    case points, missing
    case stepMilliseconds = "step_ms"
  }
}
