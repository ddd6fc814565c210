// Turns the listeners' counters into the traffic since the last sample. The agent gets only these differences, so counters that
// start again with a new balancer cause no spike. It reads no server's counters, and the workers pay nothing for it.

internal import Control
internal import Primitives

struct TrafficSampler {
  /// Each sample with traffic becomes a message to all members.
  private static let interval: TimeSpan = .seconds(2)

  private struct Counts: Equatable {
    var requests: UInt64 = 0
    var errors: UInt64 = 0
    var refusals: UInt64 = 0
    /// It shows a change of the histogram, which an idle listener then need not read.
    var firstByteSum: UInt64 = 0
  }

  private struct Reading {
    var counts: Counts = Counts()
    /// By class. They may wrap, because only differences count.
    var latencies: [UInt32] = []
  }

  /// By the listener's slot.
  private var readings: [Int: Reading] = [:]
  private var sampledAt: Instant?

  /// Nil before the next sample is due, and without traffic.
  mutating func sample(_ plane: DataPlane, now: Instant) -> TrafficSample? {
    let span: TimeSpan = sampledAt.map { now - $0 } ?? Self.interval
    guard span >= Self.interval else { return nil }
    sampledAt = now
    var tally: TrafficTally = TrafficTally()
    for slot in plane.layout.listeners {
      let counts: Counts = counts(slot, plane)
      var before: Reading = readings[slot] ?? Reading()
      if counts == before.counts { continue }
      // A lower count shows that the slot has a new listener.
      if counts.requests < before.counts.requests || counts.errors < before.counts.errors
        || counts.refusals < before.counts.refusals || counts.firstByteSum < before.counts.firstByteSum
      {
        before = Reading()
      }
      let latencies: [UInt32] = latencies(slot, plane)
      readings[slot] = Reading(counts: counts, latencies: latencies)
      tally.add(
        TrafficTally(
          requests: counts.requests - before.counts.requests, errors: counts.errors - before.counts.errors,
          refusals: counts.refusals - before.counts.refusals,
          latencies: before.latencies.isEmpty ? latencies : zip(latencies, before.latencies).map { $0 &- $1 }))
    }
    if readings.count > plane.layout.listeners.count {
      readings = readings.filter { plane.layout.listeners.contains($0.key) }
    }
    while tally.latencies.last == 0 { tally.latencies.removeLast() }
    return tally == TrafficTally() ? nil : TrafficSample(tally, span: span)
  }

  private func counts(_ slot: Int, _ plane: DataPlane) -> Counts {
    var counts: Counts = Counts()
    for counters in plane.counters {
      let lines: TrafficLines = counters.listenerTraffic[slot]
      counts.requests &+= counters.listeners[slot].requests.current
      counts.refusals &+= counters.listeners[slot].refused.current &+ counters.listeners[slot].blocked.current
      counts.errors &+= lines.words[TrafficLines.responses + 4].current
      counts.firstByteSum &+= lines.words[TrafficLines.firstByteSum].current
    }
    return counts
  }

  private func latencies(_ slot: Int, _ plane: DataPlane) -> [UInt32] {
    var classes: [UInt32] = Array(repeating: 0, count: TrafficTally.classCount)
    for counters in plane.counters {
      let buckets: UnsafeMutablePointer<Counter> = counters.listenerTraffic[slot].words + TrafficLines.firstByte
      for bucket in 0..<LatencyBuckets.count {
        classes[bucket / TrafficTally.bucketsPerClass] &+= UInt32(truncatingIfNeeded: buckets[bucket].current)
      }
    }
    return classes
  }
}
